package cluster

import (
	"math"
	"time"
)

// Pressure is how a node has fared for some minutes.
type Pressure struct {
	// Short is what it has been short of: ShortOfCPU, ShortOfMemory, "" for neither.
	Short string
	// Calm says that it had enough of both.
	Calm bool
}

// What a node may be short of.
const (
	ShortOfCPU    = "CPU"
	ShortOfMemory = "memory"
)

const (
	// pressureKnown is for how long a node has to be heard before anything is said of it.
	pressureKnown = 10 * time.Minute
	// pressureSpan is the time over which its word is averaged, pressureGap the silence after
	// which that begins anew.
	pressureSpan = 5 * time.Minute
	pressureGap  = 30 * time.Second
)

// level turns an average into a word. To leave it, the average must pass the second value.
type level struct{ enter, leave float64 }

// Percent of the time in which something waited.
var (
	shortOfCPU    = level{50, 30}
	shortOfMemory = level{20, 10}
	calmCPU       = level{10, 20}
	calmMemory    = level{2, 5}
)

func (l level) holds(average float64, before bool) bool {
	limit := l.enter
	if before {
		limit = l.leave
	}
	if l.enter > l.leave {
		return average >= limit
	}
	return average < limit
}

// Pressures keeps what the leader hears of the pressure on nodes. A new leader begins anew.
type Pressures struct{ nodes map[string]*pressureRecord }

type pressureRecord struct {
	since, heard time.Time
	cpu, memory  float64 // averages
	is           Pressure
}

// Beat takes in a heartbeat and reports whether it changes All.
func (p *Pressures) Beat(hb Heartbeat, now time.Time) bool {
	if p.nodes == nil {
		p.nodes = map[string]*pressureRecord{}
	}
	r := p.nodes[hb.Node]
	if hb.CPUPressure == nil || hb.MemoryPressure == nil { // its kernel does not tell
		delete(p.nodes, hb.Node)
		return r != nil && r.is != Pressure{}
	}
	if r == nil || now.Sub(r.heard) > pressureGap || now.Before(r.heard) {
		p.nodes[hb.Node] = &pressureRecord{since: now, heard: now, cpu: *hb.CPUPressure, memory: *hb.MemoryPressure}
		return r != nil && r.is != Pressure{}
	}
	weight := 1 - math.Exp(-float64(now.Sub(r.heard))/float64(pressureSpan))
	r.cpu += weight * (*hb.CPUPressure - r.cpu)
	r.memory += weight * (*hb.MemoryPressure - r.memory)
	r.heard = now
	if now.Sub(r.since) < pressureKnown {
		return false
	}
	was := r.is
	r.is = Pressure{Calm: calmCPU.holds(r.cpu, was.Calm) && calmMemory.holds(r.memory, was.Calm)}
	switch {
	case shortOfMemory.holds(r.memory, was.Short == ShortOfMemory):
		r.is.Short = ShortOfMemory
	case shortOfCPU.holds(r.cpu, was.Short == ShortOfCPU):
		r.is.Short = ShortOfCPU
	}
	return r.is != was
}

// All is how each node fares that has been heard for long enough.
func (p *Pressures) All() map[string]Pressure {
	all := map[string]Pressure{}
	for name, r := range p.nodes {
		if (r.is != Pressure{}) {
			all[name] = r.is
		}
	}
	return all
}
