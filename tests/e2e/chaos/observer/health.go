package observer

import (
	"fmt"
	"maps"
	"time"
)

// UnservedPeriod defines "Healthy means served". It is a violation if a node's status shows a
// deployment as Healthy for this whole period, while an ingress node that the same status shows as
// alive fails all requests for the deployment. The period is longer than two rounds of mesh probes,
// which run every 30 s.
const UnservedPeriod = 75 * time.Second

// minSamples is the least number of statuses and of failed requests in a violation. It keeps a stall
// of the whole machine from counting as one.
const minSamples = 5

// healthReport identifies one node's report that a route is healthy and that its ingress is alive.
type healthReport struct {
	node string
	route
}

// unserved tracks the time for which a healthReport has been made without any served request.
type unserved struct {
	since          time.Time
	served, failed int // the route's counters at that time
	statuses       int
	failing        bool // the latest request has failed
	reported       bool
}

// healthCheck finds violations of "Healthy means served".
type healthCheck map[healthReport]*unserved

// update processes a node's new status, which is nil if the node did not respond. It returns the new
// violations.
func (h healthCheck) update(node string, st *Status, routes map[route]*traffic, now time.Time) (violations []string) {
	healthy := healthyRoutes(st)
	maps.DeleteFunc(h, func(key healthReport, _ *unserved) bool { return key.node == node && !healthy[key.route] })
	for r := range healthy {
		t, key := routes[r], healthReport{node, r}
		if t == nil {
			continue
		}
		u := h[key]
		if u == nil || u.served != t.served {
			u = &unserved{since: now, served: t.served, failed: t.failed}
			h[key] = u
		}
		u.statuses++
		u.failing = len(t.streak) == 0
		failed := t.failed - u.failed
		isOverdue := now.Sub(u.since) >= UnservedPeriod && min(u.statuses, failed) >= minSamples
		if isOverdue && !u.reported {
			u.reported = true
			violations = append(violations, fmt.Sprintf(
				"Healthy but not served: for %s, the status on %s showed %s as Healthy and %s as alive, but all %d requests through %s failed; last error: %v; status: %s",
				now.Sub(u.since).Round(time.Second), node, r.deployment, r.ingress, failed, r.ingress, t.lastError, st))
		}
	}
	return violations
}

// healthyRoutes returns the routes of the Healthy deployments on the nodes that are alive.
func healthyRoutes(st *Status) map[route]bool {
	routes := map[route]bool{}
	if st == nil {
		return routes
	}
	for _, d := range st.Deployments {
		for _, n := range st.Nodes {
			if d.Health == "Healthy" && n.Alive() {
				routes[route{n.Name, d.Name}] = true
			}
		}
	}
	return routes
}

// Suspects reports whether a deployment is Healthy but not served, and no violation is due
// yet. Ending a fault or updating the deployment at this time could hide a violation.
func (o *Observer) Suspects(deployment string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, u := range o.health {
		if key.deployment == deployment && u.failing && !u.reported {
			return true
		}
	}
	return false
}
