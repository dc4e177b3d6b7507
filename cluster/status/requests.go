package status

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Requests summarizes the requests that the ingress has received for a deployment's services in the last two minutes.
type Requests struct {
	Total  int64 `json:"total"`
	Errors int64 `json:"errors"` // 5xx responses, failed connections and timeouts
	// Unanswered is the number of requests that got no response in time; see traffic.UnansweredTimeout.
	Unanswered int64 `json:"unanswered,omitempty"`
}

// String formats the totals for display.
func (r *Requests) String() string {
	text := fmt.Sprintf("%d in the last 2 minutes, ", r.Total)
	if r.Unanswered > 0 {
		text += fmt.Sprintf("%d without a response, ", r.Unanswered)
	}
	if r.Errors == 0 {
		return text + "no errors"
	}
	percent := traffic.Counts{Requests: r.Total, Errors: r.Errors}.Percent()
	return fmt.Sprintf("%s%d %s (%s)", text, r.Errors, cluster.OneOrMany(int(r.Errors), "error", "errors"), percent)
}

// requestSummaries returns the traffic of each deployment's services. Without the leader's counts, it returns the
// recorded faults.
func requestSummaries(in Input) map[string][]traffic.Summary {
	byDeployment := map[string][]traffic.Summary{}
	if in.Soft.FromLeader != nil {
		for _, s := range in.Soft.FromLeader.Traffic {
			byDeployment[s.Deployment] = append(byDeployment[s.Deployment], s)
		}
		return byDeployment
	}
	for _, f := range cluster.ServingFaults(in.Snapshot) {
		if recorded, _ := in.Snapshot.DeploymentStatus(f.Deployment); f.Service != "" && f.Revision == recorded.Converged {
			byDeployment[f.Deployment] = append(byDeployment[f.Deployment], traffic.SummaryOf(f))
		}
	}
	return byDeployment
}

// addRequests sets d.Requests, and degrades an otherwise healthy deployment if its requests fail.
func (d *Deployment) addRequests(summaries []traffic.Summary) {
	var recent traffic.Counts
	for i := range summaries {
		s := &summaries[i]
		recent.Add(s.Recent)
		if s.Fault() != "" && (d.Health == HealthHealthy || d.FailingRequests) {
			d.failRequests(CodeFailingRequests, d.requestsProblem(s), s.Service+": "+s.Fault(), s.Unserved)
		}
	}
	if total := recent.Requests + recent.Unavailable; total > 0 {
		d.Requests = &Requests{Total: total, Errors: recent.Errors + recent.Unavailable, Unanswered: recent.Unanswered + recent.Abandoned}
	}
}

// requestsProblem describes the fault of one service.
func (d *Deployment) requestsProblem(s *traffic.Summary) Problem {
	p := Problem{
		Summary: "requests to " + s.Service + " are failing",
		Details: []string{s.Fault()},
		Steps:   []Step{{Text: "To read the logs", Command: "jaco status logs " + d.DisplayName() + "/" + s.Service + " --since 10m"}},
	}
	if step, found := d.rollbackFrom(s.Regression); found {
		p.Steps = append(p.Steps, step)
	}
	return p
}

// rollbackFrom returns the step that rolls back a regression. The regression may be nil.
func (d *Deployment) rollbackFrom(r *traffic.Regression) (_ Step, found bool) {
	if r == nil {
		return Step{}, false
	}
	if d.Rollback != nil {
		previous := r.Previous.String()
		isPrevious := func(release Release) bool { return release.Revision == previous && release.Reason == "" }
		switch {
		case previous != d.Rollback.Revision && slices.ContainsFunc(d.Rollback.Releases, isPrevious):
			return d.Rollback.Step("To roll back", previous, verified.RollbackToCommand(d.DisplayName(), r.Previous, d.Rollback.CanHold)), true
		case d.Rollback.Revision != "" && (previous == d.Rollback.Revision || r.Release.String() == d.Revision):
			return d.Rollback.Step("To roll back", d.Rollback.Revision, verified.RollbackCommand(d.DisplayName(), d.Rollback.CanHold)), true
		}
	}
	return Step{Text: "A rollback cannot return to " + r.Previous.Short() + "; " + verified.RevertAdvice}, true
}
