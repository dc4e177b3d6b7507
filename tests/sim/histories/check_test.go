package histories

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// slotKey identifies a slot of a service. It is zero for containers that JACO did not create.
type slotKey struct{ deployment, service, slot string }

func slotOf(c *container) slotKey {
	return slotKey{c.Labels[engine.LabelDeployment], c.Labels[engine.LabelService], c.Labels[engine.LabelSlot]}
}

// checkStart checks the invariants when JACO starts a container. asked is the time of the start
// request.
func (w *world) checkStart(m *machine, c *container, asked time.Time) {
	for _, mount := range c.Mounts {
		v := m.volumes[mount.Volume]
		if !mount.Writable {
			continue
		}
		if v == nil {
			w.fail("%s starts on %s without its volume %s", c.Name, m.name, mount.Volume)
			return
		}
		for _, o := range m.sorted() {
			if o != c && o.Status == engine.StatusRunning && o.writes(v.Name) && !w.mayWriteTogether(c, o, v.Name, asked) {
				w.fail("two writers: %s starts on %s beside %s, and both write to %s", c.Name, m.name, o.Name, v.Name)
			}
		}
		if v.writes == 0 {
			w.checkEmpty(m, c, v, mount.Target)
		} else {
			w.checkOld(m, c, v, mount.Target)
		}
	}
}

func (c *container) writes(volume string) bool {
	return slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Volume == volume && m.Writable })
}

// mayWriteTogether reports whether two containers may write to a volume at the same time. That is
// allowed if an accepted revision makes them share it, or if other was started manually after JACO
// had already requested the start of c.
func (w *world) mayWriteTogether(c, other *container, volume string, asked time.Time) bool {
	if !other.byHand.IsZero() && !other.byHand.Before(asked) {
		return true
	}
	one, two := slotOf(c), slotOf(other)
	if one.deployment != two.deployment {
		return false
	}
	for _, view := range w.cluster.views {
		a := view.Deployments[one.deployment]
		if a == nil || a.Desired == nil {
			continue
		}
		use := func(service string) *verified.VolumeUse {
			uses := verified.VolumesOf(a.Desired, a.Desired.Service(service))
			at := slices.IndexFunc(uses, func(u verified.VolumeUse) bool { return u.DockerName == volume })
			if at < 0 {
				return nil
			}
			return &uses[at]
		}
		if x, y := use(one.service), use(two.service); x != nil && y != nil && (one.service != two.service || x.Shared) {
			return true
		}
	}
	return false
}

// checkEmpty checks that a container does not start on an empty volume while its data exists
// elsewhere.
func (w *world) checkEmpty(m *machine, c *container, v *volume, target string) {
	replica, known := w.cluster.state.Read().Replica(c.Labels[engine.LabelReplica])
	if !known {
		return
	}
	var data []string
	for _, other := range w.machines {
		if !w.knows(other, min(replica.CreateIndex, v.decided)) {
			continue
		}
		for _, o := range other.volumes {
			if o.writes == 0 || o.since.After(v.asked) || o.abandoned || o.writer == (slotKey{}) {
				continue
			}
			same := o.Name == v.Name
			if v.target != "" {
				same = o.writer == slotOf(c) && o.target == target
			}
			if same || w.isLeft(replica, v.Name, o.Name) {
				data = append(data, other.name+"/"+o.Name)
			}
		}
	}
	if len(data) > 0 && (v.target != "" || len(data) >= w.setsOf(replica, v)) {
		slices.Sort(data)
		w.fail("an empty start: %s starts on %s with an empty %s, although data exists in %s", c.Name, m.name, v.Name, strings.Join(data, ", "))
	}
}

// assigned returns the log index at which the oldest unfinished replica of a slot was assigned to
// the node. Without such a replica it returns the current index.
func (w *world) assigned(node string, labels map[string]string) uint64 {
	first := w.cluster.index
	for _, r := range w.cluster.state.Read().ReplicasOnNode(node) {
		if r.Deployment == labels[engine.LabelDeployment] && r.Service == labels[engine.LabelService] && strconv.Itoa(r.Slot) == labels[engine.LabelSlot] && !r.Phase.Final() {
			first = min(first, r.CreateIndex)
		}
	}
	return first
}

// checkOld checks that a container does not start on stale data, which means that its slot has
// since written to another copy of the volume.
func (w *world) checkOld(m *machine, c *container, v *volume, target string) {
	replica, known := w.cluster.state.Read().Replica(c.Labels[engine.LabelReplica])
	if !known || w.isArranged(replica) {
		return
	}
	var newer []string
	for _, other := range w.machines {
		for _, o := range other.volumes {
			same := o.writer == slotOf(c) && (v.target == "" && o.Name == v.Name || v.target != "" && o.target == target)
			if same && o != v && !o.abandoned && o.under == w.cluster && o.wrote.After(v.wrote) && w.knows(other, replica.CreateIndex) {
				newer = append(newer, other.name+"/"+o.Name)
			}
		}
	}
	if len(newer) > 0 {
		slices.Sort(newer)
		w.fail("old data: %s uses %s on %s, although %s was written later", c.Name, v.Name, m.name, strings.Join(newer, ", "))
	}
}

