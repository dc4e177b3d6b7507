package verified

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestCommitsSince(t *testing.T) {
	const shop, staging = "deployments/shop/images.env", "deployments/shop/env/staging/images.env"
	r := clustertest.NewSignedRig(t, clustertest.Init())
	files, head, ids := clustertest.Fleet(t, "shop:4"), r.At.Commit, map[string]signing.Hash{}
	for _, c := range []struct{ subject, file, text string }{
		{"start", shop, "API=1\nWEB=1\n"},
		{"web", shop, "API=1\nWEB=2\n"},
		{"blog", "deployments/blog/images.env", "WEB=3\n"},
		{"api", shop, "API=2\nWEB=2\n"},
		{"comment", shop, "API=2\n# order WEB 5\nWEB=2\n"},
		{"staging", staging, "WEB=4\n"},
		{"newer", shop, "API=2\nWEB=3\n"},
		{"restaged", staging, "WEB=5\n"},
	} {
		files[c.file] = c.text
		head = r.History.Commit(head, files, c.subject, clustertest.Key("alice"))
		ids[c.subject] = head
	}
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	// The commits stay in the state much longer than their files.
	r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	stored, _ := r.Objects.IDs()
	retired := slices.DeleteFunc(stored, func(id signing.Hash) bool {
		o, _ := r.Objects.Object(id)
		return o.Type == signing.CommitObject
	})
	checkCommitsSince(t, r, head, ids)
	r.Must(&cluster.RetireEvidence{Objects: retired})
	if err := r.Objects.Delete(retired); err != nil {
		t.Fatal(err)
	}
	checkCommitsSince(t, r, head, ids)
}

func checkCommitsSince(t *testing.T, r *clustertest.SignedRig, head signing.Hash, ids map[string]signing.Hash) {
	t.Helper()
	view := &View{Commit: head, Deployments: map[string]*Accepted{"shop--staging": {Folder: "shop", Environment: "staging"}}}
	for _, test := range []struct{ prefix, deployment, want string }{
		{ids["web"].Short(), "shop", "web blog api comment staging newer! restaged"},
		{ids["comment"].String(), "shop", "comment staging newer! restaged"},
		{ids["api"].String(), "shop", "api comment staging newer restaged"},
		{ids["staging"].Short(), "shop--staging", "staging newer restaged!"},
		{strings.ToUpper(head.Short()), "shop", "restaged"},
		{head.String()[:3], "shop", ""},
		{strings.Repeat("0", 40), "shop", ""},
	} {
		var got strings.Builder
		for _, c := range CommitsSince(r.State.Read(), view, test.prefix, test.deployment) {
			fmt.Fprint(&got, " ", c.Subject, map[bool]string{true: "!"}[c.Supersedes])
		}
		if strings.TrimSpace(got.String()) != test.want {
			t.Errorf("%s since %s: %q, want %q", test.deployment, test.prefix, got.String(), test.want)
		}
	}
}
