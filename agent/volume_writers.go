package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// writerRetryDelay is the delay before checking again whether another container still uses a
// volume. If that container belongs to this cluster, an engine event shows when it ends, and the
// shorter handoverRetryDelay then applies.
const (
	writerRetryDelay   = 5 * time.Second
	handoverRetryDelay = 250 * time.Millisecond
)

// writableMounts returns the engine volume names and host paths that the container mounts
// read-write.
func writableMounts(c *engine.ContainerSpec) (volumes, paths []string) {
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

// startAsSoleWriter starts a container if no other container can write to its volumes. Otherwise it
// returns a *retry.AfterError. In that case it also removes the container if this start created it,
// because the container would block other starts.
func (x *executor) startAsSoleWriter(ctx context.Context, a *action, spec *engine.ContainerSpec, id string) error {
	volumes, paths := writableMounts(spec)
	unlock, err := x.data.Lock(ctx, append(volumes, paths...))
	if err != nil {
		return err
	}
	defer unlock()
	// The container exists before this check, so the way back from a cutover either finds it or prevents its start.
	if err = x.cutover.check(ctx, x.engine, x.cfg.CallTimeout, a.accepted.Desired); err == nil {
		err = x.checkSoleWriter(ctx, a, spec, id)
	}
	for _, name := range volumes {
		if err == nil { // a move may have changed the mark since the volume was prepared
			err = x.data.MarkInUse(ctx, a.view, name)
		}
	}
	if _, isDelayed := errors.AsType[*retry.AfterError](err); isDelayed && (a.container == nil || a.retry) {
		_ = x.do(ctx, 0, func(ctx context.Context) error { return x.engine.Remove(ctx, id) }) // if this fails, the next attempt removes the container
	}
	if err == nil && a.command != nil {
		err = x.commands.record(a.command, a.replica.ID, id, time.Now())
	}
	if err != nil {
		return err
	}
	return x.do(ctx, a.engineGrace(), func(ctx context.Context) error { return x.engine.Start(ctx, id) })
}

// checkSoleWriter checks that a replica may write to its volumes now. It returns a *retry.AfterError
// if a volume has moved, may have failed over, or has another writer. It always queries the engine,
// and does not rely on the plan or the loop's memory. The parameter id is the replica's own
// container, or "" if that container does not exist yet.
func (x *executor) checkSoleWriter(ctx context.Context, a *action, spec *engine.ContainerSpec, id string) error {
	volumes, paths := writableMounts(spec)
	if len(volumes)+len(paths) == 0 {
		return nil
	}
	if why := x.data.MovedAway(volumes); why != "" {
		return retry.Blocked(writerRetryDelay, errors.New(why))
	}
	if why := x.data.Fenced(volumes); why != "" {
		return retry.Blocked(handoverRetryDelay, errors.New(why))
	}
	others, err := engine.Call(ctx, x.cfg.CallTimeout, func(ctx context.Context) ([]engine.Container, error) {
		if len(paths) > 0 || bindsHostPath(a) {
			return x.engine.ListAll(ctx)
		}
		return x.engine.ListUsers(ctx, volumes)
	})
	if err != nil {
		return fmt.Errorf("list the containers that use the volumes: %w", err)
	}
	slices.SortFunc(others, func(a, b engine.Container) int { return cmp.Compare(a.ID, b.ID) })
	for i := range others {
		other := &others[i]
		if other.ID == id || other.Name == spec.Name {
			continue
		}
		if what := cmp.Or(a.sharedWith(x.cluster, other, volumes, paths), x.conflictingPath(a, other)); what != "" {
			wait := retry.Blocked(writerRetryDelay, protection.InUseError(x.cluster, a.replica.Deployment, what, other))
			if other.Labels[engine.LabelCluster] == x.cluster {
				wait.Writer = other.ID
			}
			return wait
		}
	}
	return nil
}

// bindsHostPath reports whether a replica writes to a host path, directly or through a volume.
func bindsHostPath(a *action) bool {
	return slices.ContainsFunc(verified.DataMounts(a.accepted.Desired, a.service), func(m verified.DataMount) bool { return m.HostPath != "" })
}

// conflictingPath returns a description of the host path at which a replica has a verified.WriteConflict with a container,
// or "". The gate compares only the newest revisions, but the container may be from a revision that was rolled back.
func (x *executor) conflictingPath(a *action, other *engine.Container) string {
	if other.Labels[engine.LabelCluster] != x.cluster || other.Status.Ended() {
		return ""
	}
	newest := a.view.Deployments[a.replica.Deployment]
	if newest == nil || newest.MayBeSecondWriter() {
		return ""
	}
	spec, revision := replicaSpec(a.view, other)
	if spec == nil {
		return ""
	}
	own, its := verified.Spec{Deployment: a.accepted.Desired, Service: a.service}, verified.Spec{Deployment: revision.Desired, Service: spec}
	for _, c := range verified.WriteConflicts(a.view.Environments, own, its) {
		if status, _ := x.state.Read().DeploymentStatus(newest.Name); !newest.AlreadyWrites(status, &c.Own) {
			return "path " + c.Own.HostPath
		}
	}
	return ""
}

// replicaSpec returns the spec of a replica's container and its revision, or nil if the view does not have them.
func replicaSpec(view *verified.View, c *engine.Container) (*desired.Service, *verified.Accepted) {
	return view.Spec(c.Labels[engine.LabelDeployment], cluster.DeclaredService(c.Labels[engine.LabelService]), c.Labels[engine.LabelSpec])
}

// sharedWith checks whether another container conflicts with the replica over a writable volume or
// host path. It returns a description of that volume or path, or "" if there is no conflict. An
// exited replica of this cluster conflicts until it is removed, because it may be in the middle of
// a docker restart.
func (a *action) sharedWith(clusterID string, other *engine.Container, volumes, paths []string) string {
	ours := other.Labels[engine.LabelCluster] == clusterID && other.Labels[engine.LabelReplica] != ""
	switch {
	case other.Status == engine.StatusRemoving || other.Dead:
		return "" // the container cannot run again, even if it is never removed
	case (other.Status == engine.StatusExited || other.Status == engine.StatusCreated) && !ours:
		return "" // a stopped foreign container runs again only if its owner starts it
	}
	// A one-off command counts as a further replica of its service.
	self := cluster.ServiceKey{Deployment: a.replica.Deployment, Service: cluster.DeclaredService(a.replica.Service)}
	its := cluster.ServiceKey{Deployment: other.Labels[engine.LabelDeployment], Service: cluster.DeclaredService(other.Labels[engine.LabelService])}
	oneOff := a.command != nil || cluster.IsExecService(other.Labels[engine.LabelService])
	successor := self == its && !oneOff && other.Labels[engine.LabelSlot] == strconv.Itoa(a.replica.Slot)
	declared := a.service
	if a.command != nil {
		declared = a.accepted.Desired.Service(self.Service)
	}
	for _, m := range other.Mounts {
		switch {
		case ours && slices.Contains(volumes, m.Volume) && a.tookOver(m.Volume, its.Deployment):
			return "volume " + m.Volume // also for a reader, whose signers must not see the new holder's writes
		case !m.Writable:
		case m.Volume != "" && slices.Contains(volumes, m.Volume):
			if !ours || successor || !a.view.MayShare(m.Volume, self, its) {
				return "volume " + m.Volume
			}
		// Many services share a host path, such as a socket, so only three kinds of container
		// conflict over a path. The first is the replica's predecessor in the same slot, or a
		// command of the same service, unless the service allows its replicas to overlap. The second
		// is a container of a removed service. The third is the same service under Compose or Swarm.
		case m.Volume == "" && slices.Contains(paths, m.Source):
			project, service := other.ComposeService()
			if !ours && service == self.Service && project == cmp.Or(a.accepted.Desired.Project, self.Deployment) && a.view.Cluster.MayHoldData(m.Source) ||
				ours && ((successor || oneOff && self == its) && verified.LimitOf(declared).Slot < 2 || !a.view.Wants(its)) {
				return "path " + m.Source
			}
		}
	}
	return ""
}

// tookOver reports whether a volume of the replica's deployment is mounted by another deployment that no longer has
// a right to it. A deployment that declares the volume as external only shares it.
func (a *action) tookOver(volume, other string) bool {
	external := slices.ContainsFunc(a.accepted.Desired.Volumes, func(v desired.Volume) bool { return v.Engine == volume && v.External })
	return other != a.replica.Deployment && !external && !a.view.MayMount(other, volume)
}
