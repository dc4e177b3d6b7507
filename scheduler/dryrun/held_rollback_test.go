package dryrun_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// blogRelease returns the files of blog with an image for web, and with pairs of replacements.
func blogRelease(image string, pairs ...string) composeFiles {
	const file = "services: {db: {image: pg:1, volumes: ['data:/pg/data']}, web: {image: %s}, " +
		"files: {image: files, volumes: ['/srv/a:/files'], deploy: {placement: {constraints: [node.hostname == node-1]}}}}\n" +
		"volumes: {data: {}}"
	return composeFiles{"blog": strings.NewReplacer(append(pairs, "%s", image)...).Replace(file)}
}

func restoringRelease(image string) composeFiles {
	return blogRelease(image, "data: {}", "data: {x-jaco-restore: '2026-11-23T03:15'}")
}

func (f *fleet) blogRecord() cluster.DeploymentStatus {
	s, _ := f.state.Read().DeploymentStatus("blog")
	return s
}

func (f *fleet) wantBlogState(want verified.RevisionState) {
	f.t.Helper()
	if got := f.verifier.View().Deployments["blog"].State(f.blogRecord()); got != want {
		f.t.Fatalf("blog has the state %d, want %d: %s", got, want, f.statusOf("blog").Reason)
	}
}

// rollBackBlog stores the record of a tag that returns to the default release.
func (f *fleet) rollBackBlog(needsPerson bool) {
	f.t.Helper()
	s := f.state.Read()
	rollbacks := verified.Rollbacks{View: f.verifier.View(), Status: f.blogRecord(), Nodes: s.Nodes(), Volumes: s.Volumes(), HostPaths: s.HostPaths()}
	back := rig.Must[cluster.DeploymentStatus](f.t)(rollbacks.To(rollbacks.Releases()[0]))
	back.Failure, back.RollbackHold = "alice requested it", needsPerson
	f.apply(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{back}})
	f.settleDisks()
}

// stageRevert undoes the last commit in the working tree.
func (f *fleet) stageRevert() {
	f.t.Helper()
	rig.Must[string](f.t)(f.repo.Git(f.t.Context(), "revert", "--no-commit", "HEAD"))
}

func (f *fleet) wantSameReplicas(before map[string]cluster.Replica) {
	f.t.Helper()
	if changes := happened(before, f.running()); len(changes) > 0 {
		f.t.Fatalf("replicas changed: %q", changes)
	}
}

// TestRevertOfHeldRevisionKeepsRollback lets each kind of hold follow each kind of rollback, and reverts the held commit.
func TestRevertOfHeldRevisionKeepsRollback(t *testing.T) {
	for name, rollback := range map[string]struct {
		image       string
		state       verified.RevisionState
		needsPerson bool
	}{
		"tag":             {image: "web:2", state: verified.Withdrawn},
		"tag with --hold": {image: "web:2", state: verified.Withdrawn, needsPerson: true},
		"failure":         {image: brokenImage, state: verified.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			image := rollback.image
			f := newWriterFleet(t, blogRelease("web:1"))
			f.deploy(blogRelease(image))
			if rollback.state == verified.Withdrawn {
				f.rollBackBlog(rollback.needsPerson)
			}
			f.wantBlogState(rollback.state)
			before, reason := f.running(), f.blogRecord().Failure
			split := blogRelease(image, "db: {image: pg:1, volumes: ['data:/pg/data']}, ", "", "volumes: {data: {}}", "")
			split["wiki"] = onVolume
			for _, hold := range []struct {
				files  composeFiles
				advice string
			}{
				{restoringRelease(image), "to cancel the restore, revert its commit"},
				{blogRelease(image, "data:", "rows:"), "x-jaco-from"},
				{blogRelease(image, "/pg/data", "/pg"), "x-jaco-leave-data"},
				{blogRelease(image, "/srv/a", "/srv/b"), "/srv/a"},
				{split, "it releases data that wiki may need"},
			} {
				t.Log(hold.files)
				f.deploy(hold.files)
				f.wantBlogState(verified.Held)
				d := f.statusOf("blog")
				if d.Code != status.CodeDataHeld || d.RolledBackOnRequest || d.FailedReplica != nil || !strings.Contains(d.Reason, hold.advice) {
					t.Errorf("the status of the hold is %+v", d)
				}
				if strings.Contains(d.Reason, "stays in force") != (rollback.state == verified.Withdrawn) {
					t.Errorf("the reason of the hold is %q", d.Reason)
				}

				f.stageRevert()
				plan := f.plan()
				if warnings := strings.Join(plan.Warnings, "\n"); len(plan.Replicas) > 0 || !strings.Contains(warnings, "blog stays rolled back") {
					t.Errorf("the plan of the revert has the replicas %q, and the warnings %q", planned(plan), warnings)
				}
				f.push()
				f.wantBlogState(rollback.state) // the node does not wait for the leader's next plan
				f.settleDisks()
				f.wantBlogState(rollback.state)
				f.wantSameReplicas(before)
				if d := f.statusOf("blog"); !strings.Contains(d.Reason, reason) {
					t.Errorf("after the revert, the reason is %q", d.Reason)
				}
			}
			if rollback.state == verified.Failed {
				f.write("deployments/blog/NOTES.md", "try again")
				f.push()
				f.wantBlogState(verified.Current)
			}
			f.deploy(blogRelease("web:3"))
			f.wantSynced("blog")
		})
	}
}

