package liveness

import (
	"testing"
	"time"
)

// loadedNode sends a heartbeat per second to a leader's Pressures.
type loadedNode struct {
	Pressures
	now time.Time
}

// run reports constant pressure, and the same percentage of CPU and memory in use.
func (n *loadedNode) run(d time.Duration, cpu, memory float64, use int64) {
	resources := Resources{CPU: &Amount[float64]{Used: float64(use), Total: 100}, Memory: &Amount[int64]{Used: use, Total: 100}}
	for range d / time.Second {
		n.now = n.now.Add(time.Second)
		n.RecordHeartbeat(Heartbeat{Node: "n1", CPUPressure: &cpu, MemoryPressure: &memory, Resources: resources}, n.now)
	}
}

func TestContainerLimitIsNoShortage(t *testing.T) {
	for _, test := range []struct {
		cpu, memory float64
		use         int64
		want        string
	}{{80, 0, 5, ""}, {80, 0, 95, ShortOfCPU}, {0, 40, 30, ""}, {0, 40, 95, ShortOfMemory}} {
		var n loadedNode
		if n.run(time.Hour, test.cpu, test.memory, test.use); n.All()["n1"] != (Pressure{Short: test.want}) {
			t.Errorf("%+v: got %+v", test, n.All())
		}
	}
}

func TestMemoryStalls(t *testing.T) {
	var n loadedNode
	expect := func(when string, stalled, full bool) {
		t.Helper()
		if stall, found := n.MemoryStalls(n.now)["n1"]; found != stalled || stall.MachineFull != full {
			t.Fatalf("%s: %+v", when, n.MemoryStalls(n.now))
		}
	}
	n.run(5*time.Second, 0, 30, 30)
	n.run(time.Minute, 0, 3, 30)
	expect("after a peak", false, false)
	n.run(20*time.Second, 0, 22, 30)
	expect("at a container's limit", true, false)
	n.run(20*time.Second, 0, 22, 95)
	for range 10 {
		n.run(2*time.Minute, 0, 0, 30)
		expect("between two stalls", true, true)
		n.run(30*time.Second, 0, 22, 30)
	}
	n.now = n.now.Add(2 * pressureMaxGap)
	n.run(time.Second, 0, 0, 30)
	expect("after missed heartbeats", true, true)
	n.run(StallPeriod+stallTimeConstant, 0, 0, 30)
	expect("after the stalls", false, false)
}

func TestStallAfterAKillBlamesTheMachine(t *testing.T) {
	for quiet, want := range map[time.Duration]bool{0: true, 2 * time.Minute: false} {
		n := loadedNode{now: time.Unix(1e9, 0)}
		n.run(10*time.Second, 0, 0, 97)
		n.run(quiet, 0, 0, 30)
		n.run(20*time.Second, 0, 40, 30)
		if stall, found := n.MemoryStalls(n.now)["n1"]; !found || stall.MachineFull != want {
			t.Errorf("a stall %s after the memory was full: %+v", quiet, n.MemoryStalls(n.now))
		}
	}
}
