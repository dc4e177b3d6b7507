package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// replicaVolume is an engine volume that a replica mounts.
type replicaVolume struct {
	engine.Volume
	// target is the mount path of an unnamed volume.
	target string
	// declared is the volume's definition in the compose file, or nil for an unnamed volume.
	declared *desired.Volume
}

// engineVolumes returns the embedded engine.Volume of each volume.
func engineVolumes(volumes []replicaVolume) []engine.Volume {
	out := make([]engine.Volume, len(volumes))
	for i := range volumes {
		out[i] = volumes[i].Volume
	}
	return out
}

// volumesOf returns the named volumes that a replica of s mounts.
func volumesOf(clusterID string, r cluster.Replica, a *verified.Accepted, s *desired.Service) []replicaVolume {
	d := a.Desired
	var out []replicaVolume
	for _, u := range verified.VolumesOf(d, s) {
		v := replicaVolume{Volume: engine.Volume{Name: u.DockerName, External: u.External, Privileges: a.Privileges, Labels: map[string]string{}}}
		if declared := d.Volume(u.Name); declared != nil {
			v.Driver, v.Options, v.declared = declared.Driver, declared.Options, declared
			maps.Copy(v.Labels, declared.Labels)
		}
		maps.Copy(v.Labels, volumeLabels(clusterID, r))
		v.Labels[engine.LabelVolume] = u.Name
		out = append(out, v)
	}
	return out
}

func volumeLabels(clusterID string, r cluster.Replica) map[string]string {
	return map[string]string{
		engine.LabelCluster: clusterID, engine.LabelDeployment: r.Deployment, engine.LabelService: r.Service, engine.LabelSlot: strconv.Itoa(r.Slot),
	}
}

// unnamedVolumes returns the replica's volumes that have no name in the compose file. If the
// replica's slot already has a volume at a mount path, that volume is reused, even if it is an
// anonymous volume created by the engine.
func (a *action) unnamedVolumes(clusterID string, img engine.Image) []replicaVolume {
	var out []replicaVolume
	for _, target := range unnamedTargets(a.service, img) {
		v := replicaVolume{Volume: engine.Volume{Name: unnamedName(a.replica, target), Labels: volumeLabels(clusterID, a.replica)}, target: target}
		v.Labels[engine.LabelTarget] = target
		if name := a.unnamed[target]; name != "" {
			v.Name = name
		}
		out = append(out, v)
	}
	return out
}

// unnamedName returns the engine name for a new unnamed volume. Never change the format, because
// existing volumes are found by this name.
func unnamedName(r cluster.Replica, target string) string {
	sum := sha256.Sum256([]byte(target))
	return fmt.Sprintf("jaco_%s_%s.%d_%s", r.Deployment, r.Service, r.Slot, hex.EncodeToString(sum[:4]))
}