func TestDeeperRollbackDuringHold(t *testing.T) {
	f := newWriterFleet(t, blogRelease("web:1"))
	f.deploy(blogRelease("web:2"))
	f.deploy(blogRelease("web:3"))
	f.rollBackBlog(false)
	f.deploy(restoringRelease("web:3"))
	f.rollBackBlog(false)
	r := f.running()["blog/web.1"]
	if spec, _ := f.verifier.View().Spec("blog", "web", r.SpecHash); spec.Container.Image != "web:1" {
		t.Fatalf("web runs %s after the second rollback", spec.Container.Image)
	}
	before := f.running()
	f.stageRevert()
	f.deploy(nil)
	f.wantBlogState(verified.Withdrawn)
	f.wantSameReplicas(before)
}

// TestHoldSurvivesUpgrade starts from a record of release 0.6, in which the hold of a restore has overwritten the
// rollback.
func TestHoldSurvivesUpgrade(t *testing.T) {
	f := newWriterFleet(t, blogRelease("web:1"))
	f.deploy(blogRelease(brokenImage))
	failed := f.blogRecord().RolledBack
	f.deploy(restoringRelease(brokenImage))
	before := f.running()
	stored := f.blogRecord()
	stored.RolledBack = signing.Hash{}
	stored.Failure = ""
	stored.FailedService = ""
	stored.FailedReplica = ""
	f.apply(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{stored}})
	for _, notes := range []string{"first", "second"} {
		f.verifier.View().Deployments["blog"].Find(failed).Rules = signing.RulesRelease6
		f.settleDisks()
		f.wantBlogState(verified.Held)
		f.wantHeld("blog", verified.WouldRepeatRelease, "undo the changes of web")
		f.wantSameReplicas(before)
		f.write("deployments/blog/NOTES.md", notes)
		f.push()
	}
	f.deploy(restoringRelease("web:1"))
	f.wantSynced("blog")
}

// TestHoldOfBuildThatAwaitsPerson checks that status does not offer a retry, which would end the rollback and start nothing.
func TestHoldOfBuildThatAwaitsPerson(t *testing.T) {
	f := newWriterFleet(t, blogRelease("web:1"))
	f.deploy(blogRelease("web:2"))
	f.rollBackBlog(true)
	f.writeAll(blogRelease("web:3", "data:", "rows:"))
	f.push()
	f.verifier.View().Deployments["blog"].Signed = verified.SignatureTimes{} // as if a bot had signed
	f.settle()
	f.wantBlogState(verified.Held)
	if reason := f.statusOf("blog").Reason; strings.Contains(reason, "--retry") {
		t.Errorf("the reason is %q", reason)
	}
	if retried := verified.Retried(f.blogRecord()); retried.RolledBack.IsZero() {
		t.Errorf("a retry ends the rollback: %+v", retried)
	}
}
