package show

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/plan"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
)

// blockedDelay is how long a deployment must stay blocked before --wait fails. A node needs a few seconds to notice that
// data was copied into a host path, or to verify an approval tag that was just pushed.
const blockedDelay = 8 * time.Second

// waitConverged implements --wait. It makes the leader poll the git remote, then watches the status
// until the branch head has converged, been refused or failed, and all requested work has finished.
func waitConverged(ctx context.Context, client *rpc.Client, t cli.Target, flags statusFlags, out io.Writer, retry *cli.Reconnector) error {
	ctx, cancel := context.WithTimeoutCause(ctx, flags.timeout, cli.ErrTimeout)
	defer cancel()
	progress := &waitProgress{out: retry.Notes}
	defer progress.stop()
	retry.Notes = progress
	head, err := waitHead(ctx, client, flags.revision, retry, progress)
	if err != nil {
		why := "no leader has polled the repository"
		if flags.revision != "" {
			why = "the branch does not contain commit " + flags.revision
		}
		return cli.TimeoutError(ctx, err, flags.timeout, retry.Explain(why))
	}
	last, outcome, err := watchOutcome(ctx, client, head, flags.revision, t, retry, progress)
	progress.stop()
	if err != nil {
		return cli.TimeoutError(ctx, err, flags.timeout, retry.Explain(outcome.message))
	}
	if outcome.note != "" {
		defer fmt.Fprintln(retry.Notes, outcome.note)
	}
	if showsWarnings := t.Deployment != "" && (flags.output == "table" || flags.output == "wide"); !showsWarnings {
		defer printAbsentIngress(retry.Notes, last, t)
	}
	if flags.revision == "" {
		if warning := cli.UnpushedWarning(ctx, ".", last.Sync.Branch); warning != "" {
			defer fmt.Fprintln(retry.Notes, warning)
		}
	}
	addFailedLogs(ctx, client, last, t, flags.output)
	if err = showStatus(last, t, flags.output, out); err != nil && outcome.converged {
		return err
	}
	if !outcome.converged {
		plan.PrintPatchHint(context.WithoutCancel(ctx), out, last, t, flags.output)
	}
	if err == nil && (flags.output == "table" || flags.output == "wide") {
		outcome.message = cmp.Or(outcome.summary, outcome.message)
	}
	if !outcome.converged {
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: errors.New(outcome.message)}
	}
	return nil
}

// watchOutcome watches the status until the wait for a commit is over. It returns the last status
// and its outcome. If the watch breaks, it starts a new watch.
//
// During an upgrade, and while a route fails, it polls instead. A watch would miss the nodes'
// progress, which arrives in heartbeats. It also polls until blockedDelay has passed, and after a stale status.
func watchOutcome(
	ctx context.Context, client *rpc.Client, head, revision string, t cli.Target, retry *cli.Reconnector, progress *waitProgress,
) (last *status.Status, outcome waitOutcome, err error) {
	awaited := awaitedHead{client: client, commit: head}
	own := awaitedRevision{client: client, revision: revision}
	upgrading := false
	var blockedSince time.Time
	for {
		err = client.WatchStatus(ctx, t.Deployment, func(st *status.Status) error {
			last = st
			upgrading = upgrading || len(upgradingNodes(st)) > 0
			if st.Sync.Verifying {
				outcome = waitOutcome{message: "node " + st.Cluster.Node + " is verifying the newest change"}
				return nil
			}
			next, accepted, err := own.check(ctx, st, t)
			if err == nil && !accepted {
				next, err = awaited.check(ctx, st, t)
			}
			if err != nil {
				return err
			}
			retry.Succeeded()
			if outcome = next; outcome.converged {
				outcome = checkRequests(st, t)
				outcome.note = next.note
			}
			if !outcome.blocked {
				blockedSince = time.Time{}
			} else if blockedSince = cmp.Or(blockedSince, time.Now()); time.Since(blockedSince) >= blockedDelay {
				outcome.done = true
			}
			if !outcome.done {
				progress.report(cmp.Or(outcome.waiting, "Waiting for the cluster: "+outcome.message))
			}
			routeFails := slices.ContainsFunc(st.Deployments, func(d status.Deployment) bool { return hasFailedRoute(st, &d, t) })
			if outcome.done || outcome.blocked || outcome.stale || upgrading || routeFails {
				return cli.ErrStopWatch
			}
			return nil
		})
		switch {
		case outcome.done:
			return last, outcome, nil
		case !errors.Is(err, cli.ErrStopWatch) && !retry.ShouldRetry(ctx, err):
			return last, outcome, err
		case !wait.Sleep(ctx, cli.RefreshInterval):
			return last, outcome, ctx.Err()
		}
	}
}

