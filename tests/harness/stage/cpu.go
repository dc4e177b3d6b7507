package stage

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// CPUTime returns the CPU time that a process has used, without its children. It reads the
// process's CPU clock, which is more precise than /proc. See clock_getcpuclockid(3).
func CPUTime(t rig.TB, pid int) time.Duration {
	t.Helper()
	const schedulerClock = 2
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &used); err != nil { //nolint:gosec // A PID has at most 22 bits.
		t.Fatal(fmt.Errorf("read the CPU time of process %d: %w", pid, err))
	}
	return time.Duration(used.Nano())
}

// IdleCPUTime waits until a process has used almost no CPU for half a second, and returns its
// CPUTime.
func IdleCPUTime(t rig.TB, pid int) time.Duration {
	t.Helper()
	for {
		before := CPUTime(t, pid)
		Pass(t, 500*time.Millisecond)
		if now := CPUTime(t, pid); now-before < 4*time.Millisecond {
			return now
		}
	}
}
