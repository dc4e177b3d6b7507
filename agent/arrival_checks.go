package agent

import (
	"context"
	"maps"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// arrival identifies a service that has a replica moving to this node.
type arrival struct {
	cluster.ServiceKey
	specHash string
}

// arrivalChecks tracks whether this node has the host paths, devices and networks of incoming replicas. As with
// a prefetch, the leader keeps the old replica running until the check has passed.
type arrivalChecks map[arrival]*prefetch

// arrivals returns the services that are moving here and have requirements, and the view that defines them.
func (in *input) arrivals() (map[arrival]verified.MovingService, *verified.View) {
	if len(in.arriving) == 0 {
		return nil, nil
	}
	all, view := map[arrival]verified.MovingService{}, in.viewToPrefetch()
	for _, service := range in.arriving {
		a := view.Deployments[service.Deployment]
		if a == nil || a.Desired == nil {
			continue
		}
		m := verified.MovingService{Accepted: a, Spec: a.Desired.Service(service.Name)}
		if m.Spec != nil && m.Spec.SpecHash == service.Rollout.SpecHash && len(view.Requirements(m)) > 0 {
			all[arrival{m.Key(), m.Spec.SpecHash}] = m
		}
	}
	return all, view
}

// update starts and cancels checks, and returns the checks that are needed now.
func (checks arrivalChecks) update(ctx context.Context, x *executor, in *input) arrivalChecks {
	wanted, view := in.arrivals()
	next := arrivalChecks{}
	maps.Copy(next, checks)
	for key, check := range checks {
		if _, still := wanted[key]; !still {
			check.cancel()
			delete(next, key)
		}
	}
	for key, m := range wanted {
		if next[key] != nil {
			continue
		}
		checking, cancel := context.WithCancel(ctx)
		check := &prefetch{cancel: cancel}
		next[key] = check
		x.wg.Go(func() {
			for {
				err := checkServices(checking, x.engine, x.host, view, []verified.MovingService{m}, x.cfg.Node)
				if checking.Err() != nil {
					return
				}
				x.put(prefetchResult{check, err})
				if err == nil || !wait.Sleep(checking, mountRetryDelay) {
					return
				}
			}
		})
	}
	return next
}

// unmet returns the value of liveness.PrefetchStatus.Unmet.
func (checks arrivalChecks) unmet() map[string]string {
	var problems map[string]string
	for key, check := range checks {
		if check.present {
			continue
		}
		if problems == nil {
			problems = map[string]string{}
		}
		problems[key.Deployment+"/"+key.Service] = check.lastError
	}
	return problems
}