// isAwaited reports whether a wait covers a deployment. A preview runs untested code, so only a wait that names it does.
func isAwaited(d *status.Deployment, t cli.Target) bool {
	return t.Deployment == d.Name || t.Deployment == "" && d.Preview == nil
}

// hasFailedRoute reports whether an awaited deployment is failing, and one of its routes is not ready
// although it has endpoints.
func hasFailedRoute(st *status.Status, d *status.Deployment, t cli.Target) bool {
	return d.IsFailing() && isAwaited(d, t) &&
		slices.ContainsFunc(st.Routes, func(r status.Route) bool { return r.Deployment == d.Name && !r.Ready && r.Endpoints > 0 })
}

// waitHead returns the branch head. If a revision is given, waitHead polls until the head is that
// commit or one of its descendants.
func waitHead(ctx context.Context, client *rpc.Client, revision string, retry *cli.Reconnector, progress *waitProgress) (string, error) {
	ticker := time.NewTicker(cli.RefreshInterval)
	defer ticker.Stop()
	for {
		slow := time.AfterFunc(cli.RefreshInterval, func() { progress.report("Waiting for the leader to poll the repository") })
		head, contains, err := client.Refresh(ctx, revision)
		slow.Stop()
		switch {
		case err == nil:
			if retry.Succeeded(); revision == "" || contains {
				return head, nil
			}
			progress.report("Waiting for commit " + terminal.ShortID(revision) + " to be pushed to the branch")
		case !retry.ShouldRetry(ctx, err):
			return "", err
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-ticker.C:
		}
	}
}

// awaitedHead tracks the commit that --wait is waiting for.
type awaitedHead struct {
	client interface {
		Refresh(ctx context.Context, revision string) (head string, contains bool, err error)
	}
	commit      string
	lastRefresh time.Time // time of the last Refresh call
}

// check decides whether the wait is over. The status may show the awaited commit neither as the
// branch head nor as accepted, which means that the status is stale or the branch has moved. In
// that case, check polls the branch and makes the current head the awaited commit. The wait fails
// if the branch no longer contains the previously awaited commit.
func (a *awaitedHead) check(ctx context.Context, st *status.Status, t cli.Target) (waitOutcome, error) {
	outcome := checkConvergence(st, a.commit, t)
	// Without a reason, the head in the status may lag behind a newer accepted commit.
	isHeldBack := st.Sync.Head == a.commit && st.Sync.Reason != ""
	if outcome.done || st.Sync.Accepted == a.commit || isHeldBack {
		return outcome, nil
	}
	if time.Since(a.lastRefresh) < cli.RefreshInterval { // sleeping here would let later statuses pile up
		outcome.stale = true
		return outcome, nil
	}
	head, contains, err := a.client.Refresh(ctx, a.commit)
	a.lastRefresh = time.Now()
	switch {
	case err != nil:
		return outcome, err
	case !contains:
		return waitOutcome{done: true, message: fmt.Sprintf("commit %s is no longer on the branch (the head is now %s)", terminal.ShortID(a.commit), terminal.ShortID(head))}, nil
	}
	a.commit = head
	return checkConvergence(st, head, t), nil
}

// waitOutcome is the result of checking one status against the awaited commit.
type waitOutcome struct {
	done      bool
	converged bool
	blocked   bool   // a deployment cannot converge until a user acts
	stale     bool   // the status does not show the awaited commit, and the branch must be polled again
	waiting   string // the lines for waitProgress
	message   string // why the commit has not converged
	summary   string // replaces the message if the printed status already has the reason
	note      string // printed whether or not the commit has converged
}

