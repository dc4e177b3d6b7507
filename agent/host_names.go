package agent

import (
	"context"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strconv"
	"sync"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// HostName is the host name of a slot's containers on this node.
type HostName struct {
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Slot       int    `json:"slot"`
	Name       string `json:"name"`
}

// HostNames persists the host names of slots across restarts.
type HostNames interface {
	Load() ([]HostName, error)
	Save([]HostName) error
}

// hostNameKeeper passes the host name of a slot's container on to the slot's next container. Compose restarts the
// same container, and programs such as RabbitMQ find their data by its host name. The names come from this node's
// containers, so the leader cannot choose them (G1).
type hostNameKeeper struct {
	store   HostNames
	log     *slog.Logger
	unsaved chan struct{}
	pruned  *verified.View // the last view whose removed services were dropped

	mu    sync.Mutex // guards the field below
	names map[slotKey]string
}

func newHostNameKeeper(store HostNames, log *slog.Logger) *hostNameKeeper {
	k := &hostNameKeeper{store: store, log: log, unsaved: make(chan struct{}, 1), names: map[slotKey]string{}}
	list, err := store.Load()
	if err != nil {
		log.Error("cannot load the host names of replicas; a replica without a container may get a new host name", "error", err)
	}
	for _, h := range list {
		k.names[slotKey{h.Deployment, h.Service, h.Slot}] = h.Name
	}
	return k
}

// observe records the host names of the containers in a pass, and forgets the services that cannot run again.
func (k *hostNameKeeper) observe(in *input) {
	if in.view == nil {
		return
	}
	found := map[slotKey][]string{}
	for _, c := range in.containers {
		slot := containerSlot(&c)
		if s, _ := in.view.Spec(slot.deployment, slot.service, c.Labels[engine.LabelSpec]); s != nil && inheritsHostName(s) && c.Hostname != "" {
			found[slot] = append(found[slot], c.Hostname)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for slot, names := range found {
		if !slices.Contains(names, k.names[slot]) { // during a start-first update, the old name stays
			k.names[slot] = slices.Min(names)
			wait.Wake(k.unsaved)
		}
	}
	if in.view != k.pruned && len(in.view.Deployments) > 0 {
		k.pruned = in.view
		maps.DeleteFunc(k.names, func(slot slotKey, _ string) bool { return len(in.view.Limits(slot.deployment, slot.service)) == 0 })
	}
}

// choose returns the host name for the container that a start creates, or "" to leave the choice to the compose
// file or the engine.
func (k *hostNameKeeper) choose(in *input, a *action) string {
	slot := replicaSlot(&a.replica)
	overlaps := slices.ContainsFunc(in.assigned, func(o cluster.Replica) bool {
		return o.ID != a.replica.ID && replicaSlot(&o) == slot && shouldRun(&o)
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case !inheritsHostName(a.service) || a.command != nil:
		return ""
	case a.resumes && a.container != nil:
		return a.container.Hostname
	case overlaps: // programs use the host name to tell their instances apart
		return ""
	case k.names[slot] == "" && a.service.Container.WritesData():
		// Every node derives the same name, so the name follows the data through a move or a failover.
		return cluster.ReplicaID(in.cluster, a.accepted.Desired.Name, a.service.Name, slot.number, 0)
	}
	return k.names[slot]
}

// persist saves the names after each change, until ctx ends.
func (k *hostNameKeeper) persist(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.unsaved:
		}
		k.mu.Lock()
		list := make([]HostName, 0, len(k.names))
		for slot, name := range k.names {
			list = append(list, HostName{slot.deployment, slot.service, slot.number, name})
		}
		k.mu.Unlock()
		if err := k.store.Save(list); err != nil {
			k.log.Warn("cannot save the host names of replicas", "error", err)
		}
	}
}

// inheritsHostName reports whether JACO chooses the host name of a service's containers. A program with access to
// Docker needs the default, the container's ID, to look up its own container.
func inheritsHostName(s *desired.Service) bool {
	c := &s.Container
	sharesName := c.Isolation.HostUTS || c.Isolation.Network == desired.HostNetwork || c.Isolation.Network.Service() != ""
	usesDocker := c.Environment["DOCKER_HOST"] != "" ||
		slices.ContainsFunc(c.Mounts, func(m desired.Mount) bool { return path.Base(m.Source) == "docker.sock" })
	return c.Hostname == "" && !s.Job && !sharesName && !usesDocker
}

func replicaSlot(r *cluster.Replica) slotKey { return slotKey{r.Deployment, r.Service, r.Slot} }

func containerSlot(c *engine.Container) slotKey {
	slot, _ := strconv.Atoi(c.Labels[engine.LabelSlot]) // every replica's container has this label
	return slotKey{c.Labels[engine.LabelDeployment], c.Labels[engine.LabelService], slot}
}
