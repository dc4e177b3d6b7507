package bridge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// The delay before retrying a container's routes doubles from minRoutesBackoff to maxRoutesBackoff.
const (
	minRoutesBackoff = 50 * time.Millisecond
	maxRoutesBackoff = 30 * time.Second
)

// inspectTimeout limits one request to the engine to inspect a container.
const inspectTimeout = 10 * time.Second

// router maintains the routes inside containers that are on several networks.
//
// The router learns each container's networks from engine events, so containers with one network
// need no further requests. Whenever Bridges.Set queries the engine, the router also lists all
// containers, and checks the containers that need routes. When a network's subnets change, the
// router updates the known containers without querying the engine.
type router struct {
	logger *slog.Logger
	wakeup chan struct{} // wakes router.run

	mu          sync.Mutex // guards the fields below; never held during a request to the engine
	cluster     string
	wanted      map[string]*Network    // configured networks, by name
	guests      map[string]*guest      // running containers on several networks, by ID
	memberships map[string]*membership // networks of running and starting containers, by ID
	due         map[string]*retry      // containers that are scheduled for a check, by ID
	events      uint64                 // number of events received; shows whether a listing is stale
	lost        []string               // lines for the next Result.Repaired
}

// retry schedules the next check of a container.
type retry struct {
	at        time.Time
	pause     time.Duration
	loggedErr string // the last error that was logged
}

func newRouter(logger *slog.Logger) *router {
	return &router{
		logger: logger, wakeup: make(chan struct{}, 1),
		guests: map[string]*guest{}, memberships: map[string]*membership{}, due: map[string]*retry{},
	}
}

// setNetworks records the configured networks. If they changed, it updates the routes of all known
// containers.
func (r *router) setNetworks(config *Config) {
	wanted := make(map[string]*Network, len(config.Networks))
	for i := range config.Networks {
		n := config.Networks[i]
		n.Members = slices.Clone(n.Members)
		wanted[n.Name] = &n
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	same := r.cluster == config.Cluster && sameRouting(r.wanted, wanted)
	r.cluster, r.wanted = config.Cluster, wanted
	if same {
		return
	}
	r.syncKnownLocked()
}

// sameRouting reports whether both sets of networks result in the same routes.
func sameRouting(a, b map[string]*Network) bool {
	if len(a) != len(b) {
		return false
	}
	for name, n := range a {
		other := b[name]
		if other == nil || other.Subnet != n.Subnet || other.Gateway != n.Gateway ||
			other.Internal != n.Internal || !slices.Equal(other.Members, n.Members) {
			return false
		}
	}
	return true
}

// syncContainerLocked updates the routes of a known container, and schedules a retry if that fails.
func (r *router) syncContainerLocked(id string) {
	g := r.guests[id]
	if g == nil {
		return
	}
	lost, err := g.syncRoutes(r.wanted)
	if len(lost.routes)+len(lost.rules) > 0 {
		line := fmt.Sprintf("container %s was missing routes for %s", g.name, lost.text())
		r.lost = append(r.lost, line)
		r.logger.Warn("repaired", "what", line)
	}
	switch {
	case err == nil:
		delete(r.due, id)
	case errors.Is(err, errGone): // the container exited or restarted; a start event follows a restart
		delete(r.guests, id)
		delete(r.due, id)
	default:
		r.scheduleRetryLocked(id, g.name, err)
	}
}

// scheduleRetryLocked schedules another check of a container, with backoff. It logs the error
// unless the previous check failed with the same error.
func (r *router) scheduleRetryLocked(id, name string, err error) {
	again := r.due[id]
	if again == nil {
		again = &retry{}
		r.due[id] = again
	}
	again.pause = wait.Backoff{Min: minRoutesBackoff, Max: maxRoutesBackoff}.After(again.pause)
	again.at = time.Now().Add(again.pause)
	if text := err.Error(); text != again.loggedErr {
		again.loggedErr = text
		r.logger.Warn("cannot set the routes of a container; retrying", "container", name, "error", err)
	}
	wait.Wake(r.wakeup)
}

// run checks the routes of containers as their checks become due, until ctx is done. It calls the
// callback when it has made repairs that the next Set should report.
func (r *router) run(ctx context.Context, api *client.Client, changed func()) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wakeup:
		case <-timer.C:
		}
		now := time.Now()
		for _, id := range r.dueAt(now) {
			r.syncContainer(ctx, api, id)
		}
		if r.hasLost() {
			changed()
		}
		timer.Reset(r.untilNextDue(time.Now()))
	}
}

// dueAt returns the containers whose check is due at the given time.
func (r *router) dueAt(now time.Time) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, again := range r.due {
		if !again.at.After(now) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// untilNextDue returns the time until the next check is due, at most maxRoutesBackoff.
func (r *router) untilNextDue(now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	wait := maxRoutesBackoff
	for _, again := range r.due {
		wait = min(wait, max(0, again.at.Sub(now)))
	}
	return wait
}

func (r *router) hasLost() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.lost) > 0
}

// takeLost returns and clears the lines for Result.Repaired.
func (r *router) takeLost() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	lost := r.lost
	r.lost = nil
	return lost
}

// syncContainer updates the routes of a container. If the container is not known yet, it inspects
// the container first.
func (r *router) syncContainer(ctx context.Context, api *client.Client, id string) {
	r.mu.Lock()
	known, asked := r.guests[id] != nil, r.due[id]
	r.mu.Unlock()
	var g *guest
	var err error
	if !known {
		if g, err = r.inspect(ctx, api, id); ctx.Err() != nil {
			return
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.due[id] != asked && r.due[id] != nil:
		return // a newer event has scheduled another check
	case err != nil:
		r.scheduleRetryLocked(id, id[:min(12, len(id))], err)
		return
	case !known && (g == nil || r.memberships[id] == nil):
		delete(r.due, id) // the container has exited or needs no routes
		return
	case !known:
		r.guests[id] = g
	}
	r.syncContainerLocked(id)
}

// syncKnown updates the routes of all known containers.
func (r *router) syncKnown() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.syncKnownLocked()
}

func (r *router) syncKnownLocked() {
	for id := range r.guests {
		r.syncContainerLocked(id)
	}
}

// syncAll lists the cluster's containers, and updates the routes of each container that is on
// several networks. The listing also finds containers whose events were missed.
func (r *router) syncAll(ctx context.Context, api *client.Client) error {
	r.mu.Lock()
	began, cluster, none := r.events, r.cluster, len(r.wanted) == 0 && len(r.guests) == 0
	r.mu.Unlock()
	if none {
		return nil
	}
	listed, err := api.ContainerList(ctx, client.ContainerListOptions{
		Filters: client.Filters{}.Add("label", LabelCluster+"="+cluster),
	})
	if err != nil {
		return fmt.Errorf("list containers to check their routes: %w", err)
	}
	there := map[string]bool{}
	for i := range listed.Items {
		c := &listed.Items[i]
		if c.NetworkSettings == nil {
			continue
		}
		there[c.ID] = true
		if !r.recordListed(c.ID, c.NetworkSettings.Networks, began) {
			continue
		}
		if r.syncContainer(ctx, api, c.ID); r.missedRestart(c.ID) {
			r.syncContainer(ctx, api, c.ID)
		}
	}
	r.forgetUnlisted(there, began)
	return nil
}