// checkConvergence decides whether the wait for a commit is over. The parameter head is that
// commit. If the commit removes a deployment, the wait continues until the deployment is gone,
// regardless of the deployment's health.
func checkConvergence(st *status.Status, head string, t cli.Target) waitOutcome {
	for _, r := range st.Sync.Refused {
		if r.Head == head && st.Sync.Accepted != head {
			return waitOutcome{done: true, message: fmt.Sprintf("commit %s was refused: %s\n%s", terminal.ShortID(r.Revision), r.Reason, r.Advice)}
		}
	}
	// A synced head has a reason only if it is unsigned. Its changes are then listed as pending.
	if unsigned := st.Sync.Head == head && st.Sync.State == cluster.SyncSynced && st.Sync.Reason != ""; st.Sync.Accepted != head && !unsigned {
		message := fmt.Sprintf("head %s is not accepted yet", terminal.ShortID(head))
		if st.Sync.State == cluster.SyncStalled {
			message += ": " + st.Sync.Reason
		}
		return waitOutcome{message: message}
	}
	if st.Sync.Invalid != nil && t.Deployment == "" {
		return waitOutcome{done: true, message: st.Sync.Invalid.Reason, summary: "cluster.yaml is invalid"}
	}
	var pending awaitedWork
	for _, p := range pendingSettings(&st.Sync) {
		switch {
		case t.Deployment != "":
		case p.Invalid:
			return waitOutcome{done: true, message: strings.TrimSpace(p.Reason + "\n" + p.Command), summary: "trust.yaml is invalid"}
		default:
			pending.add(fmt.Sprintf("change %s is pending: %s", terminal.ShortID(p.Revision), p.Summary()),
				awaitedApproval(&st.Cluster, &p))
		}
	}
	for i := range st.Deployments {
		d := &st.Deployments[i]
		if !isAwaited(d, t) {
			continue
		}
		switch outcome := checkDeployment(st, d); {
		case outcome.converged:
		case outcome.done, outcome.blocked:
			return outcome
		default:
			pending.addOutcome(outcome)
		}
	}
	for _, n := range st.Nodes {
		if t.Deployment == "" && n.Drain != nil && !n.Drain.Done {
			pending.add("node "+n.Name+" is "+n.Drain.Text(), drainWait(&n))
		}
	}
	if outcome := pending.outcome(); !outcome.done {
		return outcome
	}
	if t.Deployment != "" {
		if _, err := cli.SelectTarget(st, t); err != nil {
			return waitOutcome{done: true, message: fmt.Sprintf("commit %s: %s", terminal.ShortID(head), err)}
		}
	}
	return waitOutcome{done: true, converged: true}
}

// convergedError implements --exit-code. It returns an error if sync is stalled. Otherwise it
// checks the accepted commit with checkConvergence, and also requires that each deployment is
// deployed and healthy.
func convergedError(st *status.Status, t cli.Target) error {
	if st.Sync.State == cluster.SyncStalled {
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: fmt.Errorf("sync is stalled: %s", st.Sync.Reason)}
	}
	outcome := checkConvergence(st, st.Sync.Accepted, t)
	for i := 0; i < len(st.Deployments) && outcome.converged; i++ {
		if d := &st.Deployments[i]; isAwaited(d, t) && (d.Outcome.State != status.OutcomeDeployed || !d.IsHealthy()) {
			outcome = waitOutcome{message: describeUnconverged(d)}
		}
	}
	if !outcome.converged {
		return &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: errors.New(outcome.message)}
	}
	return nil
}

// awaitedRevision tracks the commit of "status DEPLOYMENT --wait --revision". Once the cluster has
// accepted that commit, the wait no longer depends on the branch head.
type awaitedRevision struct {
	client interface {
		CommitsSince(ctx context.Context, revision, deployment string) ([]verified.BranchCommit, error)
	}
	revision string
	// commits holds the revision and its accepted descendants, oldest first. It is empty until the
	// revision is accepted, and for a revision that was merged from a side branch.
	commits  []verified.BranchCommit
	accepted string // the accepted commit when commits was read
}

// index returns the position of a commit in a.commits, or -1.
func (a *awaitedRevision) index(id string) int {
	return slices.IndexFunc(a.commits, func(c verified.BranchCommit) bool { return c.ID == id })
}

