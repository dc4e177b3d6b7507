package show

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// defaultWaitTimeout is the default of --timeout.
const defaultWaitTimeout = 5 * time.Minute

// FollowRollouts waits for each deployment as "jaco status DEPLOYMENT --wait" does. It prints one line for a healthy
// deployment, and the whole status of any other.
func FollowRollouts(ctx context.Context, client *rpc.Client, deployments []string, out, notes io.Writer) error {
	ctx, cancel := context.WithTimeoutCause(ctx, defaultWaitTimeout, cli.ErrTimeout)
	defer cancel()
	progress := &waitProgress{out: notes}
	defer progress.stop()
	retry := &cli.Reconnector{Notes: progress}
	head, err := waitHead(ctx, client, "", retry, progress)
	if err != nil {
		return cli.TimeoutError(ctx, err, defaultWaitTimeout, retry.Explain("no leader has polled the repository"))
	}
	var failures []error
	for _, name := range deployments {
		t := cli.Target{Deployment: name}
		st, outcome, err := watchOutcome(ctx, client, head, "", t, retry, progress)
		if err != nil {
			return cli.WithHint(cli.TimeoutError(ctx, err, defaultWaitTimeout, retry.Explain(outcome.message)),
				"The rollout goes on. To keep waiting, run: jaco status "+name+" --wait --timeout 1h")
		}
		d, err := cli.SelectTarget(st, t)
		switch {
		case err != nil:
			fmt.Fprintln(out, terminal.Sanitize(st.Cluster.DisplayName(name)), "is removed")
			continue
		case outcome.converged && d.IsHealthy():
			fmt.Fprintln(out, terminal.Sanitize(fmt.Sprintf("%s  %s  %s", d.DisplayName(), d.Sync, d.Health)))
			continue
		case !outcome.converged:
			failure := errors.New(cmp.Or(outcome.summary, outcome.message))
			failures = append(failures, &cli.ExitCodeError{Code: cli.ExitNotConverged, Err: failure})
		}
		addFailedLogs(ctx, client, st, t, "table")
		failures = append(failures, showStatus(st, t, "table", out))
	}
	return errors.Join(failures...)
}
