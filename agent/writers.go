package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// How long to wait before the engine is asked again who has a volume. Of a container of this
// cluster events tell when it ends; then the shorter time is enough.
const (
	writerWait   = 5 * time.Second
	handoverWait = 250 * time.Millisecond
)

// volumeLocks let one replica at a time find out that a volume is free and start on it.
type volumeLocks struct {
	mu   sync.Mutex // guards the field below
	held map[string]chan struct{}
}

// lock takes volumes, in the order of their names so that no two wait for each other.
func (l *volumeLocks) lock(ctx context.Context, names []string) (unlock func(), err error) {
	var taken []string
	unlock = func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, name := range taken {
			close(l.held[name])
			delete(l.held, name)
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		for {
			l.mu.Lock()
			if l.held == nil {
				l.held = map[string]chan struct{}{}
			}
			busy, isHeld := l.held[name]
			if !isHeld {
				l.held[name] = make(chan struct{})
				taken = append(taken, name)
			}
			l.mu.Unlock()
			if !isHeld {
				break
			}
			select {
			case <-busy:
			case <-ctx.Done():
				unlock()
				return nil, ctx.Err()
			}
		}
	}
	return unlock, nil
}

// writes lists what a container may write to outside of itself: the engine's names of
// volumes, and paths of the node.
func (c *ContainerSpec) writes() (volumes, paths []string) {
	for _, m := range c.Container.Mounts {
		switch {
		case m.ReadOnly:
		case m.Kind == desired.VolumeMount && m.Volume != "":
			volumes = append(volumes, c.Volumes[m.Volume])
		case m.Kind == desired.BindMount:
			paths = append(paths, m.Source)
		}
	}
	return volumes, paths
}

// startAlone starts a container once no other container can write to its volumes. If it has to wait,
// it removes a container that was created for this start, because other starts would wait for it.
func (x *executor) startAlone(ctx context.Context, a *action, spec *ContainerSpec, id string) error {
	volumes, paths := spec.writes()
	unlock, err := x.volumes.lock(ctx, append(volumes, paths...))
	if err != nil {
		return err
	}
	defer unlock()
	err = x.alone(ctx, a, spec, id)
	for _, name := range volumes {
		if err == nil { // a move may have changed the mark since the volume was prepared
			err = x.markInUse(ctx, a.view, name, x.recordOf(name))
		}
	}
	if wait := (*laterError)(nil); errors.As(err, &wait) && (a.container == nil || a.again) {
		_ = x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Remove(ctx, id) }) // or the next attempt does
	}
	if err != nil {
		return err
	}
	return x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Start(ctx, id) })
}

// alone returns a *laterError while another container writes, or may begin to write, to the
// volumes of a replica. The engine is asked, whatever the plan says and the agent remembers.
// id is that of the replica's own container, "" before it has one.
func (x *executor) alone(ctx context.Context, a *action, spec *ContainerSpec, id string) error {
	volumes, paths := spec.writes()
	if len(volumes)+len(paths) == 0 {
		return nil
	}
	if why := x.movedAway(volumes); why != "" {
		return &laterError{at: time.Now().Add(writerWait), err: &closedError{errors.New(why)}}
	}
	if why := x.fence.bars(volumes); why != "" {
		return &laterError{at: time.Now().Add(handoverWait), err: &closedError{errors.New(why)}}
	}
	others, err := call(ctx, x.cfg.CallTimeout, x.engine.Mounted)
	if err != nil {
		return fmt.Errorf("ask who has the volumes: %w", err)
	}
	slices.SortFunc(others, func(a, b Container) int { return cmp.Compare(a.ID, b.ID) })
	for i := range others {
		other := &others[i]
		if other.ID == id || other.Name == spec.Name {
			continue
		}
		if what := a.sharedWith(x.cluster, other, volumes, paths); what != "" {
			wait := &laterError{at: time.Now().Add(writerWait), err: &closedError{inUse(x.cluster, what, other)}}
			if other.Labels[LabelCluster] == x.cluster {
				wait.writer = other.ID
			}
			return wait
		}
	}
	return nil
}

// sharedWith is what the replica must not write to beside another container; "" when
// there is nothing. One of this cluster that has ended counts until it is removed: in the
// midst of a docker restart it is about to run again.
func (a *action) sharedWith(clusterID string, other *Container, volumes, paths []string) string {
	ours := other.Labels[LabelCluster] == clusterID && other.Labels[LabelReplica] != ""
	switch {
	case other.Status == StatusRemoving || other.Dead:
		return "" // even if the engine never gets rid of it
	case (other.Status == StatusExited || other.Status == StatusCreated) && !ours:
		return "" // whoever made it would have to start it
	}
	self := cluster.ServiceKey{Deployment: a.replica.Deployment, Service: a.replica.Service}
	its := cluster.ServiceKey{Deployment: other.Labels[LabelDeployment], Service: other.Labels[LabelService]}
	successor := self == its && other.Labels[LabelSlot] == strconv.Itoa(a.replica.Slot)
	for _, m := range other.Mounts {
		switch {
		case !m.Writable:
		case m.Volume != "" && slices.Contains(volumes, m.Volume):
			if !ours || successor || !a.view.MayShare(m.Volume, self, its) {
				return "volume " + m.Volume
			}
		// Many services use one path of the node, a socket for example: only who took
		// the place of another one waits for its end, unless they are to run together.
		case m.Volume == "" && slices.Contains(paths, m.Source):
			if ours && (successor && cluster.LimitOf(a.service).Slot < 2 || !a.view.Wants(its)) {
				return "path " + m.Source
			}
		}
	}
	return ""
}

// inUse says who has a volume, and what to do when that does not end by itself.
func inUse(clusterID, what string, other *Container) error {
	switch {
	case other.Labels[LabelReplica] == "":
		return fmt.Errorf("%s is in use by container %s, which JACO did not make: stop that (docker stop %s)", what, other.Name, other.Name)
	case other.Labels[LabelCluster] != clusterID:
		return fmt.Errorf("%s is in use by container %s of another cluster, %s: stop that (docker stop %s)", what, other.Name, other.Labels[LabelCluster], other.Name)
	}
	return fmt.Errorf("%s is in use until container %s has ended", what, other.Name)
}
