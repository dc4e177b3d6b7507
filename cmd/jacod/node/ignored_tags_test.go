package node

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// wantIgnored compares the ignored tags, each in the form "TAG (DEPLOYMENT, SIGNER, CODE)".
func wantIgnored(t *testing.T, tags []status.IgnoredTag, want ...string) {
	t.Helper()
	var got []string
	for _, tag := range tags {
		got = append(got, fmt.Sprintf("%s (%s, %s, %s)", tag.Tag, tag.Deployment, tag.Signer, tag.Code))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("ignored tags = %q, want %q: %+v", got, want, tags)
	}
}

func TestUsedTagsOfFormerSignerCauseNoWarning(t *testing.T) {
	t.Parallel()
	const rules = "rules:\n  - {paths: [\"deployments/**\"], signers: [alice%s]}\n"
	f := newSignedFleet(t, fmt.Sprintf(rules, ", bob"))
	first := f.commit("hub", files{shopFile: webCompose("web:1", "scale: 0") + manualJob})
	f.tag("bob", "approve/shop/1", first, "Approve")
	f.tag("bob", "run/shop/bill/today", first, "Run")
	f.tagAt("bob", "run/shop/bill/old", first, time.Now().AddDate(0, 0, -2))
	f.push()
	f.wantImage("shop", "web:1")

	withoutBob := regexp.MustCompile(`  bob: .*\n`).ReplaceAllString(f.header, "")
	f.commit("root", files{"trust.yaml": "version: 2\n" + withoutBob + fmt.Sprintf(rules, "")})
	f.push()
	waiting := f.commit("hub", files{shopFile: webCompose("web:2", "scale: 0") + manualJob})
	st := f.push()
	if got := warningsWith(st, "tag"); len(got) > 0 || len(st.Sync.Pending) != 1 {
		t.Errorf("warnings %q, pending %+v", got, st.Sync.Pending)
	}
	wantIgnored(t, st.Sync.IgnoredTags, "approve/shop/1 (, , unsigned)", "run/shop/bill/old (, , unsigned)", "run/shop/bill/today (, , unsigned)")
	wantIgnored(t, st.Deployments[0].IgnoredTags)

	f.tag("bob", "approve/shop/2", waiting, "Approve")
	st = f.push()
	wantIgnored(t, st.Deployments[0].IgnoredTags, "approve/shop/2 (shop, , unsigned)")
	if len(warningsWith(st, `1 tag is ignored for lack of a valid signature by a signer in trust.yaml, such as "approve/shop/2"`)) != 1 {
		t.Errorf("warnings %q", st.Cluster.Warnings)
	}

	f.tag("alice", "approve/shop/3", waiting, "Approve")
	if got := warningsWith(f.push(), "tag"); len(got) > 0 {
		t.Errorf("after the approval: %q", got)
	}
}

func TestInvalidTagsAreAssignedToWaitingChanges(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, twoEnvironments, "staging", "prod")
	f.keys["stranger"] = rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "stranger", "ed25519"))
	f.commit("alice", files{shopFile: webCompose("web:1"), shopStaging + "a.env": "A=1\n", shopProd + "a.env": "A=1\n"})
	f.push()
	head := f.commit("hub", files{shopFile: webCompose("web:2")})
	f.tag("stranger", "approve/all@prod/1", head, "Approve")
	f.tag("stranger", "approve/blog/1", head, "Approve")
	f.git("tag", "approve/shop@staging/light")
	wantIgnored(t, f.push().Sync.IgnoredTags,
		"approve/all@prod/1 (shop--prod, , unsigned)", "approve/blog/1 (, , unsigned)", "approve/shop@staging/light (shop, , unsigned)")
}

// squashBehind tags a pull request that changes the image to web:pr. It then lets alice change the deployment, and
// squashes the pull request with the given signer. The parameter "result" is the compose file after the squash.
func (f *signedFleet) squashBehind(tagger, squasher string, meanwhile files, result string) *status.Status {
	f.t.Helper()
	base := f.git("rev-parse", "HEAD")
	f.tag(tagger, "approve/all/pr", f.commit("", files{shopFile: webCompose("web:pr")}), "Approve")
	f.git("reset", "-q", "--hard", base)
	f.commit("alice", meanwhile)
	wantIgnored(f.t, f.push().Deployments[0].IgnoredTags)
	f.commit(squasher, files{shopFile: result}, "Squash")
	return f.push()
}

func TestStatusNamesIgnoredApproval(t *testing.T) {
	t.Parallel()
	const combine = "combine_approvals: true\n"
	notes, image := files{"deployments/shop/notes.md": "notes\n"}, files{shopFile: webCompose("web:other")}
	for _, test := range []struct {
		name, setting, tagger, squasher string
		meanwhile                       files
		result, want                    string
	}{
		{"without the setting", "", "alice", "hub", notes, webCompose("web:pr"), "alice, outdated"},
		{"same line", combine, "alice", "hub", image, webCompose("web:pr"), "alice, overlap"},
		{"same line, in an unsigned commit", combine, "alice", "", image, webCompose("web:pr"), "alice, overlap"},
		{"extra line", combine, "alice", "hub", notes, webCompose("web:pr", "user: root"), "alice, differs"},
		{"signer without the right", combine, "bob", "hub", notes, webCompose("web:pr"), "bob, signer"},
		{"unknown key", combine, "stranger", "hub", notes, webCompose("web:pr"), ", unsigned"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newSignedFleet(t, onlyAlice+"unsigned_commits: wait\n"+test.setting)
			f.keys["stranger"] = rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "stranger", "ed25519"))
			f.commit("alice", files{shopFile: webCompose("web:1")})
			f.push()
			st := f.squashBehind(test.tagger, test.squasher, test.meanwhile, test.result)
			wantIgnored(t, st.Deployments[0].IgnoredTags, "approve/all/pr (shop, "+test.want+")")

			f.tag("alice", "approve/shop/again", f.git("rev-parse", "HEAD"), "Approve")
			f.push() // a poll during one push could see the next commit before the tag
			f.commit("hub", files{shopFile: webCompose("web:next")})
			wantIgnored(t, f.push().Deployments[0].IgnoredTags)
		})
	}
}
