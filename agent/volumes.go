package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/desired"
)

// unnamedVolumes returns the replica's volumes that have no name in the compose file. If the
// replica's slot already has a volume at a mount path, that volume is reused, even if it is an
// anonymous volume created by the engine.
func (a *action) unnamedVolumes(clusterID string, img engine.Image) []protection.Volume {
	var out []protection.Volume
	for _, target := range unnamedTargets(a.service, img) {
		v := protection.UnnamedVolume(clusterID, a.replica, target)
		if id := a.accepted.Desired.PreviewID(); id != "" && a.command == nil {
			v.Name = protection.UnnamedPreviewName(a.replica, id, target)
		} else if name := a.unnamed[target]; name != "" {
			v.Name = name
		}
		out = append(out, v)
	}
	return out
}

// mountUnnamed adds mounts for unnamed volumes to the spec.
func mountUnnamed(c *engine.ContainerSpec, volumes []protection.Volume) {
	c.Container.Mounts = slices.Clone(c.Container.Mounts)
	for _, v := range volumes {
		c.Volumes[v.Name] = v.Name
		at := slices.IndexFunc(c.Container.Mounts, func(m desired.Mount) bool { return m.Target == v.Target })
		if at < 0 {
			c.Container.Mounts = append(c.Container.Mounts, desired.Mount{Kind: desired.VolumeMount, Target: v.Target})
			at = len(c.Container.Mounts) - 1
		}
		c.Container.Mounts[at].Volume = v.Name
	}
}

// slotVolumes returns the names of the unnamed volumes on this node, by replica slot and mount
// path. It uses the cluster's volume records. For a volume without a record, it uses the mounts
// seen on the slot's containers.
func (in *input) slotVolumes() map[slotKey]map[string]string {
	found := make(map[slotKey]map[string]string, len(in.unnamed))
	for slot, volumes := range in.unnamed {
		found[slot] = maps.Clone(volumes)
	}
	type place struct {
		slotKey
		target string
	}
	newest := map[place]time.Time{}
	for i := range in.records {
		v := &in.records[i]
		if !v.Unnamed() || !v.GivenUp.IsZero() || !in.belongsToSlot(v) {
			continue
		}
		at := place{slotKey{v.Deployment, v.Service, v.Slot}, v.Target}
		if used, known := newest[at]; known && !v.UsedAt.After(used) {
			continue
		}
		if found[at.slotKey] == nil {
			found[at.slotKey] = map[string]string{}
		}
		newest[at], found[at.slotKey][v.Target] = v.UsedAt, v.DockerName
	}
	return found
}

// belongsToSlot checks the record of an unnamed volume, and reports whether the volume may belong
// to the replica slot that the record names. Without this check, a leader could mount any volume of
// this node into a container by recording the volume for that container's slot.
func (in *input) belongsToSlot(v *cluster.Volume) bool {
	slot := cluster.Replica{Deployment: v.Deployment, Service: v.Service, Slot: v.Slot}
	if in.view.IsPreview(v.Deployment) {
		return v.DockerName == protection.UnnamedPreviewName(slot, in.view.Deployments[v.Deployment].Desired.PreviewID(), v.Target)
	}
	if !isAnonymousVolume(v.DockerName) {
		return v.DockerName == protection.UnnamedName(slot, v.Target)
	}
	// Earlier releases let the engine choose the name, so only a container shows the volume's
	// owner.
	for slot, volumes := range in.unnamed {
		for _, name := range volumes {
			if name == v.DockerName && (slot.deployment != v.Deployment || slot.service != v.Service) {
				return false
			}
		}
	}
	return true
}

// retryLater wraps an error so that the start waits and retries instead of failing.
func (x *executor) retryLater(reason error) error {
	return retry.Blocked(x.cfg.BackoffMin, reason)
}

// prepareVolumes creates or restores the volumes that a start needs.
func (x *executor) prepareVolumes(ctx context.Context, a *action, volumes []protection.Volume) error {
	for _, v := range volumes {
		if holder := a.view.Withheld[v.Name]; holder != "" && holder != a.replica.Deployment && v.Target != "" {
			return &retry.FinalError{Err: errors.New("the unnamed volume " + claimcheck.ReclaimProblem(v.Name, holder, "mount a named volume at "+v.Target))}
		}
		if holder := a.view.LostTo(a.replica.Deployment, v.Name); holder != "" && v.Target == "" && !v.External {
			return &retry.FinalError{Err: fmt.Errorf("deployment %s has taken over volume %s: push a revision that works without it", holder, v.Name)}
		}
	}
	if a.command != nil {
		return x.findCommandVolumes(ctx, a, volumes)
	}
	start := &protection.Start{
		Replica: a.replica, Service: a.service, Accepted: a.accepted, View: a.view, Records: a.records,
		ReportRestoring: func(reason string) {
			x.put(startProgress{key: a.key, progress: progress{phase: cluster.Preparing, code: cluster.ReplicaRestoring, reason: reason}})
		},
	}
	if err := x.data.CheckStart(ctx, start, volumes); err != nil {
		return x.retryLater(err)
	}
	if err := x.checkHostPaths(ctx, a); err != nil {
		return err
	}
	return x.data.PrepareVolumes(ctx, start, volumes)
}
