package agent

import (
	"errors"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// refusedRun explains why this node does not start a job run.
type refusedRun struct {
	reason       string
	misbehaviour bool // an honest leader would not have assigned the run
	early        bool // the error was ErrTooEarly
}

// ErrTooEarly is wrapped by Deps.VerifyTag when a request's time is still in the future by this
// node's clock. The local clock may be wrong, so the request is checked again later.
var ErrTooEarly = errors.New("too early")

// earlyRetryDelay is the delay before a request that failed with ErrTooEarly is checked again.
const earlyRetryDelay = 10 * time.Second

// refusedRuns checks the new job runs that are assigned to this node, and returns the refused runs
// by replica ID. The leader is trusted to decide when a scheduled job runs. Any other run needs a
// tag that this node verifies itself.
func (l *loop) refusedRuns(snapshot Snapshot, in *input, own map[string]*engine.Container) map[string]refusedRun {
	refused := map[string]refusedRun{}
	for _, r := range in.assigned {
		if r.Phase.Final() || r.Stop || own[r.ID] != nil || l.memory[r.ID].busy != "" || l.memory[r.ID].outcome != nil {
			continue
		}
		s, _ := specOf(in.view, r)
		job := serviceName(r)
		switch {
		case s == nil || !s.Triggered() || cluster.IsExecService(r.Service): // verifyActions checks commands
		case r.Request != cluster.RunID{}:
			request, found := snapshot.TagRequest(r.Request)
			if !found || request.Deployment != r.Deployment || request.Job != r.Service {
				refused[r.ID] = refusedRun{reason: "no tag requests this run of job " + job, misbehaviour: true}
			} else if err := l.VerifyTag(&request); err != nil {
				refused[r.ID] = refusedRun{reason: "this node does not accept the tag " + request.Tag + " for job " + job + ": " + err.Error(), early: errors.Is(err, ErrTooEarly)}
			}
		case len(s.Schedules) == 0:
			refused[r.ID] = refusedRun{reason: "job " + job + " has no schedule, and no tag requests this run", misbehaviour: true}
		}
	}
	return refused
}
