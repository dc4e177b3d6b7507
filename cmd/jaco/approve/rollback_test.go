package approve

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const blogTrust = `version: 1
root: {threshold: 1, signers: [alice]}
environments: [prod, staging]
unsigned_commits: wait
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`

// blogReviewer commits a revision of the deployment blog for each definition of its service. It returns the
// commits, and a reviewer whose status the test completes.
func blogReviewer(t *testing.T, services ...string) (_ *clusterReviewer, commits []string) {
	t.Helper()
	git, bare := rig.StartGit(t), t.TempDir()
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	check(t, git.InitBare(t.Context(), bare))
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, ""))
	policy := map[string]string{"trust.yaml": blogTrust, "keys/alice.pub": alice.Public}
	anchor := rig.Must[string](t)(repo.CommitFiles(t.Context(), policy, rig.CommitOptions{Message: "trust", Key: alice}))
	for i, service := range services {
		files := map[string]string{"deployments/blog/compose.yaml": fmt.Sprintf("# %d\nservices: {web: {%s}}\n", i, service)}
		commits = append(commits, rig.Must[string](t)(repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "change"})))
	}
	clone := rig.Must[*cli.Clone](t)(cli.OpenClone(context.WithoutCancel(t.Context()), &cli.Flags{}, repo.Dir))
	t.Cleanup(func() { check(t, clone.Close()) })
	st := &status.Status{Sync: status.Sync{Accepted: anchor}, Deployments: []status.Deployment{{Name: "blog"}}}
	at := signing.Position{Commit: rig.Must[signing.Hash](t)(signing.ParseHash(anchor))}
	node := &rpc.Position{Position: at, Rules: signing.RulesNewest}
	return rig.Must[*clusterReviewer](t)(newClusterReviewer(t.Context(), clone, st, node, "blog")), commits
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
		if groups, err := r.rollback(t.Context(), to, signing.RollbackOptions{}); err != nil {
			wantParts(t, err.Error(), want...)
		} else {
			wantParts(t, fmt.Sprint("tag ", groups[0].tags[0].commit, groups[0].sections[0].notes), want...)
		}
	}
}

func TestRollbackOffersARevertForServicesWithData(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:0'", "image: 'web:1'", "image: 'web:2'", "image: 'web:2', init: true")
	d := &r.status.Deployments[0]
	d.Revision, d.Target = commits[3], commits[3]
	revert := "git restore --source " + commits[1][:12]
	older := status.Release{Revision: commits[0], Kept: []string{"web"}}

	d.Rollback = &status.Rollback{Releases: []status.Release{{Revision: commits[1], Reason: "web has used its data",
		Revert: revert}, older}}
	_, err := r.rollback(t.Context(), "", signing.RollbackOptions{})
	wantParts(t, fmt.Sprint(err), "web has used its data", revert, "!--to")

	partial := status.Release{Revision: commits[1], Kept: []string{"web"}, Revert: revert}
	d.Rollback = &status.Rollback{Revision: commits[1], Kept: []string{"web"}, Releases: []status.Release{partial, older}}
	g := rig.Must[[]reviewGroup](t)(r.rollback(t.Context(), "", signing.RollbackOptions{}))[0]
	wantParts(t, fmt.Sprint(g.question, g.sections[0].notes), "Roll blog back, except for web?", revert, "(does not roll back web)")

	d.Rollback.Releases = []status.Release{{Revision: commits[1], Kept: []string{"web"}}, {Revision: commits[0]}}
	g = rig.Must[[]reviewGroup](t)(r.rollback(t.Context(), "", signing.RollbackOptions{}))[0]
	wantParts(t, fmt.Sprint(g.sections[0].notes), "--to "+commits[0][:12], "(has no other image of web)")
}

func TestRollbackToWithdrawnRevisionAdvisesNoRevert(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:0'", "image: 'web:1'", "image: 'web:2'")
	d := &r.status.Deployments[0]
	d.Revision, d.Target, d.Withdrawn, d.Outcome.State = commits[1], commits[2], commits[2], status.OutcomeWithdrawn
	d.Rollback = &status.Rollback{Revision: commits[0], Releases: []status.Release{{Revision: commits[0]}}}
	_, err := r.rollback(t.Context(), commits[2][:12], signing.RollbackOptions{})
	wantParts(t, fmt.Sprint(err), "new environment variable", "!revert")
}

