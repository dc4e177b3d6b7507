package liveness

import (
	"math"
	"time"
)

// Pressure summarizes a node's CPU and memory pressure over the last several minutes.
type Pressure struct {
	// Short is the resource that the node lacks: ShortOfCPU, ShortOfMemory, or "" for neither.
	Short string
	// Calm is true if both CPU and memory pressure are low.
	Calm bool
}

// The values of Pressure.Short.
const (
	ShortOfCPU    = "CPU"
	ShortOfMemory = "memory"
)

const (
	// pressureWarmUp is how long a node must report its pressure before it is classified.
	pressureWarmUp = 10 * time.Minute
	// pressureTimeConstant is the time constant of the moving average.
	pressureTimeConstant = 5 * time.Minute
	// pressureMaxGap is the longest interval between two heartbeats that does not restart the
	// moving average.
	pressureMaxGap = 30 * time.Second
)

// threshold is a threshold with hysteresis. A condition starts to hold when the average crosses the
// value in the field enter. It then holds until the average crosses the value in the field leave.
type threshold struct{ enter, leave float64 }

// The thresholds, as the percentage of time in which some task was stalled on the resource.
var (
	shortOfCPU    = threshold{50, 30}
	shortOfMemory = threshold{20, 10}
	calmCPU       = threshold{10, 20}
	calmMemory    = threshold{2, 5}
)

// inUse is the percentage of a machine's CPU or memory that must be in use for the machine to be short of it. The
// kernel also reports the stalls of a container that has reached its own limit, and moving a replica cannot end those.
var inUse = threshold{80, 70}

// percentInUse returns the used part of a resource. An unknown amount counts as fully used, which leaves the decision
// to the pressure.
func percentInUse[N int64 | float64](amount *Amount[N]) float64 {
	if amount == nil {
		return 100
	}
	return amount.Percent()
}

func (t threshold) holds(average float64, before bool) bool {
	limit := t.enter
	if before {
		limit = t.leave
	}
	if t.enter > t.leave {
		return average >= limit
	}
	return average < limit
}

// Pressures tracks the pressure that nodes report to the leader. A new leader starts with no
// history.
type Pressures struct{ nodes map[string]*pressureRecord }

type pressureRecord struct {
	since, updated    time.Time
	cpu, memory       float64 // moving averages
	cpuUse, memoryUse float64 // moving averages of percentInUse
	pressure          Pressure
	stalls            memoryStalls
}

// RecordHeartbeat records the pressure values in a heartbeat, and reports whether the result of
// Pressures.All changed.
func (p *Pressures) RecordHeartbeat(hb Heartbeat, now time.Time) bool {
	if p.nodes == nil {
		p.nodes = map[string]*pressureRecord{}
	}
	r := p.nodes[hb.Node]
	if hb.CPUPressure == nil || hb.MemoryPressure == nil { // the node's kernel does not report pressure
		delete(p.nodes, hb.Node)
		return r != nil && r.pressure != Pressure{}
	}
	cpuUse, memoryUse := percentInUse(hb.Resources.CPU), percentInUse(hb.Resources.Memory)
	if r == nil || now.Sub(r.updated) > pressureMaxGap || now.Before(r.updated) {
		p.nodes[hb.Node] = &pressureRecord{since: now, updated: now, cpu: *hb.CPUPressure, memory: *hb.MemoryPressure, cpuUse: cpuUse, memoryUse: memoryUse}
		if r != nil { // a node that thrashes may miss heartbeats
			p.nodes[hb.Node].stalls = r.stalls
		}
		return r != nil && r.pressure != Pressure{}
	}
	weight := 1 - math.Exp(-float64(now.Sub(r.updated))/float64(pressureTimeConstant))
	r.cpu += weight * (*hb.CPUPressure - r.cpu)
	r.memory += weight * (*hb.MemoryPressure - r.memory)
	r.cpuUse += weight * (cpuUse - r.cpuUse)
	r.memoryUse += weight * (memoryUse - r.memoryUse)
	r.stalls.record(*hb.MemoryPressure, memoryUse, now.Sub(r.updated), now)
	r.updated = now
	if now.Sub(r.since) < pressureWarmUp {
		return false
	}
	was := r.pressure
	r.pressure = Pressure{Calm: calmCPU.holds(r.cpu, was.Calm) && calmMemory.holds(r.memory, was.Calm)}
	lackedMemory, lackedCPU := was.Short == ShortOfMemory, was.Short == ShortOfCPU
	switch {
	case shortOfMemory.holds(r.memory, lackedMemory) && inUse.holds(r.memoryUse, lackedMemory):
		r.pressure.Short = ShortOfMemory
	case shortOfCPU.holds(r.cpu, lackedCPU) && inUse.holds(r.cpuUse, lackedCPU):
		r.pressure.Short = ShortOfCPU
	}
	return r.pressure != was
}

// All returns the pressure of each node that has reported for long enough and is either calm or
// short of a resource.
func (p *Pressures) All() map[string]Pressure {
	all := map[string]Pressure{}
	for name, r := range p.nodes {
		if (r.pressure != Pressure{}) {
			all[name] = r.pressure
		}
	}
	return all
}
