package agent

import (
	"maps"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// volumeMemory holds the loop's local knowledge of volumes, which is not in the replicated state.
type volumeMemory struct {
	sizes sizeMemory
	// made records when this agent created or found each volume. A listing that began earlier may
	// lack the volume.
	made map[string]time.Time
	// gone records when each volume was removed. A listing that began earlier may still contain the
	// volume.
	gone map[string]time.Time
	// unnamed holds the names of anonymous volumes by slot and mount path. Earlier releases let the
	// engine create such volumes, and the slot's next container reuses them.
	unnamed       map[slotKey]map[string]string
	unnamedSource map[slotKey]engine.Container // the container from which each slot's anonymous volumes were read
	// The last result of recordsIn, and its version.
	records []cluster.Volume
	version cluster.Version
}

// recordsIn returns a node's volume records. The caller must not modify them.
func (d *volumeMemory) recordsIn(snapshot Snapshot, node string) []cluster.Volume {
	if version := snapshot.VolumesVersion(); version != d.version || version == (cluster.Version{}) {
		d.records, d.version = snapshot.VolumesOnNode(node), version
	}
	return d.records
}

// observeContainer schedules measurements for the volumes of a container that was just inspected.
func (d *volumeMemory) observeContainer(c *engine.Container) {
	for _, m := range c.Mounts {
		if m.Volume == "" {
			continue
		}
		d.sizes.used(m.Volume)
		if m.Writable && c.Status == engine.StatusRunning {
			d.sizes.writerStarted(m.Volume, c.StartedAt)
		}
	}
}

// slotKey identifies a slot by the values in its containers' labels.
type slotKey struct {
	deployment, service string
	number              int
}

func newVolumeMemory() volumeMemory {
	return volumeMemory{
		sizes: newSizeMemory(), made: map[string]time.Time{}, gone: map[string]time.Time{},
		unnamed: map[slotKey]map[string]string{}, unnamedSource: map[slotKey]engine.Container{},
	}
}

// trackAnonymousVolumes records the anonymous volumes of the containers' slots. Earlier releases
// created new anonymous volumes for every container, so a slot may have several sets. The volumes
// of a running container take precedence. Otherwise the most recently started container wins.
func (l *loop) trackAnonymousVolumes(containers map[string]engine.Container) {
	runs := func(id string) bool {
		c, there := l.containers[id]
		return there && c.Status != engine.StatusCreated && !c.Status.Ended()
	}
	for id, c := range containers {
		unnamed := anonymousVolumes(&c)
		if len(unnamed) == 0 || c.Labels[engine.LabelReplica] == "" || cluster.IsExecService(c.Labels[engine.LabelService]) {
			continue
		}
		number, _ := strconv.Atoi(c.Labels[engine.LabelSlot]) // every replica's container has this label
		slot := slotKey{c.Labels[engine.LabelDeployment], c.Labels[engine.LabelService], max(number, 0)}
		last, known := l.disk.unnamedSource[slot]
		if known && (runs(last.ID) && !runs(id) || runs(last.ID) == runs(id) && c.StartedAt.Before(last.StartedAt)) {
			continue
		}
		l.disk.unnamed[slot], l.disk.unnamedSource[slot] = unnamed, c
	}
}

// onVolumes applies a listing of the engine's volumes that began at the given time.
func (l *loop) onVolumes(volumes []engine.Volume, at time.Time) {
	old := l.volumes
	l.volumes = make(map[string]engine.Volume, len(volumes))
	for name, made := range l.disk.made {
		if v, known := old[name]; known && !made.Before(at) {
			l.volumes[name] = v
			continue
		}
		delete(l.disk.made, name)
	}
	maps.DeleteFunc(l.disk.gone, func(_ string, gone time.Time) bool { return gone.Before(at) })
	for _, v := range volumes {
		if _, gone := l.disk.gone[v.Name]; gone {
			continue
		}
		l.volumes[v.Name] = v
		if _, known := l.disk.sizes.bytes[v.Name]; !known && (v.Labels[engine.LabelDeployment] != "" || v.Empty) {
			l.disk.sizes.used(v.Name)
		}
	}
}