func TestReviewSaysWhetherARollbackEnds(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:1', user: bad", "image: 'web:2', user: bad", "image: 'web:2', user: bad, init: true")
	d := &r.status.Deployments[0]
	d.Revision, d.Target, d.Withdrawn, d.Outcome.State = commits[0], commits[1], commits[1], status.OutcomeWithdrawn
	for commit, want := range map[string][]string{commits[2]: {"stays rolled back", "!brings back"}, commits[3]: {"!stays rolled back", "brings back web user"}} {
		g := rig.Must[reviewGroup](t)(r.change(t.Context(), &status.Pending{Deployment: "blog", Base: commits[1], Revision: commit}))
		wantParts(t, strings.Join(append(g.sections[1].notes, g.sections[1].Dangers...), "\n"), want...)
	}
}

func TestReviewKnowsThatAnOldChangeEndsNoRollback(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:1', user: bad", "image: 'web:1', user: bad, init: true",
		"image: 'web:2', user: bad, init: true")
	d := &r.status.Deployments[0]
	d.Revision = commits[0]
	d.Withdrawn = commits[1]
	d.Target = commits[2]
	d.Outcome.State = status.OutcomeWithdrawn
	d.RollbackSignedAt = time.Now().Add(-time.Minute)
	d.SettingsSignedAt = d.RollbackSignedAt.Add(-time.Hour)
	_, held, err := r.netChange(t.Context(), d, commits[2], commits[3], &review.Review{})
	if err != nil || !held {
		t.Errorf("a new image after the old change is held: %t, error %v", held, err)
	}
}

func TestDowngradeIsExplicit(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:2'")
	d := &r.status.Deployments[0]
	d.Revision = commits[1]
	d.Target = commits[1]
	d.Rollback = &status.Rollback{
		Releases:   []status.Release{{Revision: commits[0], Reason: "web has used its data"}},
		Downgrades: []status.Release{{Revision: commits[0], Downgraded: []string{"web"}}},
	}
	_, err := r.rollback(t.Context(), "", signing.RollbackOptions{})
	wantParts(t, fmt.Sprint(err), "jaco audit review blog --rollback --downgrade --sign --to "+commits[0][:12])

	downgrade := signing.RollbackOptions{Downgrade: true}
	g := rig.Must[[]reviewGroup](t)(r.rollback(t.Context(), "", downgrade))[0]
	wantParts(t, g.tags[0].name+" "+g.question, "rollback/blog/downgrade/", "may not read what the new one wrote")

	d.Rollback = &status.Rollback{Revision: commits[0]}
	g = rig.Must[[]reviewGroup](t)(r.rollback(t.Context(), "", downgrade))[0]
	wantParts(t, g.tags[0].name, "!downgrade") // that tag may need more signers
}

func TestRollbackWithHold(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:2'")
	d := &r.status.Deployments[0]
	d.Revision, d.Target, d.Rollback = commits[1], commits[1], &status.Rollback{Revision: commits[0]}
	g := rig.Must[[]reviewGroup](t)(r.rollback(t.Context(), "", signing.RollbackOptions{Hold: true}))[0]
	wantParts(t, fmt.Sprint(g.tags[0].name, g.sections[0].notes, g.next), "rollback/blog/hold/", "until a person signs", "--rollback --hold --sign")
}

func TestReviewDuringAHold(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:2'", "image: 'web:3'", "image: 'web:3'", "image: 'web:4'")
	d := &r.status.Deployments[0]
	d.Revision, d.Withdrawn, d.Target = commits[0], commits[1], commits[2]
	d.Outcome.State, d.RollbackHold, d.AwaitsPerson = status.OutcomeWithdrawn, true, true
	for commit, want := range map[string]string{commits[3]: "stays rolled back", commits[4]: "ends the requested rollback if a person signs it"} {
		g := rig.Must[reviewGroup](t)(r.change(t.Context(), &status.Pending{Deployment: "blog", Base: commits[2], Revision: commit}))
		wantParts(t, strings.Join(g.sections[1].notes, "\n"), want)
	}
}

func TestRollbackProgressOutlastsTheNextCommit(t *testing.T) {
	st := &status.Status{Deployments: []status.Deployment{{Actions: []status.Action{{Tag: "rollback/blog/1", State: status.TagDone}}}}}
	if progress, _ := requestProgress(st, "rollback/blog/1"); progress.State != status.TagDone {
		t.Errorf("the progress is %+v", progress)
	}
}

func TestReviewWarnsOfRollbackInAnotherEnvironment(t *testing.T) {
	st := &status.Status{Cluster: status.Cluster{Environments: []string{"prod", "staging"}}, Deployments: []status.Deployment{
		{Name: "blog--staging", Folder: "blog", Environment: "staging", Target: "bad", Sync: status.AxisHeld},
		{Name: "shop--staging", Folder: "shop", Environment: "staging", Target: "bad", Sync: status.AxisHeld},
	}}
	outcomes.Derive(st)
	want := []string{"shop@staging has rolled this commit back; see `jaco status shop@staging`"}
	if got := rollbacksElsewhere(st, &status.Pending{Deployment: "shop", Revision: "bad"}); !slices.Equal(got, want) {
		t.Errorf("the warnings are %q, want %q", got, want)
	}
	if got := rollbacksElsewhere(st, &status.Pending{Deployment: "shop", Revision: "fix"}); got != nil {
		t.Errorf("a later commit has the warnings %q", got)
	}
}