// mountUnnamed adds mounts for unnamed volumes to the spec.
func mountUnnamed(c *engine.ContainerSpec, volumes []replicaVolume) {
	c.Container.Mounts = slices.Clone(c.Container.Mounts)
	for _, v := range volumes {
		c.Volumes[v.Name] = v.Name
		at := slices.IndexFunc(c.Container.Mounts, func(m desired.Mount) bool { return m.Target == v.target })
		if at < 0 {
			c.Container.Mounts = append(c.Container.Mounts, desired.Mount{Kind: desired.VolumeMount, Target: v.target})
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
	if !isAnonymousVolume(v.DockerName) {
		return v.DockerName == unnamedName(cluster.Replica{Deployment: v.Deployment, Service: v.Service, Slot: v.Slot}, v.Target)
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

// prepareVolumes creates or restores the volumes that a start needs. A new volume is recorded in
// the raft log before any replica can write to it, so that the cluster knows about all data.
func (x *executor) prepareVolumes(ctx context.Context, a *action, volumes []replicaVolume) error {
	for _, v := range volumes {
		if holder := a.view.Withheld[v.Name]; holder != "" && holder != a.replica.Deployment && v.target != "" {
			return &retry.FinalError{Err: errors.New("the unnamed volume " + claimcheck.ReclaimProblem(v.Name, holder, "mount a named volume at "+v.target))}
		}
		if holder := a.view.LostTo(a.replica.Deployment, v.Name); holder != "" && v.target == "" && !v.External {
			return &retry.FinalError{Err: fmt.Errorf("deployment %s has taken over volume %s: push a revision that works without it", holder, v.Name)}
		}
	}
	if a.command != nil {
		return x.findCommandVolumes(ctx, a, volumes)
	}
	if err := checkDataGate(x.state.Read(), a, volumes, time.Now()); err != nil {
		return x.retryLater(err)
	}
	if err := x.lister.checkPathBackups(ctx, x.paths, a); err != nil {
		return x.retryLater(err)
	}
	if err := x.checkHostPaths(ctx, a); err != nil {
		return err
	}
	unlock, err := x.lockToFill(ctx, a, volumes)
	if err != nil {
		return err
	}
	defer unlock()
	if err := x.checkBackups(ctx, a, volumes); err != nil {
		return err
	}
	report := &cluster.ReportVolumes{Node: x.cfg.Node}
	var restored []string
	for i := range volumes {
		v, record := &volumes[i], a.records[volumes[i].Name]
		var saved *backup.Info
		copied, err := pathCopy{x, a, v, record}.run(ctx)
		if err == nil && !copied {
			saved, err = x.prepareVolume(ctx, a, v, record)
		}
		if err != nil {
			for _, name := range restored {
				x.discardRestore(ctx, name)
			}
			return err
		}
		if saved != nil || copied {
			restored = append(restored, v.Name)
			x.checker.markSaved(ctx, v.Name, true)
		}
		if record == nil || record.State != cluster.VolumePresent {
			report.Volumes = append(report.Volumes, a.reportOf(v, record, saved))
		}
	}
	// Notify the loop of the volumes before the cluster records them. Otherwise the loop would
	// report them as missing.
	x.put(volumesMade{at: time.Now(), volumes: engineVolumes(volumes)})
	if len(report.Volumes) == 0 || a.format < cluster.FormatRelease2 {
		return nil
	}
	if err := x.reportVolumes(ctx, report); err != nil {
		return fmt.Errorf("report volume %s to the cluster: %w", report.Volumes[0].DockerName, err)
	}
	return x.confirmRestores(ctx, a, restored)
}

// checkBackups returns an error if one of the volumes must not be created or used because of its backups.
// It checks all volumes before any is restored, so that a volume that waits does not waste a restore.
func (x *executor) checkBackups(ctx context.Context, a *action, volumes []replicaVolume) error {
	for _, v := range volumes {
		if v.declared == nil {
			continue
		}
		check := x.checker.checkBeforeStart
		// A replica that waits for a missing volume would create it after a Give-Up.
		if record := a.records[v.Name]; (unused(record) || !record.GivenUp.IsZero()) && (v.declared.Backup != nil || v.declared.Restores()) {
			switch err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.FindVolume(ctx, v.Name) }); {
			case errors.Is(err, engine.ErrNotFound):
				if why := x.lister.objection(ctx, a.replica.Deployment, v.declared); why != "" {
					return x.retryLater(errors.New(why))
				}
				check = x.checker.checkFailover
			case err != nil:
				return fmt.Errorf("volume %s: %w", v.Name, err)
			}
		}
		if err := check(ctx, v.Name); err != nil {
			return x.retryLater(err)
		}
	}
	return nil
}

// prepareVolume makes sure that one volume exists. If it restores the volume, it returns the backup
// that it used. A volume that held data and has disappeared is created again only after a signed
// commit has given up that data.
func (x *executor) prepareVolume(ctx context.Context, a *action, v *replicaVolume, record *cluster.Volume) (*backup.Info, error) {
	switch {
	case record != nil && (record.IsCopy() || record.FailingOver()):
		return nil, x.retryLater(fmt.Errorf("volume %s on this node is not the live copy for %s/%s", v.Name, a.replica.Deployment, a.replica.Service))
	case needsRestore(v.declared, record):
		if saved, err := x.restoreVolume(ctx, a, v, record); err != nil || saved != nil {
			return saved, err
		}
	case unused(record):
		if err := x.dropPartialRestore(ctx, v.Name); err != nil {
			return nil, err
		}
	}
	err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.FindVolume(ctx, v.Name) })
	switch {
	case errors.Is(err, engine.ErrNotFound) && record != nil && record.PinsService():
		return nil, x.retryLater(fmt.Errorf("volume %s is missing from this node, and JACO will not replace it with an empty volume: see jaco status volumes",
			v.Name))
	case errors.Is(err, engine.ErrNotFound) && !v.External:
		if why := x.mustNotCreate(a, v, record); why != "" {
			return nil, x.retryLater(errors.New(why))
		}
		err = x.do(ctx, 0, func(ctx context.Context) error { return x.engine.EnsureVolume(ctx, v.Volume) })
	}
	if err != nil {
		return nil, fmt.Errorf("volume %s: %w", v.Name, err)
	}
	if err := x.markInUse(ctx, a.view, v.Name, record); err != nil {
		return nil, err
	}
	if v.declared != nil { // it may get x-jaco-backup later
		x.checker.markStarted(ctx, v.Name, record)
	}
	return nil, nil
}

