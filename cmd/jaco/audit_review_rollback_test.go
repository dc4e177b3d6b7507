package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// blogReviewer commits a revision of the deployment blog for each definition of its service. It returns the
// commits, and a reviewer whose status the test completes.
func blogReviewer(t *testing.T, services ...string) (_ *clusterReviewer, commits []string) {
	t.Helper()
	p := newPullRequest(t, newRelease)
	for i, service := range services {
		file := fmt.Sprintf("# %d\nservices: {web: {%s}}\n", i, service)
		commits = append(commits, p.commit(t, nil, map[string]string{"deployments/blog/compose.yaml": file}).String())
	}
	clone := rig.Must[*reviewClone](t)(openReviewClone(context.WithoutCancel(t.Context()), p.Dir, os.Stderr))
	t.Cleanup(func() { check(t, clone.Close()) })
	st := &status.Status{Sync: status.Sync{Accepted: p.anchor.String()}, Deployments: []status.Deployment{{Name: "blog"}}}
	return rig.Must[*clusterReviewer](t)(newClusterReviewer(t.Context(), clone, st, nil, "blog")), commits
}

func TestRollbackChoosesARelease(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:0'", "image: 'web:1'", "image: 'web:2'", "image: 'web:2'", "image: 'web:3'", "image: 'web:4'")
	d := &r.status.Deployments[0]
	d.Revision, d.Target = commits[5], commits[5]
	d.Rollback = &status.Rollback{Revision: commits[4], Releases: []status.Release{
		{Revision: commits[4]}, {Revision: commits[3]}, {Revision: commits[1], Reason: "a floor"},
	}}
	for to, want := range map[string][]string{
		"":              {"tag " + commits[4], "--to " + commits[3][:12], "!" + commits[1][:12]},
		commits[3][:12]: {"tag " + commits[3]},
		"HEAD~3":        {"tag " + commits[3]}, // only a comment differs
		commits[1]:      {"a floor", "--to " + commits[4][:12]},
		commits[0]:      {"not among the recent releases"},
		"HEAD":          {"already runs"},
		"typo":          {"the clone has no commit typo"},
	} {
		if groups, err := r.rollback(t.Context(), to); err != nil {
			wantParts(t, err.Error(), want...)
		} else {
			wantParts(t, fmt.Sprint("tag ", groups[0].tags[0].commit, groups[0].sections[0].notes), want...)
		}
	}
}

func TestReviewSaysWhetherARollbackEnds(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:1', user: bad", "image: 'web:2', user: bad", "image: 'web:2', user: bad, init: true")
	d := &r.status.Deployments[0]
	d.Revision, d.Target, d.Withdrawn, d.RolledBackOnRequest = commits[0], commits[1], commits[1], true
	for commit, want := range map[string][]string{commits[2]: {"stays rolled back", "!brings back"}, commits[3]: {"!stays rolled back", "brings back web user"}} {
		g := rig.Must[reviewGroup](t)(r.change(t.Context(), &status.Pending{Deployment: "blog", Base: commits[1], Revision: commit}))
		wantParts(t, strings.Join(append(g.sections[1].notes, g.sections[1].Dangers...), "\n"), want...)
	}
}

func TestRollbackProgressOutlastsTheNextCommit(t *testing.T) {
	st := &status.Status{Deployments: []status.Deployment{{Actions: []status.Action{{Tag: "rollback/blog/1", State: status.TagDone}}}}}
	if progress, _ := rollbackProgress(st, "rollback/blog/1"); progress.State != status.TagDone {
		t.Errorf("the progress is %+v", progress)
	}
}
