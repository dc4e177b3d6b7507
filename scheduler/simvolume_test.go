package scheduler

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// simVolumes holds the volume records of a sim, and the volumes that exist on its nodes.
type simVolumes struct {
	records     map[string]*cluster.Volume // by VolumeKey
	inventoried map[string]bool
	disks       map[string]bool // by VolumeKey
}

func newSimVolumes() simVolumes {
	return simVolumes{records: map[string]*cluster.Volume{}, inventoried: map[string]bool{}, disks: map[string]bool{}}
}

// takeInventories makes every Ready member report its volumes if it has not done so.
func (v *simVolumes) takeInventories(m *sim) {
	var reports []cluster.Command
	for _, name := range slices.Sorted(maps.Keys(m.nodes)) {
		if !v.inventoried[name] && m.nodes[name].State == cluster.NodeReady {
			reports = append(reports, v.inventory(name))
		}
	}
	if len(reports) > 0 {
		m.mustEarlier(reports...)
	}
}

// reportAll reports all volumes of a node.
func (v *simVolumes) reportAll(m *sim, node string) { m.must(v.inventory(node)) }

// inventory returns the complete report of a node's volumes.
func (v *simVolumes) inventory(node string) *cluster.ReportVolumes {
	report := &cluster.ReportVolumes{Node: node, Complete: true}
	for _, key := range slices.Sorted(maps.Keys(v.disks)) {
		if engine, here := strings.CutPrefix(key, cluster.VolumeKey(node, "")); here {
			report.Volumes = append(report.Volumes, cluster.VolumeReport{DockerName: engine})
		}
	}
	return report
}

// mount creates and records the volumes of a replica before it starts. Like a real node, it does
// not create a volume in place of a missing one.
func (v *simVolumes) mount(m *sim, r *cluster.Replica, spec *desired.Service) bool {
	a := m.view.Deployments[r.Deployment]
	if spec == nil || a == nil {
		return true
	}
	var keys []string
	for _, mount := range spec.Container.Mounts {
		if mount.Kind == desired.VolumeMount && mount.Volume != "" {
			keys = append(keys, cluster.VolumeKey(r.Node, a.Desired.EngineVolume(mount.Volume)))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(v.records)) {
		if u := v.records[key]; u.Unnamed() && u.Node == r.Node && u.Deployment == r.Deployment && u.Service == r.Service && u.Slot == r.Slot {
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		if rec := v.records[key]; rec != nil && rec.State == cluster.VolumeMissing && rec.GivenUp.IsZero() {
			return false
		}
	}
	for _, key := range keys {
		v.disks[key] = true
		if rec := v.records[key]; rec != nil && rec.State != cluster.VolumePresent {
			m.must(&cluster.ReportVolumes{Node: r.Node, Volumes: []cluster.VolumeReport{{DockerName: rec.DockerName}}})
		}
	}
	return true
}

// wipe erases a node's disk.
func (v *simVolumes) wipe(node string) {
	maps.DeleteFunc(v.disks, func(key string, _ bool) bool { return strings.HasPrefix(key, cluster.VolumeKey(node, "")) })
}

// giveUp simulates a root signer's commit that gives up a copy.
func (m *sim) giveUp(node, engine string) {
	m.index++
	m.view.ClaimIndex = m.index
	m.view.GiveUps = append(m.view.GiveUps, verified.GiveUp{Node: node, Volume: engine, Commit: signing.Hash{0xfe}, ClaimIndex: m.index})
}