// isArranged reports whether any revision of the replica's deployment used x-jaco-home or
// x-jaco-shared. With those fields a slot may legitimately switch to other data.
func (w *world) isArranged(r cluster.Replica) bool {
	for _, view := range w.cluster.views {
		if a := view.Deployments[r.Deployment]; a != nil && a.Desired != nil &&
			slices.ContainsFunc(a.Desired.Volumes, func(v desired.Volume) bool { return v.Home != "" || v.Shared }) {
			return true
		}
	}
	return false
}

// knows reports whether the cluster could have known a machine's volumes at a log index. That is
// the case if the machine had reported them, or was a live member whose report was still due.
func (w *world) knows(m *machine, index uint64) bool {
	if told := w.cluster.told[m]; told != 0 && told < index {
		return true
	}
	joined := w.cluster.joined[m]
	return joined != 0 && joined < index && w.nodes[m].aliveLocked()
}

// isLeft reports whether the volume named data is probably the predecessor of volume: the
// deployment's folder was renamed, and no commit has stated which data to use.
func (w *world) isLeft(r cluster.Replica, volume, data string) bool {
	view := w.cluster.views[len(w.cluster.views)-1]
	a := view.Deployments[r.Deployment]
	if a == nil || a.Desired == nil || r.CreateIndex < a.ClaimIndex {
		return false
	}
	return slices.ContainsFunc(view.LeftVolumes, func(l verified.LeftVolume) bool {
		return l.Deployment == r.Deployment && a.Desired.EngineVolume(l.Volume) == volume && l.DockerName == data
	})
}

// setsOf returns how many separate data sets a replica's volume may have. That is the highest
// replica count of any service that uses the volume unshared, since the replica was assigned. If the
// empty copy v was created for an earlier replica, the count at that time applies too.
func (w *world) setsOf(r cluster.Replica, v *volume) int {
	sets := 1
	for _, view := range slices.Backward(w.cluster.views) {
		a := view.Deployments[r.Deployment]
		if a == nil || a.Desired == nil {
			continue
		}
		own := a.Desired.Service(r.Service)
		earlier := v.decided != 0 && v.decided < r.CreateIndex && view.ClaimIndex <= v.decided
		if !earlier && (own == nil || own.SpecHash != r.SpecHash) {
			continue
		}
		for i := range a.Desired.Services {
			s := &a.Desired.Services[i]
			for _, u := range verified.VolumesOf(a.Desired, s) {
				if u.DockerName == v.Name && !u.Shared {
					sets = max(sets, s.Replicas)
				}
			}
		}
		if earlier || view.ClaimIndex <= r.CreateIndex && (v.decided == 0 || v.decided >= r.CreateIndex) {
			break
		}
	}
	return sets
}

// checkRemoval checks that JACO removes a volume only if it is no longer declared, and its last
// declaration had x-jaco-prune.
func (w *world) checkRemoval(m *machine, v *volume) {
	views := w.cluster.views
	newest := uint64(len(views) - 1)
	if view := w.nodes[m].view; view != nil { // nil if the node was wiped after it requested the removal
		newest = min(newest, view.Claim)
	}
	for at := int(newest); at > 0; at-- { //nolint:gosec // a history has only a few claims
		for _, a := range views[at].Deployments {
			if a.Desired == nil {
				continue
			}
			for _, declared := range a.Desired.Volumes {
				if a.Desired.EngineVolume(declared.Name) != v.Name {
					continue
				}
				if !declared.Prune || at == int(newest) { //nolint:gosec // a history has only a few claims
					w.fail("%s removes volume %s, which claim %d declares with x-jaco-prune: %t", m.name, v.Name, at, declared.Prune)
				}
				w.say(m.name, "volume ", v.Name, " is removed")
				return
			}
		}
	}
	w.fail("%s removes volume %s, which nobody declared", m.name, v.Name)
}

// restless describes the services that are neither healthy nor have a useful reason. It returns ""
// if there are none.
func (w *world) restless() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leader == nil {
		return "nobody leads"
	}
	view := w.cluster.views[len(w.cluster.views)-1]
	in := scheduler.InputOf(w.cluster.state.Read(), view, time.Now())
	var troubles []string
	for _, d := range scheduler.Health(in) {
		for _, s := range d.Services {
			if s.State != status.HealthHealthy && s.State != status.HealthSuspended && !tellsWhy(s.Reason) {
				troubles = append(troubles, fmt.Sprintf("%s/%s is %s: %q", d.Deployment, s.Service, s.State, s.Reason))
			}
		}
	}
	return strings.Join(troubles, "; ")
}

// tellsWhy reports whether a reason is useful. It must be more than progress counts, and a reason
// about a volume must say where the volume is, or which volume to take over.
func tellsWhy(reason string) bool {
	unplaced := strings.HasPrefix(reason, "cannot place a replica: ")
	if !strings.Contains(reason, "volume") || unplaced {
		return !progress.MatchString(reason)
	}
	return strings.Contains(reason, "node-") || strings.Contains(reason, "on no node") || strings.Contains(reason, "`x-jaco-from: ")
}

// progress matches reasons that only contain progress counts.
var progress = regexp.MustCompile(`^([0-9]+ of [0-9]+ (updated|healthy)(, )?)*$`)
