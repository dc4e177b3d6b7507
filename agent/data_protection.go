package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// newDataKeeper returns the keeper of an agent's data. Only the agent's Run may run it.
func newDataKeeper(a *Agent) *protection.Keeper {
	return protection.New(protection.Deps{
		Storage: a.DataDeps, Engine: a.Engine, State: dataState{a.State}, Views: a.Views, Reporter: a.Reporter,
		Containers: dataContainers{a}, VerifyTag: a.VerifyTag, Ready: a.Ready, Log: a.Log,
		RecentOOMKill: a.RecentOOMKill,
		SaveOutput:    func(r *backup.Run, failure error) { saveBackupOutput(a.SavedLogs, a.Log, r, failure) },
	}, protection.Config{
		Node: a.cfg.Node, Cluster: a.cfg.Cluster, CallTimeout: a.cfg.CallTimeout, BackoffMin: a.cfg.BackoffMin, BackoffMax: a.cfg.BackoffMax,
	})
}

// ServeVolume serves one pass of a volume copy to another node; see protection.Keeper.ServeVolume.
func (a *Agent) ServeVolume(ctx context.Context, node, engineName string, generation uint64, last bool, give func(directory string) error) error {
	return a.data.ServeVolume(ctx, node, engineName, generation, last, give)
}

// dataState adapts State to protection.State.
type dataState struct{ State }

func (s dataState) Read() protection.Snapshot { return s.State.Read() }

// dataContainers implements protection.Containers.
type dataContainers struct{ agent *Agent }

func (c dataContainers) VolumesMade(at time.Time, volumes []engine.Volume) {
	c.agent.in.put(volumesMade{at: at, volumes: volumes})
}

func (c dataContainers) Frozen(replica string, frozen bool) {
	c.agent.in.put(frozenChanged{replica, frozen})
}

func (c dataContainers) Fenced(replica string) { c.agent.in.put(replicaFenced{replica}) }

func (c dataContainers) CheckDestination(ctx context.Context, view *verified.View, v *cluster.Volume) error {
	limited, cancel := context.WithTimeout(ctx, c.agent.cfg.CallTimeout)
	defer cancel()
	if err := checkDestination(limited, c.agent.Engine, c.agent.HostPaths, view, v); err != nil {
		return err
	}
	return checkMovedImages(ctx, c.agent.exec.images, c.agent.State.Read(), view, v)
}

func (c dataContainers) PrepareTemporary(ctx context.Context, t *protection.TemporaryContainer) (spec engine.ContainerSpec, removeFiles func(), err error) {
	x := c.agent.exec
	removeFiles = func() {}
	a := action{replica: cluster.Replica{ID: t.Name, Deployment: t.Deployment, Service: t.Service.Name}, service: t.Service, accepted: t.Accepted}
	key := x.images.Key(t.Deployment, t.Accepted.RevisionOf(t.Service.Name), t.Service)
	img, err := x.images.Get(ctx, ctx, key)
	if err != nil {
		return spec, removeFiles, err
	}
	spec = temporarySpec(x.cfg, t, &a, img)
	spec.Container.Image = x.images.ContainerImage(ctx, key, img)
	if err := x.checkSources(ctx, spec, desired.BindMount); err != nil {
		return spec, removeFiles, err
	}
	removeFiles = func() {
		if err := errors.Join(x.secrets.drop(t.Name), x.files.drop(t.Name)); err != nil {
			x.log.Error("cannot remove the files of a temporary container", "container", t.Name, "error", err)
		}
	}
	err = x.completeSpec(ctx, &a, &spec)
	return spec, removeFiles, err
}

// temporarySpec returns the spec of a temporary container for the service. The container has no network,
// ports or hooks. The restored volume is its only persistent writable mount.
func temporarySpec(cfg Config, r *protection.TemporaryContainer, a *action, img engine.Image) engine.ContainerSpec {
	spec := containerSpec(cfg.Cluster, a.replica, a.service, a.accepted)
	spec.Name, spec.Labels = r.Name, engine.MaskImageLabels(map[string]string{engine.LabelScratch: cfg.Node})
	spec.Relabel = nil // a private label on a host path would lock out the running replica
	c := &spec.Container
	c.Ports, c.Networks, c.PostStart, c.PreStop, c.DNS = nil, nil, nil, nil, nil
	c.Isolation.Network, c.Isolation.HostPID, c.Isolation.HostIPC, c.Isolation.HostUTS = desired.NoNetwork, false, false, false
	if r.Yields {
		c.Resources = previewResources(c.Resources)
	}
	c.Sysctls = maps.Clone(c.Sysctls)
	maps.DeleteFunc(c.Sysctls, func(name, _ string) bool { return strings.HasPrefix(name, "net.") })
	c.Mounts = slices.Clone(c.Mounts)
	for i := range c.Mounts {
		switch m := &c.Mounts[i]; {
		case r.Volume.IsMountedBy(*m):
			if m.Kind == desired.BindMount {
				*m = desired.Mount{Kind: desired.VolumeMount, Volume: r.Volume.Name, Target: m.Target, ReadOnly: m.ReadOnly}
			}
			spec.Volumes[m.Volume] = r.Into
		case m.Kind == desired.VolumeMount:
			c.Mounts[i] = desired.Mount{Kind: desired.TmpfsMount, Target: m.Target}
		case m.Kind == desired.BindMount:
			m.ReadOnly = true
		}
	}
	for _, target := range unnamedTargets(a.service, img) {
		if !slices.ContainsFunc(c.Mounts, func(m desired.Mount) bool { return m.Target == target }) {
			c.Mounts = append(c.Mounts, desired.Mount{Kind: desired.TmpfsMount, Target: target})
		}
	}
	return spec
}

// discard removes the volume of an abandoned restore, and sends the remaining volumes to the loop.
func (x *executor) discard(ctx context.Context, name string) error {
	return x.data.DiscardAbandoned(ctx, name, func(at time.Time, volumes []engine.Volume) {
		x.put(volumesListed{at: at, volumes: volumes})
	})
}
