package claimcheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestPruneGuard(t *testing.T) {
	tests := []struct {
		name          string
		before, after int
		cluster       string // cluster.yaml before the removal
		message       string // message of an extra commit after the removal
		want          string // substring of the refusal's detail; "" if no refusal is expected
		advice        string
	}{
		{name: "one", before: 2, after: 1},
		{name: "a third", before: 6, after: 4},
		{
			name: "more than a third", before: 6, after: 3,
			want:   "the commit removes 3 of 6 deployments (app-3, app-4, app-5), which exceeds the limit of 2 (prune.max_deployments); it is not applied until alice confirms the removal",
			advice: `git switch main && git pull --ff-only && git diff --exit-code --stat @{upstream} HEAD && git commit --allow-empty --only -S -m "Remove 3 deployments" --trailer "Allow-Prune: 3" --trailer "Deploy-Target: main" && git push`,
		},
		{name: "the last one", before: 1, after: 0, want: "which would leave no deployments"},
		{name: "all", before: 6, after: 0, want: "the commit removes 6 of 6 deployments (app-0, app-1, app-2, app-3 and 2 more), which would leave no deployments"},
		{name: "allowed", before: 6, after: 0, message: "Clean up\n\nAllow-Prune: 6"},
		{name: "allowed fewer", before: 6, after: 0, message: "Clean up\n\nAllow-Prune: 5", want: "the commit removes 6"},
		{name: "allowed in the middle of a message", before: 6, after: 0, message: "Clean up\n\nAllow-Prune: 6\n\nas agreed", want: "the commit removes 6"},
		{name: "allowed beyond number", before: 6, after: 0, message: "Clean up\n\nAllow-Prune: 99999999999999999999", want: "the commit removes 6"},
		{name: "the setting allows", before: 6, after: 2, cluster: "prune: {max_deployments: 4}"},
		{name: "the setting forbids", before: 6, after: 4, cluster: "prune: {max_deployments: 1}", want: "exceeds the limit of 1"},
		{name: "a setting that cannot be read", before: 6, after: 3, cluster: "prune: {max_deployments: many}", want: "exceeds the limit of 2"},
	}
	for _, test := range tests {
		remove := func(t *testing.T, format uint32) (*signing.Verdict, *signing.Refusal, signing.Hash) {
			r := clustertest.NewSignedRigAt(t, clustertest.Init(), format)
			files := clustertest.Apps(t, test.before)
			if test.cluster != "" {
				files["cluster.yaml"] = test.cluster
			}
			r.PushFiles(files)
			from := r.At

			tip := r.History.Commit(from.Commit, clustertest.Apps(t, test.after), "drop", clustertest.Key("alice"))
			if test.message != "" {
				tip = r.History.Commit(tip, clustertest.Apps(t, test.after), test.message, clustertest.Key("alice"))
			}
			r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
			verdict, err := signing.Verify(r.Objects, from, tip, r.Options())
			if err != nil || verdict.Refusal != nil {
				t.Fatal(err, verdict)
			}
			refusal, err := PruneGuard(r.Objects, from, verdict, r.Options())
			if err != nil {
				t.Fatal(err)
			}
			return verdict, refusal, tip
		}
		t.Run(test.name, func(t *testing.T) {
			verdict, refusal, _ := remove(t, cluster.FormatNewest)
			want := 0
			if test.want != "" {
				want = test.before - test.after
			}
			if refusal != nil || len(verdict.Pending) != want {
				t.Errorf("refusal %+v, pending %+v, want %d waiting removals", refusal, verdict.Pending, want)
			}
		})
		t.Run(test.name+", in the history of release 0.1", func(t *testing.T) {
			_, refusal, tip := remove(t, cluster.FormatRelease1)
			if test.want == "" {
				if refusal != nil {
					t.Errorf("refused: %s", refusal.Detail)
				}
				return
			}
			if refusal == nil || refusal.Reason != ReasonPrune || refusal.Commit != tip ||
				!strings.Contains(refusal.Detail, test.want) || !strings.Contains(refusal.Advice, test.advice) {
				t.Errorf("refusal %+v, want %q and %q", refusal, test.want, test.advice)
			}
		})
	}
}

// TestPruneGuardOnlyRoot checks that Allow-Prune counts only from a root signer.
func TestPruneGuardOnlyRoot(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init())
	key, err := clustertest.SSHLine("bob")
	if err != nil {
		t.Fatal(err)
	}
	withBob := func(n int) map[string]string {
		files := clustertest.Apps(t, n)
		files["trust.yaml"] = strings.Replace(strings.Replace(files["trust.yaml"], "version: 1", "version: 2", 1),
			"signers:\n", fmt.Sprintf("signers:\n  bob: {keys: [%q]}\n", key), 1)
		return files
	}
	r.PushFiles(clustertest.Apps(t, 6))
	grown := clustertest.Apps(t, 6)
	grown["trust.yaml"] = withBob(6)["trust.yaml"]
	r.PushFiles(grown)

	tip := r.History.Commit(r.At.Commit, withBob(0), "Clean up\n\nAllow-Prune: 6", clustertest.Key("bob"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	verdict, err := signing.Verify(r.Objects, r.At, tip, r.Options())
	if err != nil || verdict.Refusal != nil {
		t.Fatal(err, verdict)
	}
	if _, err := PruneGuard(r.Objects, r.At, verdict, r.Options()); err != nil || len(verdict.Pending) != 6 {
		t.Errorf("bob, who is not root, may remove all: pending %+v, error %v", verdict.Pending, err)
	}
}
