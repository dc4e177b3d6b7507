package desired

import (
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/Masterminds/semver/v3"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

const updatedWeb = `services:
  web:
    image: "${REGISTRY}/web:${WEB_TAG:-1.4.0}"
    x-jaco-update: {tag: "semver:^1.4"}
    environment: {TAG: "${WEB_TAG}"}
`

func updateFolder(files map[string]string) fstest.MapFS {
	fsys := fstest.MapFS{}
	for name, text := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return fsys
}

func TestImagesFileSetsOnlyTags(t *testing.T) {
	const digest = "@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	files := map[string]string{
		"compose.yaml": updatedWeb, ".env": "REGISTRY=registry.example.com:5000\nWEB_TAG=1.4.1\n",
		ImagesFile: "# chosen by the bot\nWEB_TAG=1.4.2" + digest + "\nREGISTRY=elsewhere.example.com\n",
	}
	d, err := Compile(updateFolder(files), "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	container := d.Services[0].Container
	if want := "registry.example.com:5000/web:1.4.2" + digest; container.Image != want {
		t.Errorf("the image is %s, want %s", container.Image, want)
	}
	if want := map[string]string{"TAG": "1.4.1"}; !cmp.Equal(container.Environment, want) {
		t.Errorf("the environment is %v, want %v: the file may give tags only", container.Environment, want)
	}
	updates, err := ImageVariables(updateFolder(files), "shop", "deployments/shop", "")
	if err != nil {
		t.Fatal(err)
	}
	if len(updates) != 1 || updates[0].Versions == nil {
		t.Fatalf("updates are %+v, want one with versions", updates)
	}
	updates[0].Versions = nil
	want := ImageUpdate{Service: "web", Image: "registry.example.com:5000/web", Variable: "WEB_TAG", Value: "1.4.2" + digest}
	if updates[0] != want {
		t.Errorf("the update is %+v, want %+v", updates[0], want)
	}
}

// TestImageVariableSyntax covers each way in which Compose can write the tag's variable.
func TestImageVariableSyntax(t *testing.T) {
	for _, variable := range []string{"$TAG", "${TAG}", "${TAG-1}", "${TAG:-1@sha256:00}", "${TAG:?set it, please}", "${TAG?}"} {
		d, err := Compile(updateFolder(map[string]string{
			"compose.yaml": "services: {web: {image: \"shop/web:" + variable + "\", x-jaco-update: {tag: digest}}}\n", ImagesFile: "TAG=2\n",
		}), "shop", "deployments/shop")
		if err != nil {
			t.Errorf("%s: %v", variable, err)
		} else if got := d.Services[0].Container.Image; got != "shop/web:2" {
			t.Errorf("%s gives %s, want shop/web:2", variable, got)
		}
	}
}

func TestUpdateIsNotInSpecHash(t *testing.T) {
	plain := strings.Replace(updatedWeb, "    x-jaco-update: {tag: \"semver:^1.4\"}\n", "", 1)
	with := map[string]string{"compose.yaml": updatedWeb, ".env": "REGISTRY=r\nWEB_TAG=1.4.1\n"}
	// Without x-jaco-update, images.env is not parsed.
	without := map[string]string{"compose.yaml": plain, ".env": with[".env"], ImagesFile: "WEB_TAG=9\nanything else"}
	var hashes []string
	for _, files := range []map[string]string{with, without} {
		d, err := Compile(updateFolder(files), "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		hashes = append(hashes, d.Services[0].SpecHash)
	}
	if hashes[0] != hashes[1] {
		t.Error("x-jaco-update changed the spec hash")
	}
}

func TestImageUpdatesWithoutTagYet(t *testing.T) {
	files := map[string]string{"compose.yaml": `services:
  base: {image: "shop/web:$TAG", x-jaco-update: {tag: digest}}
  web: {extends: base}
jobs:
  backup: {image: "tools/backup:${BACKUP}", x-jaco-update: {tag: "semver:2.x"}, triggers: {schedule: ["0 3 * * *"]}}
`}
	updates, err := ImageVariables(updateFolder(files), "shop", "deployments/shop", "")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, u := range updates {
		got = append(got, u.Service+" "+u.Image+" "+u.Variable+" "+u.Value)
	}
	if want := []string{"backup tools/backup BACKUP ", "base shop/web TAG ", "web shop/web TAG "}; !cmp.Equal(got, want) {
		t.Errorf("updates are %q, want %q", got, want)
	}
}

func TestImageUpdateProblems(t *testing.T) {
	service := func(image, update string) map[string]string {
		return map[string]string{"compose.yaml": "services:\n  web:\n    image: " + image + "\n    x-jaco-update: " + update + "\n"}
	}
	tests := map[string]struct {
		files map[string]string
		want  string
	}{
		"fixed tag":    {service("shop/web:1.4", "{tag: digest}"), "compose.yaml:4: services.web.x-jaco-update: the service's image must have a variable as its tag"},
		"half a tag":   {service(`"shop/web:${A:-1}-alpine"`, "{tag: digest}"), "must have a variable as its tag"},
		"no tag":       {service(`"shop/web:${A:-1}"`, "{}"), "specify which tags to follow"},
		"other word":   {service(`"shop/web:${A:-1}"`, "{tag: latest}"), "compose.yaml:4: services.web.x-jaco-update.tag: \"latest\": want digest, or semver:"},
		"no range":     {service(`"shop/web:${A:-1}"`, `{tag: "semver:new"}`), "is not a valid version range"},
		"endless":      {service(`"shop/web:${A:-1}"`, `{tag: "semver:^1.4`+strings.Repeat(", !=1.4.3", 200)+`"}`), "a range of 1804 bytes, more than the limit of 1000"},
		"a list":       {service(`"shop/web:${A:-1}"`, "[digest]"), "specify which tags to follow"},
		"unknown key":  {service(`"shop/web:${A:-1}"`, "{tag: digest, platform: arm64}"), "services.web.x-jaco-update.platform: unknown field"},
		"on a volume":  {map[string]string{"compose.yaml": "services: {a: {image: a}}\nvolumes: {v: {x-jaco-update: {}}}\n"}, "only allowed on a service"},
		"a wrong line": {map[string]string{"compose.yaml": updatedWeb, ".env": "REGISTRY=r", ImagesFile: "\nWEB_TAG=../other:1\n"}, "images.env:2: want VARIABLE=TAG"},
		"no value":     {map[string]string{"compose.yaml": updatedWeb, ".env": "REGISTRY=r", ImagesFile: "WEB_TAG="}, "add a tag"},
		"UTF-16 mark":  {map[string]string{"compose.yaml": updatedWeb, ".env": "REGISTRY=r", ImagesFile: "\xff\xfeW\x00"}, "save the file as UTF-8"},
		"set twice":    {map[string]string{"compose.yaml": updatedWeb, ".env": "REGISTRY=r", ImagesFile: "WEB_TAG=1\nWEB_TAG=2\n"}, "images.env:2: WEB_TAG is set twice"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := Compile(updateFolder(test.files), "shop", "deployments/shop")
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q in it", err, test.want)
			}
		})
	}
}

