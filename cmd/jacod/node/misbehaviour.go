package node

import (
	"context"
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

// reportMisbehaviour copies this node's records of leader misbehaviour from the verifier's journal
// to the raft log, unless they are already there (see verifier.Unreported). If the leader drops a
// report, reportMisbehaviour retries, also with the next leader. The state must have caught up first,
// because the comparison needs the complete log.
func (m *member) reportMisbehaviour(ctx context.Context) error {
	for {
		term := m.consensus.Term()
		left, err := m.reportAll(ctx)
		if err != nil && ctx.Err() == nil {
			m.logger.Warn("cannot copy this node's reports of leader misbehaviour to the audit log; retrying", "entries", left, "error", err)
		}
		if !m.awaitReport(ctx, term, left > 0) {
			return nil
		}
	}
}

// awaitReport waits until reports should be sent again. If the parameter left is true, some reports
// are still missing from the log, and awaitReport waits for a new term or for
// misbehaviourRetryDelay. Otherwise it waits for new misbehaviour. It returns false if ctx is done.
func (m *member) awaitReport(ctx context.Context, term uint64, left bool) bool {
	if !left {
		select {
		case <-ctx.Done():
			return false
		case <-m.misbehaved:
			return true
		}
	}
	for waited := time.Duration(0); waited < misbehaviourRetryDelay && m.consensus.Term() == term; waited += termPollInterval {
		if !wait.Sleep(ctx, termPollInterval) {
			return false
		}
	}
	return true
}

// reportAll sends the outstanding misbehaviour reports one by one, and stops if a report fails to
// appear in the raft log. It returns the number of reports that are still outstanding.
func (m *member) reportAll(ctx context.Context) (left int, err error) {
	journal, err := m.verifier.Refused()
	if err != nil {
		return 0, err
	}
	for {
		unreported, err := verifier.Unreported(m.state.Read(), m.info.Node, journal)
		if err != nil || len(unreported) == 0 || left == len(unreported) {
			return len(unreported), err
		}
		left = len(unreported)
		if err := m.reportEvent(ctx, unreported[0]); err != nil {
			return left, err
		}
	}
}

func (m *member) reportEvent(ctx context.Context, event cluster.Event) error {
	ctx, cancel := context.WithTimeout(ctx, misbehaviourReportTimeout)
	defer cancel()
	return m.raftLog.RecordEvents(ctx, []cluster.Event{event})
}
