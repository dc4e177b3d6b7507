package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
)

// releaseComparison compares a deployment in a clone with the release that serves.
type releaseComparison struct {
	// changed lists the services that a commit of the clone would replace, even without the restore.
	changed []string
	// returning lists those that would run again as in a release that has failed or was withdrawn.
	returning []string
	// restrictsRoute is set if a revert of that release would open a route.
	restrictsRoute bool
}

// compareRelease returns the comparison for a draft of d. It is empty if the clone in dir lacks the cluster's revisions.
func compareRelease(ctx context.Context, dir string, st *status.Status, d *status.Deployment, draft fleet.Draft) (c releaseComparison) {
	head, err := localgit.OpenHead(ctx, dir)
	if err != nil {
		return c
	}
	defer func() { _ = head.Close() }() // it is only read
	compile := func(revision string) *desired.Deployment {
		found, err := fleet.Cluster{Source: head, Environments: st.Cluster.Environments}.Running(d.Name, revision)
		if err != nil {
			return nil
		}
		compiled, _ := found.Compile()
		return compiled
	}
	running := compile(d.Revision)
	next, err := draft.Compile()
	if running == nil || err != nil {
		return c
	}
	c.changed = desired.ChangedContainers(running, next)
	if failed := compile(d.Target); failed != nil && hasFailed(d) {
		c.returning = desired.ReturningServices(running, failed, next)
		c.restrictsRoute = verified.RevertOpensRoute(failed, running)
	}
	// A service that the rollback has left on its newer revision serves now.
	serves := func(name string) bool { return slices.Contains(d.KeptServices, name) }
	c.changed, c.returning = slices.DeleteFunc(c.changed, serves), slices.DeleteFunc(c.returning, serves)
	return c
}

// hasFailed reports whether the newest revision of a deployment has failed or was withdrawn. A revision that only waits for
// its data has not failed.
func hasFailed(d *status.Deployment) bool {
	repeatsRelease := slices.ContainsFunc(d.DataWaits, func(v verified.Verdict) bool { return v.Code == verified.WouldRepeatRelease })
	return repeatsRelease || d.Target != d.Revision && d.Outcome.IsUnsuccessful()
}

// check returns an error if the commit of a restore would bring a release back.
func (c releaseComparison) check(d *status.Deployment, draft fleet.Draft) error {
	if len(c.returning) == 0 {
		return nil
	}
	paths := status.ShellQuote(terminal.Sanitize(":/" + draft.Path()))
	hint := "Return to the release that serves now, and then run this command again:\n" +
		"  git stash -u && git restore --source " + terminal.ShortID(d.Revision) + " -- " + paths
	if draft.Environment != "" { // the first pattern matches only shared files
		own := status.ShellQuote(terminal.Sanitize(":/" + draft.Path() + "/env/" + draft.Environment))
		hint += " " + status.ShellQuote(terminal.Sanitize(":/!"+draft.Path()+"/env")) + " && git restore --source " + terminal.ShortID(d.Revision) + " -- " + own
	}
	if c.restrictsRoute {
		hint = "Return the services to revision " + terminal.ShortID(d.Revision) + " manually, and then run this " +
			"command again.\nThe release has restricted a route, so keep `auth`, `allow` and the password files."
	}
	return cli.WithHint(fmt.Errorf("the clone still has the release of %s that has failed or was rolled back (commit %s), and a restore would deploy it again",
		cluster.ListNames(c.returning), terminal.ShortID(d.Target)), hint)
}

// notes returns a warning if the commit of a restore would change services too.
func (c releaseComparison) notes() []string {
	if len(c.changed) == 0 {
		return nil
	}
	return []string{"Warning: the clone also changes " + cluster.ListNames(c.changed) + ", and the commit deploys that together with the restore."}
}
