package verified

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// editedShop compiles a deployment after the given replacements, which are pairs of old and new text.
func editedShop(t *testing.T, edits string) *desired.Deployment {
	t.Helper()
	files, replacer := fstest.MapFS{}, strings.NewReplacer(strings.Fields(edits)...)
	for name, text := range map[string]string{
		"compose.yaml": `#comment
services:
  web: {image: "web:${WEB}", x-jaco-update: {tag: manual}, environment: {MODE: good}, deploy: {replicas: 7}}
  worker: {image: "worker:${WORKER}", x-jaco-update: {tag: manual}, env_file: other.env}
`,
		"jaco.yaml":  "routes: [{domain: shop.example.com, service: web, port: 80}]\n",
		"images.env": "WEB=a1\nWORKER=b1\n", "other.env": "LEVEL=low\n", "NOTES.md": "notes",
	} {
		files[name] = &fstest.MapFile{Data: []byte(replacer.Replace(text))}
	}
	d, err := desired.Compile(files, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestEndsRollback(t *testing.T) {
	for _, c := range []struct {
		name, withdrawn, next string
		ends                  bool
	}{
		{"a build after a bad setting", "good bad", "good bad a1 a2", false},
		{"a build after a bad setting and a build", "good bad a1 a2", "good bad a1 a3", false},
		{"a build after a bad route", "80 81", "80 81 a1 a2", false},
		{"notes after a bad setting", "good bad", "good bad notes more #comment #other", false},
		{"a revert of the setting", "good bad", "a1 a2", true},
		{"another setting", "good bad", "good bad 7 8", true},
		{"notes after a bad image", "a1 a2", "a1 a2 notes more", false},
		{"a build after a bad image", "a1 a2", "a1 a3", true},
		{"a revert of the image", "a1 a2", "", true},
		{"a setting after a bad image", "a1 a2", "a1 a2 good better", true},
		{"a build for one of two images", "a1 a2 b1 b2", "a1 a2 b1 b3", false},
		{"builds for both images", "a1 a2 b1 b2", "a1 a3 b1 b3", true},
		{"a build of another service", "a1 a2", "a1 a2 b1 b2", false},
	} {
		for _, common := range []string{"", "other.env images.env "} { // the worker then has the tags in its environment
			w := Withdrawal{Target: editedShop(t, common), Withdrawn: editedShop(t, common+c.withdrawn)}
			if ends := w.endsWith(&Accepted{Desired: editedShop(t, common+c.next), Rules: signing.RulesNewest}); ends != c.ends {
				t.Errorf("%s, with the edits %q: endsWith = %t", c.name, common, ends)
			}
		}
	}
}

func TestWithdrawnDigestUnderAnotherTag(t *testing.T) {
	shop := func(image string) *desired.Deployment {
		tag, digit, _ := strings.Cut(image, "@")
		return editedShop(t, "a1 "+tag+"@sha256:"+strings.Repeat(digit, 64))
	}
	for _, c := range []struct {
		name, withdrawn, next string
		rules                 signing.Rules
		ends                  bool
	}{
		{"the withdrawn digest", "bad@2", "again@2", signing.RulesNewest, false},
		{"the withdrawn digest under old rules", "bad@2", "again@2", signing.RulesRelease6, true},
		{"another digest under the withdrawn tag", "bad@2", "bad@3", signing.RulesNewest, true},
		{"a revert of a change of only the tag", "bad@1", "good@1", signing.RulesNewest, true},
	} {
		w := Withdrawal{Target: shop("good@1"), Withdrawn: shop(c.withdrawn)}
		if ends := w.endsWith(&Accepted{Desired: shop(c.next), Rules: c.rules}); ends != c.ends {
			t.Errorf("%s: endsWith = %t", c.name, ends)
		}
	}
}