// TestSetImageTags checks that the tags that were set are read back, and that other lines are
// preserved.
func TestSetImageTags(t *testing.T) {
	if got, want := SetImageTags("# ours\nA=1\n\nB=2", map[string]string{"B": "3", "D": "5", "C": "4"}), "# ours\nA=1\n\nB=3\nC=4\nD=5\n"; got != want {
		t.Errorf("the file is %q, want %q", got, want)
	}
	rapid.Check(t, func(t *rapid.T) {
		variable := rapid.StringMatching(`[A-C_]{1,2}`)
		tag := rapid.StringMatching(`[0-9a-z][0-9a-z.-]{0,5}`)
		before := rapid.MapOf(variable, tag).Draw(t, "before")
		set := rapid.MapOf(variable, tag).Draw(t, "set")
		text := rapid.SampledFrom([]string{"", "# a comment\n", "\n\n"}).Draw(t, "start") + SetImageTags("", before)
		c := newCompilation(updateFolder(map[string]string{ImagesFile: SetImageTags(text, set)}), "shop", "")
		got := c.imageTags()
		if err := c.rep.err(); err != nil {
			t.Fatal(err)
		}
		maps.Copy(before, set)
		if diff := cmp.Diff(before, got); diff != "" {
			t.Fatalf("read back (-want +got):\n%s", diff)
		}
	})
}

func FuzzVersionRange(f *testing.F) {
	for _, seed := range []string{"^1.4", "~1.4.2", ">=1.4, <3 || 5.x", "1.2 - 1.4.5", "!=1.x", "^1.5.0-rc.1", "=>99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		versions, err := versionRange("semver:" + text)
		if err != nil {
			return
		}
		version := semver.New(1, 4, 2, "", "")
		if again, err := semver.NewConstraint(versions.String()); err != nil || again.Check(version) != versions.Check(version) {
			t.Errorf("%q is printed as %q, which means something else (%v)", text, versions, err)
		}
	})
}

func FuzzImagesFile(f *testing.F) {
	for _, seed := range []string{"A=1\n", "# x\r\nWEB_TAG=1.4.2@sha256:00\n", "export A=1", "A=1\nA=2", "=\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c := newCompilation(updateFolder(map[string]string{ImagesFile: text}), "shop", "")
		before := c.imageTags()
		if c.rep.err() != nil {
			return
		}
		for variable, tag := range before {
			if strings.ContainsAny(tag, "/$ \n") {
				t.Errorf("%s=%q would reach beyond the tag", variable, tag)
			}
		}
		c = newCompilation(updateFolder(map[string]string{ImagesFile: SetImageTags(text, map[string]string{"NEW": "1"})}), "shop", "")
		if after := c.imageTags(); c.rep.err() != nil || after["NEW"] != "1" {
			t.Errorf("set in %q: %v, %v", text, after, c.rep.err())
		}
	})
}

func TestImagesFileIsAnEnvFile(t *testing.T) {
	for _, line := range []string{`WEB_TAG="1.4"`, "WEB_TAG='1.4'\r\n", "WEB_TAG=1.4 # was 1.3\n", "\ufeffexport WEB_TAG = \"1.4\"  # 1.4 is fine\n"} {
		folder := updateFolder(map[string]string{"compose.yaml": updatedWeb, ".env": "REGISTRY=r", ImagesFile: line})
		if d, err := Compile(folder, "shop", "deployments/shop"); err != nil || !strings.HasSuffix(d.Service("web").Container.Image, ":1.4") {
			t.Errorf("%q: %+v, %v", line, d, err)
		}
		_, err := CompileWith(folder, "shop", "deployments/shop", Options{Legacy: true})
		wantProblem(t, err, needsUpgrade)
		if got, want := SetImageTags(line, map[string]string{"WEB_TAG": "2"}), strings.Replace(line, "1.4", "2", 1); strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("the bot writes %q, want %q", got, want)
		}
	}
}
