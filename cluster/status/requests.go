package status

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Requests summarizes the requests that the ingress has sent to a deployment's replicas in the last two minutes.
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

// IsRolledOut reports whether the deployment's replicas are in their desired state. Failing requests do not count,
// because any client can cause them (guarantee G3).
func (d *Deployment) IsRolledOut() bool {
	return d.Health == HealthHealthy || d.Health == HealthSuspended || d.Health == HealthDegraded && d.FailingRequests
}

// addRequests sets Deployment.Requests, and marks a healthy deployment as degraded if its requests fail. It must run after
// addProblems.
func addRequests(in Input, deployments []Deployment) {
	if in.Soft.FromLeader == nil {
		return
	}
	byDeployment := map[string][]traffic.Summary{}
	for _, s := range in.Soft.FromLeader.Traffic {
		byDeployment[s.Deployment] = append(byDeployment[s.Deployment], s)
	}
	for i := range deployments {
		d := &deployments[i]
		var recent traffic.Counts
		for _, s := range byDeployment[d.Name] {
			recent.Add(s.Recent)
			if s.Fault() != "" && (d.Health == HealthHealthy || d.FailingRequests) {
				d.addFailingRequests(&s)
			}
		}
		if recent.Requests > 0 {
			d.Requests = &Requests{Total: recent.Requests, Errors: recent.Errors, Unanswered: recent.Unanswered}
		}
	}
}

// addFailingRequests adds the fault of one service.
func (d *Deployment) addFailingRequests(s *traffic.Summary) {
	p := Problem{
		Summary: "requests to " + s.Service + " are failing",
		Details: []string{s.Fault()},
		Steps:   []Step{{Text: "To read the logs", Command: "jaco status logs " + d.DisplayName() + "/" + s.Service + " --since 10m"}},
	}
	if step, found := d.rollbackFrom(s.Regression); found {
		p.Steps = append(p.Steps, step)
	}
	reason := s.Service + ": " + s.Fault()
	for _, step := range p.Steps {
		reason += "\n" + step.String()
	}
	if d.Reason != "" {
		reason = d.Reason + "\n" + reason
	}
	if d.Sync == AxisSynced || d.Code == "" {
		d.Code = CodeFailingRequests
	}
	d.Health, d.FailingRequests, d.Reason, d.Problems = HealthDegraded, true, reason, append(d.Problems, p)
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
			return Step{Text: "To roll back", Command: verified.RollbackToCommand(d.DisplayName(), r.Previous, d.Rollback.CanHold)}, true
		case d.Rollback.Revision != "" && (previous == d.Rollback.Revision || r.Release.String() == d.Revision):
			return Step{Text: "To roll back", Command: verified.RollbackCommand(d.DisplayName(), d.Rollback.CanHold)}, true
		}
	}
	return Step{Text: "A rollback cannot return to " + r.Previous.Short() + "; " + verified.RevertAdvice}, true
}
