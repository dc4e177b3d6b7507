package agent

import (
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"time"
)

// oomKillWindow is how long after the kernel has killed a process the exit of a container is attributed to that kill.
// A machine without free memory can stall for a long time.
const oomKillWindow = time.Minute

// OOMKills notices when the kernel kills a process for lack of memory. Docker reports such a kill only reliably if the
// container has reached its own limit. OOMKills is safe for concurrent use.
type OOMKills struct {
	Proc fs.FS // os.DirFS("/proc")

	mu      sync.Mutex // guards the fields below
	count   uint64
	isKnown bool
	risenAt time.Time
}

// Recent reports whether the kernel has killed a process within the last minute. Call it regularly, because the kernel
// only counts the kills. It returns false if it cannot read the count.
func (k *OOMKills) Recent(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if count, found := readOOMKills(k.Proc); found {
		if k.isKnown && count > k.count {
			k.risenAt = now
		}
		k.count = count
		k.isKnown = true
	}
	return now.Sub(k.risenAt) < oomKillWindow
}

func readOOMKills(proc fs.FS) (count uint64, found bool) {
	data, err := fs.ReadFile(proc, "vmstat")
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(data)) {
		if text, isCount := strings.CutPrefix(line, "oom_kill "); isCount {
			count, err = strconv.ParseUint(strings.TrimSpace(text), 10, 64)
			return count, err == nil
		}
	}
	return 0, false
}