// reportOf returns the report on a volume that a start has prepared.
func (a *action) reportOf(v *replicaVolume, record *cluster.Volume, saved *backup.Info) cluster.VolumeReport {
	r := cluster.VolumeReport{
		DockerName: v.Name, Deployment: v.Labels[engine.LabelDeployment], Name: v.Labels[engine.LabelVolume],
		Service: a.replica.Service, Slot: a.replica.Slot, Target: v.target,
	}
	if saved != nil && !record.Restored.IsZero() {
		r.Restored = saved.At
	}
	if saved != nil && a.format >= cluster.FormatRelease3 {
		r.Parent, r.AsOf = saved.Parent(v.Labels[engine.LabelCluster]), saved.At
	}
	return r
}

// confirmRestores checks that the cluster has recorded the restored volumes, and marks them as in
// use. The check is needed because the cluster may have cancelled a failover before this node's
// report arrived.
func (x *executor) confirmRestores(ctx context.Context, a *action, restored []string) error {
	for _, name := range restored {
		record := x.recordOf(name)
		if record == nil || !record.PinsService() || record.Generation != a.records[name].Generation {
			return x.retryLater(fmt.Errorf("the failover of volume %s was cancelled", name))
		}
		if err := x.markInUse(ctx, a.view, name, record); err != nil {
			return err
		}
	}
	return nil
}

// mustNotCreate returns the reason why a volume must not be created empty on this node, or "" if
// creating it is allowed.
func (x *executor) mustNotCreate(a *action, v *replicaVolume, record *cluster.Volume) string {
	switch {
	case v.declared != nil && v.declared.CopiesPath():
		return fmt.Sprintf("volume %s is not on this node, and JACO copies host path %s only once; to start empty, write `x-jaco-from: %s`",
			v.Name, v.declared.FromPath(), desired.FromNothing)
	case a.format < cluster.FormatRelease2:
	case v.target != "" && a.service.Mode != desired.Global:
		// The agent must check this, because the scheduler does not know which volumes an image
		// declares.
		return x.state.Read().UnnamedElsewhere(a.replica, v.target)
	case v.declared != nil && record == nil && (v.declared.Restores() || v.declared.Failover != nil):
		return fmt.Sprintf("volume %s has not been assigned to this node; refusing to create it empty", v.Name)
	}
	return ""
}

// retryLater wraps an error so that the start waits and retries instead of failing.
func (x *executor) retryLater(reason error) error {
	return retry.Blocked(x.cfg.BackoffMin, reason)
}
