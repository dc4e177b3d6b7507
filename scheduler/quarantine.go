package scheduler

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// quarantine limits the damage of a scheduler bug that produces an invalid plan. If the state
// machine refuses a plan although the state has not changed, proposing the plan again cannot
// succeed. One plan covers all deployments, so no deployment would progress.
//
// The quarantine finds the deployments that cause the refusal, leaves them out of plans, and
// reports that in their status. While the quarantine is active, every plan is checked locally
// first, so that no refusal reaches the audit log.
type quarantine struct {
	active   bool
	errors   map[string]error // by deployment; the key "" is for volumes without a deployment
	view     *verified.View   // the view at the last search
	searches int              // number of searches since activation
	retryAt  time.Time        // time of the next search, unless the view changes first
}

// activate is called after a failed proposal. It starts the quarantine if the plan itself is
// invalid, and reports whether the plan is invalid.
func (q *quarantine) activate(in Input, plan *cluster.ApplyPlan) bool {
	if checkPlan(in, plan) == nil {
		return false
	}
	q.active = true
	return true
}

// checkPlan returns the error with which the input's state snapshot would refuse the plan, or nil.
func checkPlan(in Input, plan *cluster.ApplyPlan) error {
	if plan == nil || in.snapshot == nil {
		return nil
	}
	return in.snapshot.CheckPlan(plan)
}

// compute is Compute without the quarantined deployments.
func (q *quarantine) compute(in Input) Result {
	if q.active && (in.View != q.view || !in.Now.Before(q.retryAt)) {
		q.search(in)
	}
	if !q.active {
		return Compute(in)
	}
	result := q.report(in)
	if result.Plan == nil {
		result = computeWithout(in, q.errors)
	}
	if checkPlan(in, result.Plan) != nil {
		result = Result{} // the next search finds the cause
	}
	if result.Wake.IsZero() || q.retryAt.Before(result.Wake) {
		result.Wake = q.retryAt
	}
	return result
}

// search finds the deployments that make the plan invalid. It ends the quarantine if the complete
// plan is valid again. Otherwise it leaves out every deployment that the plan touches, and then
// adds the deployments back one at a time. If no deployment is the cause, all of them stay
// quarantined.
func (q *quarantine) search(in Input) {
	refused := map[string]error{}
	for {
		plan := computeWithout(in, refused).Plan
		err := checkPlan(in, plan)
		if err == nil && len(refused) == 0 {
			*q = quarantine{}
			return
		}
		if err == nil {
			break
		}
		before := len(refused)
		for _, name := range touchedDeployments(in, plan) {
			refused[name] = err
		}
		if len(refused) == before {
			break
		}
	}
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		delete(refused, name)
		if err := checkPlan(in, computeWithout(in, refused).Plan); err != nil {
			refused[name] = err
		}
	}
	q.errors, q.view, q.retryAt = refused, in.View, in.Now.Add(wait.Backoff{Min: time.Second, Max: time.Minute}.Delay(q.searches))
	q.searches++
}

func computeWithout(in Input, deployments map[string]error) Result {
	in.frozen = map[string]bool{}
	for name := range deployments {
		in.frozen[name] = true
	}
	return Compute(in)
}

// touchedDeployments lists the deployments whose records a plan changes.
func touchedDeployments(in Input, plan *cluster.ApplyPlan) []string {
	names := slices.Clone(plan.DropDeployments)
	for _, s := range plan.Services {
		names = append(names, s.Deployment)
	}
	for _, s := range plan.DropService {
		names = append(names, s.Deployment)
	}
	for _, r := range plan.Create {
		names = append(names, r.Deployment)
	}
	for _, v := range plan.Volumes {
		names = append(names, v.Deployment)
	}
	for _, d := range plan.Deployments {
		names = append(names, d.Name)
	}
	ids := slices.Concat(plan.Stop, plan.Lose, plan.Remove)
	for _, c := range plan.Checks {
		ids = append(ids, c.Replica)
	}
	for _, id := range ids {
		if r, found := in.snapshot.Replica(id); found {
			names = append(names, r.Deployment)
		}
	}
	return names
}

// report returns a plan that records the quarantine's error in the status of the services of one
// quarantined deployment. The plan is nil if all those statuses are up to date.
func (q *quarantine) report(in Input) Result {
	p := newPass(in)
	for _, name := range slices.Sorted(maps.Keys(q.errors)) {
		out := newBuilder(p.in)
		for _, s := range p.services.of(name) {
			if s.spec != nil {
				s.setReason(reasonf(cluster.ServicePlanRefused, "the cluster state refuses the scheduler's plan for this deployment (%v), "+
					"so its replicas are not changed or restarted; "+
					"this is a bug in JACO: revert the last change to the deployment, and report it", q.errors[name]))
				out.record(s)
			}
		}
		if result := out.result(); result.Plan != nil && checkPlan(in, result.Plan) == nil {
			return result
		}
	}
	return Result{}
}

// freezeQuarantined makes the services of quarantined deployments untouchable.
func (p *pass) freezeQuarantined() {
	for _, s := range p.services.all {
		if p.in.frozen[s.key.Deployment] {
			s.spec, s.previous, s.untouchable = nil, nil, true
		}
	}
}

// omit removes the statuses and events of the given deployments from the plan.
func (b *builder) omit(deployments map[string]bool) {
	for name := range deployments {
		delete(b.expect, expectKey{cluster.ExpectDeployment, name})
		b.plan.Deployments = slices.DeleteFunc(b.plan.Deployments, func(d cluster.DeploymentStatus) bool { return d.Name == name })
		b.plan.DropDeployments = slices.DeleteFunc(b.plan.DropDeployments, func(d string) bool { return d == name })
		b.events = slices.DeleteFunc(b.events, func(e cluster.Event) bool { return e.Deployment == name })
	}
}
