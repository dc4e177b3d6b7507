package agent

import (
	"maps"
	"strconv"
	"time"
)

// diskMemory is what is remembered of volumes beside the state.
type diskMemory struct {
	sizes sizeMemory
	// made is when this agent made or found a volume: a listing that began before may
	// lack it.
	made map[string]time.Time
	// gone is when a volume was removed: a listing that began before may have it.
	gone map[string]time.Time
	// unnamed are the volumes that the engine named, by slot and path: builds before had
	// it do so, and the next container of the slot goes on with them.
	unnamed map[slotKey]map[string]string
	shownBy map[slotKey]Container // that has them, or had
}

// saw schedules measurements for the volumes of a container that was just inspected.
func (d *diskMemory) saw(c *Container) {
	for _, m := range c.Mounts {
		if m.Volume == "" {
			continue
		}
		d.sizes.used(m.Volume)
		if m.Writable && c.Status == StatusRunning {
			d.sizes.writerStarted(m.Volume, c.StartedAt)
		}
	}
}

// slotKey is a slot as the labels of its containers tell it.
type slotKey struct {
	deployment, service string
	number              int
}

func newDiskMemory() diskMemory {
	return diskMemory{
		sizes: newSizeMemory(), made: map[string]time.Time{}, gone: map[string]time.Time{},
		unnamed: map[slotKey]map[string]string{}, shownBy: map[slotKey]Container{},
	}
}

// noteUnnamed remembers which volumes that the engine named a slot has. Builds before gave
// each container its own: of several the one that runs counts, then the newest.
func (l *loop) noteUnnamed() {
	runs := func(id string) bool {
		c, there := l.containers[id]
		return there && c.Status != StatusCreated && !c.Status.ended()
	}
	for id, c := range l.containers {
		unnamed := c.unnamed()
		if len(unnamed) == 0 || c.Labels[LabelReplica] == "" {
			continue
		}
		number, _ := strconv.Atoi(c.Labels[LabelSlot]) // every replica's container has one
		slot := slotKey{c.Labels[LabelDeployment], c.Labels[LabelService], max(number, 0)}
		last, known := l.disk.shownBy[slot]
		if known && (runs(last.ID) && !runs(id) || runs(last.ID) == runs(id) && c.StartedAt.Before(last.StartedAt)) {
			continue
		}
		l.disk.unnamed[slot], l.disk.shownBy[slot] = unnamed, c.Container
	}
}

// onVolumes applies a listing of the engine's volumes that began at the given time.
func (l *loop) onVolumes(volumes []Volume, at time.Time) {
	old := l.volumes
	l.volumes = make(map[string]Volume, len(volumes))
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
		if _, known := l.disk.sizes.bytes[v.Name]; !known && v.Labels[LabelDeployment] != "" {
			l.disk.sizes.used(v.Name)
		}
	}
}
