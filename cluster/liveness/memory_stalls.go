package liveness

import (
	"math"
	"time"
)

// MemoryStall describes a node whose processes have recently spent much of their time waiting for memory.
type MemoryStall struct {
	// MachineFull is true if the machine's memory was almost used up. Otherwise a container has probably reached its
	// own limit.
	MachineFull bool `json:"machine_full,omitempty"`
}

const (
	// stallThreshold is the average memory pressure, in percent, from which a node has a MemoryStall.
	stallThreshold = 10
	// stallTimeConstant is the time constant of that average. It is short, because clients notice a stall at once.
	stallTimeConstant = 30 * time.Second
	// fullMemoryPeriod is how long a full memory counts as the cause of a stall. The average lags, so the kernel has
	// often killed a process and freed the memory before the stall is detected.
	fullMemoryPeriod = time.Minute
	// StallPeriod is how long a MemoryStall outlasts the pressure, so that a warning does not flap.
	StallPeriod = 5 * time.Minute
)

// memoryStalls detects the MemoryStall of one node.
type memoryStalls struct {
	average   float64
	until     time.Time // the end of stall
	fullUntil time.Time // the end of the last fullMemoryPeriod
	stall     MemoryStall
}

// record adds a node's memory pressure and memory use, in percent. The previous values are "elapsed" old.
func (s *memoryStalls) record(pressure, use float64, elapsed time.Duration, now time.Time) {
	s.average += (1 - math.Exp(-float64(elapsed)/float64(stallTimeConstant))) * (pressure - s.average)
	if use >= inUse.enter {
		s.fullUntil = now.Add(fullMemoryPeriod)
	}
	if s.average < stallThreshold {
		return
	}
	wasFull := s.stall.MachineFull && now.Before(s.until)
	s.stall.MachineFull = wasFull || now.Before(s.fullUntil)
	s.until = now.Add(StallPeriod)
}

// MemoryStalls returns the nodes that had a MemoryStall in the last StallPeriod.
func (p *Pressures) MemoryStalls(now time.Time) map[string]MemoryStall {
	all := map[string]MemoryStall{}
	for name, r := range p.nodes {
		if now.Before(r.stalls.until) {
			all[name] = r.stalls.stall
		}
	}
	return all
}