// check decides whether the wait is over. The result "accepted" is false if the status does not
// show the revision as accepted. The branch head then decides.
func (a *awaitedRevision) check(ctx context.Context, st *status.Status, t cli.Target) (outcome waitOutcome, accepted bool, err error) {
	for i := range st.Deployments { // a hold also ends a wait that names no deployment
		if d := &st.Deployments[i]; d.RollbackHold && isAwaited(d, t) && a.revision != "" && strings.HasPrefix(d.Target, a.revision) {
			return stoppedOutcome(d), true, nil
		}
	}
	d, err := cli.SelectTarget(st, cli.Target{Deployment: t.Deployment})
	if err != nil || a.revision == "" {
		return waitOutcome{}, false, nil //nolint:nilerr // checkConvergence handles a missing deployment
	}
	if a.accepted != st.Sync.Accepted {
		if a.commits, err = a.client.CommitsSince(ctx, a.revision, d.Name); err != nil {
			return waitOutcome{}, false, err
		}
		a.accepted = st.Sync.Accepted
	}
	if a.index(st.Sync.Accepted) < 0 {
		return waitOutcome{}, false, nil
	}
	runs := a.index(d.Target)
	switch {
	case runs < 0 || d.Outcome.State == status.OutcomeNone:
		outcome = checkConvergence(st, st.Sync.Accepted, t)
	case d.Outcome.State == status.OutcomeWithdrawn:
		return stoppedOutcome(d), true, nil
	default: // a change that waits or is invalid is from a later commit
		outcome = checkAcceptedRevision(d)
	}
	for _, c := range a.commits[:runs+1] {
		if c.Supersedes {
			outcome.note = fmt.Sprintf("Superseded: commit %s (%q) replaced an image of commit %s. The result is for the newer image.",
				terminal.ShortID(c.ID), c.Subject, terminal.ShortID(a.commits[0].ID))
		}
	}
	return outcome, true, nil
}

// checkRequests decides whether the work that a converged commit or a tag started has finished.
// That work is an upgrade of jacod, and the job runs, backups and actions that tags requested.
func checkRequests(st *status.Status, t cli.Target) waitOutcome {
	var pending awaitedWork
	for _, tag := range st.Sync.Tags {
		if t.Deployment != "" && tag.Deployment != t.Deployment {
			continue
		}
		switch message := "tag " + tag.Tag + ": " + tag.Reason; tag.State {
		case status.TagFailed:
			return waitOutcome{done: true, message: message}
		case status.TagPending:
			pending.add(message, strings.ReplaceAll(message, "\n", ": ")) // the second line is a command
		case status.TagDone:
		}
	}
	if t.Deployment == "" {
		for _, n := range upgradingNodes(st) {
			if u := n.Upgrade; u != nil && u.Version == st.Cluster.Upgrade && u.GivenUp {
				return waitOutcome{done: true, message: fmt.Sprintf("node %s: %s", n.Name, u.Text())}
			}
			message := fmt.Sprintf("node %s: %s", n.Name, cmp.Or(n.Upgrade.Text(), "waiting to upgrade to jacod "+st.Cluster.Upgrade))
			pending.add(message, message)
		}
	}
	return pending.outcome()
}

// upgradingNodes returns the nodes that have not completed the upgrade that cluster.yaml requests.
// It omits the nodes that are down or being removed.
func upgradingNodes(st *status.Status) []status.Node {
	if st.Cluster.Upgrade == "" {
		return nil
	}
	var nodes []status.Node
	for _, n := range st.Nodes {
		done := n.Upgrade != nil && n.Upgrade.Version == st.Cluster.Upgrade && n.Upgrade.Done
		if !done && n.State != cluster.NodeDown && n.Availability != string(desired.NodeRemoved) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// drainWait describes what the drain of a node waits for.
func drainWait(n *status.Node) string {
	if n.Drain.Moving == 0 {
		return "a majority without node " + n.Name + ": it is needed by " + strings.Join(n.Drain.NeededBy, ", ")
	}
	return fmt.Sprintf("node %s to be drained: %d left to move or finish", n.Name, n.Drain.Moving)
}
