package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// misbehaviourRetryDelay is the delay before resending a misbehaviour report that did not
	// appear in the raft log. A new leader receives the report without delay.
	misbehaviourRetryDelay = 30 * time.Second
	// misbehaviourReportTimeout bounds one report.
	misbehaviourReportTimeout = 15 * time.Second
	// termPollInterval is how often the node checks for a new leader while reports are outstanding.
	termPollInterval = time.Second
)

// misbehaviourReporter brings this node's records of leader misbehaviour into the audit log.
type misbehaviourReporter struct {
	node     string
	state    *cluster.State
	verifier *verifier.Verifier
	term     func() uint64
	record   func(context.Context, []cluster.Event) error
	noted    <-chan struct{} // signals a new record
	logger   *slog.Logger
}

// run copies this node's records of leader misbehaviour from the verifier's journal
// to the raft log, unless they are already there (see verifier.Unreported). If the leader drops a
// report, run retries, also with the next leader. The state must have caught up first,
// because the comparison needs the complete log.
func (r *misbehaviourReporter) run(ctx context.Context) error {
	for {
		term := r.term()
		left, err := r.reportAll(ctx)
		if err != nil && ctx.Err() == nil {
			r.logger.Warn("cannot copy this node's reports of leader misbehaviour to the audit log; retrying", "entries", left, "error", err)
		}
		if !r.awaitReport(ctx, term, left > 0) {
			return nil
		}
	}
}

// awaitReport waits until reports should be sent again. If the parameter left is true, some reports
// are still missing from the log, and awaitReport waits for a new term or for
// misbehaviourRetryDelay. Otherwise it waits for new misbehaviour. It returns false if ctx is done.
func (r *misbehaviourReporter) awaitReport(ctx context.Context, term uint64, left bool) bool {
	if !left {
		select {
		case <-ctx.Done():
			return false
		case <-r.noted:
			return true
		}
	}
	for waited := time.Duration(0); waited < misbehaviourRetryDelay && r.term() == term; waited += termPollInterval {
		if !wait.Sleep(ctx, termPollInterval) {
			return false
		}
	}
	return true
}

// reportAll sends the outstanding misbehaviour reports one by one, and stops if a report fails to
// appear in the raft log. It returns the number of reports that are still outstanding.
func (r *misbehaviourReporter) reportAll(ctx context.Context) (left int, err error) {
	journal, err := r.verifier.Refused()
	if err != nil {
		return 0, err
	}
	for {
		unreported, err := verifier.Unreported(r.state.Read(), r.node, journal)
		if err != nil || len(unreported) == 0 || left == len(unreported) {
			return len(unreported), err
		}
		left = len(unreported)
		if err := r.reportEvent(ctx, unreported[0]); err != nil {
			return left, err
		}
	}
}

func (r *misbehaviourReporter) reportEvent(ctx context.Context, event cluster.Event) error {
	ctx, cancel := context.WithTimeout(ctx, misbehaviourReportTimeout)
	defer cancel()
	return r.record(ctx, []cluster.Event{event})
}