func TestDowngradeNamesItsServices(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:2'")
	d := &r.status.Deployments[0]
	d.Revision = commits[1]
	d.Target = commits[1]
	d.Services = []status.Service{{Name: "web"}, {Name: "store"}}
	d.Rollback = &status.Rollback{
		Releases: []status.Release{{Revision: commits[0], Reason: "web has used its data"}},
		Downgrades: []status.Release{
			{Revision: commits[0], Service: "web", Downgraded: []string{"jobs", "web"}, Kept: []string{"store"}},
			{Revision: commits[0], Service: "store", Downgraded: []string{"store"}, Kept: []string{"web"}},
		},
	}
	request := func(services ...string) ([]reviewGroup, error) {
		return r.rollback(t.Context(), "", signing.RollbackOptions{Downgrade: true, Services: services})
	}
	r.status.Routes = []status.Route{{Deployment: "blog", Service: "web"}, {Deployment: "blog", Service: "store"}}
	_, err := request()
	wantParts(t, fmt.Sprint(err), "several web services", "review blog/web --rollback --downgrade --sign",
		"review blog/store --rollback --downgrade --sign")
	_, err = request("wbe")
	wantParts(t, fmt.Sprint(err), "blog has no service wbe")

	g := rig.Must[[]reviewGroup](t)(request("web"))[0]
	wantParts(t, g.tags[0].name+" "+g.question+g.next,
		"rollback/blog/downgrade/web,jobs/", "except for store", "blog/web")

	r.status.Routes = r.status.Routes[:1]
	d.Rollback.Downgrades = d.Rollback.Downgrades[:1]
	g = rig.Must[[]reviewGroup](t)(request())[0]
	wantParts(t, g.tags[0].name, "rollback/blog/downgrade/web,jobs/")
}

func TestOnlyADowngradeTakesAService(t *testing.T) {
	flags := reviewFlags{name: "blog", service: "web", rollback: true}
	if _, err := flags.selectTask(); err == nil {
		t.Error("a plain rollback accepts a service, although it applies to the whole deployment")
	}
	flags.rollbackOptions.Downgrade = true
	selected, _ := rig.Must[task](t)(flags.selectTask()).(rollbackTask)
	if !slices.Equal(selected.options.Services, []string{"web"}) {
		t.Errorf("the options are %+v", selected.options)
	}
}

func TestRollbackDangersDescribeWhatWillRun(t *testing.T) {
	// The text closes the service web, and leaves two braces open.
	files := func(version, volume string) string {
		return fmt.Sprintf("image: 'web:%[1]s', depends_on: {migrate: {condition: service_completed_successfully}}}, "+
			"migrate: {image: 'migrate:%[1]s', restart: 'no'}, db: {image: 'db:%[1]s', volumes: ['%[2]s:/data']}}\n"+
			"volumes: {%[2]s: {", version, volume)
	}
	r, commits := blogReviewer(t, files("1", "old"), files("2", "new"))
	d := &r.status.Deployments[0]
	d.Revision = commits[1]
	d.Target = commits[1]
	d.Rollback = &status.Rollback{Revision: commits[0], Kept: []string{"db"}}
	shown := func() string {
		section := rig.Must[[]reviewGroup](t)(r.rollback(t.Context(), "", signing.RollbackOptions{}))[0].sections[0]
		return fmt.Sprint(section.Invalid, section.Dangers, section.Changes)
	}
	wantParts(t, shown(), "job migrate runs again", "web:2 → 1", "!volume new", "!db:2")

	d.Revision = commits[0] // after an automatic rollback
	d.Outcome.State = status.OutcomeWithdrawn
	d.KeptServices = []string{"db"}
	d.Rollback.Releases = []status.Release{{Revision: commits[0]}}
	wantParts(t, shown(), "!runs again", "!web:2")
}

func TestRollbackAcrossARestoreAdvisesNoRevert(t *testing.T) {
	r, commits := blogReviewer(t, "image: 'web:1'", "image: 'web:2'")
	d := &r.status.Deployments[0]
	d.Revision = commits[1]
	d.Target = commits[1]
	refused := status.Release{Revision: commits[0], Code: status.CodeBeforeRestore, Reason: "a volume was restored"}
	d.Rollback = &status.Rollback{Releases: []status.Release{refused}}
	_, err := r.rollback(t.Context(), "", signing.RollbackOptions{})
	wantParts(t, fmt.Sprint(err), "a volume was restored", "!revert")
}
