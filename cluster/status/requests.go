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
// If hold is set, the advised rollback has --hold.
func (d *Deployment) addRequests(summaries []traffic.Summary, hold bool) {
	var recent traffic.Counts
	for i := range summaries {
		s := &summaries[i]
		recent.Add(s.Recent)
		if s.Fault() != "" && (d.Health == HealthHealthy || d.FailingRequests) {
			d.failRequests(CodeFailingRequests, d.requestsProblem(s, hold), s.Service+": "+s.Fault(), s.Unserved)
		}
	}
	if total := recent.Requests + recent.Unavailable; total > 0 {
		d.Requests = &Requests{Total: total, Errors: recent.Errors + recent.Unavailable, Unanswered: recent.Unanswered + recent.Abandoned}
	}
}

// requestsProblem describes the fault of one service.
func (d *Deployment) requestsProblem(s *traffic.Summary, hold bool) Problem {
	p := Problem{
		Summary: "requests to " + s.Service + " are failing",
		Details: []string{s.Fault()},
		Steps:   []Step{{Text: "To read the logs", Command: "jaco status logs " + d.DisplayName() + "/" + s.Service + " --since 10m"}},
	}
	switch {
	case slices.Contains(d.KeptServices, s.Service):
		p.Steps = append(p.Steps, revertStep(s.Service))
	case s.Regression != nil:
		p.Steps = append(p.Steps, d.rollbackFrom(s.Service, s.Regression, hold))
	}
	return p
}

// rollbackFrom returns the step that undoes the regression of a service.
func (d *Deployment) rollbackFrom(service string, r *traffic.Regression, hold bool) Step {
	release, found := d.Rollback.release(r.Previous.String())
	if !found && d.Rollback != nil && r.Release.String() == d.Revision {
		release, found = d.Rollback.release(d.Rollback.Revision)
	}
	switch {
	case !found:
		return Step{Text: "A rollback cannot return to " + r.Previous.Short() + "; " + verified.RevertAdvice}
	case slices.Contains(release.Kept, service):
		return revertStep(service)
	case release.Revision == d.Rollback.Revision:
		return d.Rollback.Step("To roll back", release.Revision, verified.RollbackCommand(d.DisplayName(), hold))
	}
	return d.Rollback.Step("To roll back", release.Revision, verified.RollbackToCommand(d.DisplayName(), r.Previous, hold))
}

// revertStep returns the advice for a failing service that a rollback leaves on its new version.
func revertStep(service string) Step {
	return Step{Text: "A rollback leaves " + service + " on its new version, because the old version may be unable to read its data. " +
		"To undo that change, revert its commit, and read `jaco status plan` before you push."}
}
