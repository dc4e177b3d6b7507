package resources

import (
	"encoding/json"
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/liveness"
)

const sampleMeminfo = "MemTotal:        8388608 kB\nMemFree:          100000 kB\nMemAvailable:    6291456 kB\n"

// procWith returns the /proc of a machine with two cores, whose summed CPU times are columns.
func procWith(columns string) fstest.MapFS {
	return fstest.MapFS{
		"stat":    {Data: []byte("cpu  " + columns + "\ncpu0 1 2 3 4\ncpu1 1 2 3 4\nintr 12 0 0\n")},
		"meminfo": {Data: []byte(sampleMeminfo)},
	}
}

func TestResourceGauge(t *testing.T) {
	memory := &liveness.Amount[int64]{Used: 2 << 30, Total: 8 << 30}
	cores := func(used float64) *liveness.Amount[float64] { return &liveness.Amount[float64]{Used: used, Total: 2} }
	var gauge Gauge
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	for _, step := range []struct {
		name  string
		after time.Duration
		proc  fstest.MapFS
		want  liveness.Resources
	}{
		{"first reading", 0, procWith("100 0 100 800 0 0 0 0 0 0"), liveness.Resources{Memory: memory}},
		{"cached", resourcesCacheTTL - time.Second, nil, liveness.Resources{Memory: memory}},
		{"iowait is idle, and guest time counts once", time.Second, procWith("400 0 200 1800 500 0 50 50 200 0"), liveness.Resources{CPU: cores(0.5), Memory: memory}},
		{"iowait decreases", resourcesCacheTTL, procWith("2400 0 200 1800 400 0 50 50 200 0"), liveness.Resources{CPU: cores(2), Memory: memory}},
		{"counters restart", resourcesCacheTTL, procWith("1 0 1 8"), liveness.Resources{Memory: memory}},
		{"no files", resourcesCacheTTL, nil, liveness.Resources{}},
	} {
		now = now.Add(step.after)
		if diff := cmp.Diff(step.want, gauge.Read(step.proc, "", now)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}

func TestResourcesOfThisMachine(t *testing.T) {
	var gauge Gauge
	got := gauge.Read(os.DirFS("/proc"), t.TempDir(), time.Now())
	for name, amount := range map[string]*liveness.Amount[int64]{"memory": got.Memory, "disk": got.Disk} {
		if amount == nil || amount.Total < 1<<20 || amount.Used > amount.Total {
			t.Errorf("%s: %+v", name, amount)
		}
	}
	if gauge.cpu.cores == 0 || gauge.cpu.busy == 0 {
		t.Errorf("CPU times: %+v", gauge.cpu)
	}
}

// FuzzResources checks that any content of /proc gives amounts that are in range and that a
// heartbeat can encode.
func FuzzResources(f *testing.F) {
	f.Add("cpu  1 2 3 4\ncpu0 1\n", "cpu  9 2 3 8\ncpu0 1\n", sampleMeminfo)
	f.Add("cpu  1\ncpu0\n", "cpu  18446744073709551615 x\n", "MemTotal: 1 kB\nMemAvailable: 9223372036854775807 kB\n")
	f.Fuzz(func(t *testing.T, before, after, meminfo string) {
		r := liveness.Resources{CPU: parseCPUTimes(after).since(parseCPUTimes(before)), Memory: parseMemory(meminfo)}
		if _, err := json.Marshal(r); err != nil {
			t.Fatal(err)
		}
		if r.CPU != nil && (r.CPU.Used < 0 || r.CPU.Used > r.CPU.Total) || r.Memory != nil && (r.Memory.Used < 0 || r.Memory.Used > r.Memory.Total) {
			t.Errorf("CPU %+v, memory %+v", r.CPU, r.Memory)
		}
	})
}
