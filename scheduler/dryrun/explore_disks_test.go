package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// disk is the storage behind the path at which an app writes.
type disk struct {
	node       string
	name       string // a Docker volume or a host path; "" for the container
	isWritable bool
}

func (d disk) key() string { return cluster.VolumeKey(d.node, d.name) }

// diskOf finds the disk of a replica as Docker would: a volume keeps the device with which it was created.
func (b *branch) diskOf(r *cluster.Replica) disk {
	spec, a := b.view.Spec(r.Deployment, r.Service, r.SpecHash)
	for _, m := range spec.Container.Mounts {
		if m.Target != spec.Container.Environment["WRITES"] {
			continue
		}
		found := disk{node: r.Node, name: m.Source, isWritable: !m.ReadOnly}
		if m.Volume != "" {
			found.name = a.Desired.EngineVolume(m.Volume)
			if device := b.devices[found.key()]; device != "" {
				found.name = device
			}
		}
		return found
	}
	return disk{node: r.Node}
}

// selects returns the name of the disk that the files declare for the app's path.
func (a *app) selects(declared map[string]*desired.Deployment) string {
	switch {
	case a.target != a.path:
		return ""
	case a.hostPath != "":
		return a.hostPath
	}
	return declared[a.folder].EngineVolume(a.volume)
}

// reportDisks lets the nodes report the backing of new volumes and the content of host paths. It reports whether they did.
func (b *branch) reportDisks() bool {
	w, changed := &b.sim, cluster.Records{}
	for key, v := range w.volumes() {
		_, declared := b.view.Declaration(v.DockerName)
		if _, exists := b.devices[key]; exists || v.State != cluster.VolumePresent || declared == nil {
			continue
		}
		b.devices = maps.Collect(maps.All(b.devices))
		b.devices[key] = declared.Options["device"]
		v.Backing, v.ModifyIndex = cluster.NewBacking("", declared.Options), w.state.Index()+1
		changed.Volumes = append(changed.Volumes, v)
	}
	records := w.state.HostPaths()
	for _, node := range []string{"node-1", "node-2"} {
		for _, hostPath := range []string{"/srv/a", "/srv/b"} {
			h, content := cluster.HostPath{Node: node, Path: hostPath}, cluster.PathEmpty
			if i := slices.IndexFunc(records, func(o cluster.HostPath) bool { return o.Key() == h.Key() }); i >= 0 {
				h = records[i]
			} else if !slices.ContainsFunc(b.layout[:], func(a app) bool { return a.hostPath == hostPath }) {
				continue
			}
			if b.disks[disk{node: node, name: hostPath}.key()] != 0 {
				content = cluster.PathFilled
			}
			if h.Content != content || h.Claim != b.view.Claim {
				h.Content, h.Claim, h.ModifyIndex = content, b.view.Claim, w.state.Index()+1
				changed.HostPaths = append(changed.HostPaths, h)
			}
		}
	}
	if len(changed.Volumes)+len(changed.HostPaths) == 0 {
		return false
	}
	w.store(changed)
	return true
}

// copyRows copies the database's rows to the host path of the next layout, if the user does that. JACO does not compare the
// content of two paths, so the user also updates a path that has older content.
func (b *branch) copyRows(next *layout) {
	db := next[appDB]
	if db.hostPath == "" || db.hostPath == b.lastUsed[appCopy] {
		return
	}
	b.disks = maps.Collect(maps.All(b.disks))
	for _, node := range []string{"node-1", "node-2"} {
		from, to := disk{node: node, name: b.lastUsed[appDB]}.key(), disk{node: node, name: db.hostPath}.key()
		if b.disks[from] != 0 && (db.copiesData || b.disks[to] != 0) {
			b.disks[to] = b.disks[from]
		}
	}
}

// hasCopiedRows reports whether the database's layout selects a host path into which the user has copied its rows.
func (b *branch) hasCopiedRows() bool {
	db := b.layout[appDB]
	return db.copiesData && db.hostPath != "" && !db.driverOpts && db.target == db.path && db.hostPath != b.lastUsed[appDB]
}

// checkMountRemedies applies the first edit of each verdict, until nothing is held. One remedy can reveal the next verdict.
func (e *explorer) checkMountRemedies(b branch) bool {
	for round := range 4 {
		holds, next := b.holds(), b.layout
		if len(holds) == 0 {
			return true
		}
		for name, hold := range holds {
			for _, v := range hold.Verdicts() {
				isCopy := name == next[appCopy].folder
				isNotFirst := !next[appCopy].absent && b.view.Deployments[name].Claim >= b.view.Deployments[next[appCopy].folder].Claim
				isNew := !slices.ContainsFunc(b.sim.state.Replicas(), func(r cluster.Replica) bool { return r.Deployment == name })
				if v.Code == verified.WouldShareData && !isCopy && isNotFirst && isNew { // the database has moved, and its copy was there first
					e.counts["ambiguous"]++
					return true
				}
				isAdded := !next[appAdded].absent && name == next[appAdded].folder
				if isAdded || isCopy && v.Code != verified.WouldShareData { // its user wants no data
					slices.Reverse(v.Remedies)
				}
				fits := func(r verified.Remedy) bool {
					isForWeb := strings.HasSuffix(r.Note, "/web") && r.Volume != next[appWeb].volume
					return status.IsEdit(r) && !isForWeb
				}
				if i := slices.IndexFunc(v.Remedies, fits); i >= 0 {
					next.follow(name, v.Remedies[i])
				} else if !next.followManually(name, v, round) {
					e.counts["remedies that take two commits"]++
					return true
				}
			}
		}
		next[appDB].crashes = false
		if e.compiler.compile(&next) == nil {
			return e.failf(&b, "refused remedy", "%v", holds)
		}
		var ok bool
		if b, ok = e.push(b, "remedies", next); !ok {
			return false
		}
	}
	return e.failf(&b, "useless remedy", "%v", b.holds())
}

// followManually gives a volume another name if the verdict advises that, and reports whether it did.
func (l *layout) followManually(deployment string, v verified.Verdict, round int) bool {
	for i := range l {
		if a := &l[i]; a.folder == deployment && strings.Contains(v.String(), "change the `name` of volume "+a.volume) {
			a.name = fmt.Sprint("renamed", round)
			return true
		}
		if a := &l[i]; a.folder == deployment && strings.Contains(v.String(), "give volume "+a.volume+" another name") {
			a.volume, a.from = fmt.Sprint("renamed", round), ""
			return true
		}
	}
	return false
}
