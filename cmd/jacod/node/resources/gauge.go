// Package resources measures the machine's CPU, memory and disk use for heartbeats, and manages the
// disk space that is reserved so that jacod can keep writing on a full disk.
package resources

import (
	"io/fs"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/liveness"
)

// resourcesCacheTTL is how long a reading of the machine's resources is cached. It is also the
// period over which CPU use is averaged.
const resourcesCacheTTL = 10 * time.Second

// Gauge measures the machine's CPU, memory and disk use for heartbeats. It has no timer, so
// it never wakes an idle node. The zero value is ready to use.
type Gauge struct {
	mu     sync.Mutex // guards the fields below
	readAt time.Time
	cpu    cpuTimes
	last   liveness.Resources
}

// Read returns the machine's resource use, which may be resourcesCacheTTL old. proc is the /proc
// file system. CPU use is unknown until the second reading.
func (g *Gauge) Read(proc fs.FS, dataDir string, now time.Time) liveness.Resources {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.readAt.IsZero() && now.Sub(g.readAt) < resourcesCacheTTL {
		return g.last
	}
	// An unreadable file is parsed as empty, which leaves its resource unknown.
	stat, _ := fs.ReadFile(proc, "stat")
	meminfo, _ := fs.ReadFile(proc, "meminfo")
	cpu := parseCPUTimes(string(stat))
	g.last = liveness.Resources{CPU: cpu.since(g.cpu), Memory: parseMemory(string(meminfo)), Disk: diskUse(dataDir)}
	g.readAt, g.cpu = now, cpu
	return g.last
}

// cpuTimes holds the cumulative times of all cores, in clock ticks. It is zero if they are unknown.
type cpuTimes struct {
	busy, total float64
	cores       int
}

// parseCPUTimes parses /proc/stat, as described in proc_stat(5).
func parseCPUTimes(stat string) cpuTimes {
	// The columns after steal count guest time, which user and nice already include.
	const idle, iowait, steal = 3, 4, 7
	var times cpuTimes
	for line := range strings.Lines(stat) {
		if !strings.HasPrefix(line, "cpu") {
			break
		}
		columns, isSum := strings.CutPrefix(line, "cpu ")
		if !isSum {
			times.cores++
			continue
		}
		for i, field := range strings.Fields(columns) {
			ticks, err := strconv.ParseUint(field, 10, 64)
			if err != nil {
				return cpuTimes{}
			}
			if i > steal {
				break
			}
			times.total += float64(ticks)
			if i != idle && i != iowait {
				times.busy += float64(ticks)
			}
		}
	}
	return times
}

// since returns the average number of busy cores since an earlier reading, or nil if it is unknown.
func (t cpuTimes) since(earlier cpuTimes) *liveness.Amount[float64] {
	if earlier.total == 0 || t.total <= earlier.total || t.cores == 0 {
		return nil
	}
	// The share can leave the range, because the kernel's iowait counter can decrease.
	share := min(max((t.busy-earlier.busy)/(t.total-earlier.total), 0), 1)
	return &liveness.Amount[float64]{Used: math.Round(100*share*float64(t.cores)) / 100, Total: float64(t.cores)}
}

// parseMemory parses /proc/meminfo. It returns nil if the total or the available memory is missing.
func parseMemory(meminfo string) *liveness.Amount[int64] {
	bytesOf := func(name string) int64 {
		for line := range strings.Lines(meminfo) {
			if value, found := strings.CutPrefix(line, name+":"); found {
				const maxBits = 53 // so that the number of bytes fits an int64
				if kib, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, maxBits); err == nil {
					return kib << 10
				}
			}
		}
		return -1
	}
	total, available := bytesOf("MemTotal"), bytesOf("MemAvailable")
	if total <= 0 || available < 0 {
		return nil
	}
	return &liveness.Amount[int64]{Used: max(total-available, 0), Total: total}
}

// diskUse returns the use of the file system that holds directory, or nil if it is unknown. As in
// df, the total excludes free space that is reserved for root.
func diskUse(directory string) *liveness.Amount[int64] {
	var stat unix.Statfs_t
	if err := unix.Statfs(directory, &stat); err != nil || stat.Blocks == 0 {
		return nil
	}
	bytesOf := func(blocks uint64) int64 { return int64(float64(blocks) * float64(stat.Frsize)) }
	used := bytesOf(stat.Blocks - stat.Bfree)
	return &liveness.Amount[int64]{Used: used, Total: used + bytesOf(stat.Bavail)}
}

// DiskUsed returns the result of diskUse in whole percent, rounded up.
func DiskUsed(directory string) *float64 {
	use := diskUse(directory)
	if use == nil {
		return nil
	}
	return new(math.Ceil(use.Percent()))
}
