package preview

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
)

// volumeRecords holds the simulated volume records.
type volumeRecords struct {
	format      uint32
	era         cluster.Era
	inventories []cluster.Inventory
	backups     []cluster.Backup
	volumes     map[string]cluster.Volume   // by VolumeKey
	paths       map[string]cluster.HostPath // by HostPath.Key
	moved       map[string]bool             // the copies that a move has read completely, by VolumeKey
}

func newRecords(in scheduler.Input) volumeRecords {
	v := volumeRecords{format: in.Format, era: in.Era, inventories: in.Inventories, backups: in.Backups, volumes: map[string]cluster.Volume{}, moved: map[string]bool{}}
	for _, r := range in.Volumes {
		v.volumes[cluster.VolumeKey(r.Node, r.DockerName)] = r
	}
	v.paths = map[string]cluster.HostPath{}
	for _, h := range in.HostPaths {
		v.paths[h.Key()] = h
	}
	return v
}

// addTo adds the volume records to a scheduler input.
func (v *volumeRecords) addTo(in *scheduler.Input) {
	in.Format, in.Era, in.Inventories, in.Backups = v.format, v.era, v.inventories, v.backups
	for _, r := range v.volumes {
		in.Volumes = append(in.Volumes, r)
	}
	in.HostPaths = slices.Collect(maps.Values(v.paths))
}

// apply applies the volume changes of a plan, as the state machine would.
func (v *volumeRecords) apply(p *cluster.ApplyPlan, now time.Time, index uint64) {
	for _, h := range p.HostPaths {
		v.paths[h.Key()] = h
	}
	for _, r := range p.Volumes {
		key := cluster.VolumeKey(r.Node, r.DockerName)
		old, known := v.volumes[key]
		if !known || old.State != r.State {
			r.Since = now
		}
		if !known {
			r.CreateIndex = index
		}
		if old.IsFollowing() && r.State == cluster.VolumePresent {
			v.moved[cluster.VolumeKey(old.Source, old.DockerName)] = true
		}
		r.ModifyIndex = index
		v.volumes[key] = r
	}
}

// advanceCopies instantly completes the current copy pass of every volume move. It reports whether
// it completed any pass.
func (v *volumeRecords) advanceCopies(index uint64) bool {
	busy := false
	for key, r := range v.volumes {
		next, follows := map[cluster.CopyStep]cluster.CopyStep{cluster.CopyRuns: cluster.CopyReady, cluster.CopyLast: cluster.CopyWhole}[r.Step]
		if r.IsFollowing() && follows {
			r.Step, r.Problem, r.ModifyIndex = next, "", index
			v.volumes[key], busy = r, true
		}
	}
	return busy
}

// createPlanned creates the planned volumes of a replica that is starting.
func (v *volumeRecords) createPlanned(r cluster.Replica, view *verified.View, index uint64) {
	for _, engine := range view.EngineVolumes(&r) {
		key := cluster.VolumeKey(r.Node, engine)
		if record, known := v.volumes[key]; known && record.State == cluster.VolumePlanned {
			record.State, record.ModifyIndex = cluster.VolumePresent, index
			v.volumes[key] = record
		}
	}
}
