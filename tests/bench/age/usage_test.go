package age

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// usage is the cost of an operation to one process.
type usage struct {
	cpu  time.Duration
	peak float64 // resident memory in MiB, including mapped files
}

// worst returns the larger CPU time and the larger peak of two measurements.
func (u usage) worst(other usage) usage { return usage{max(u.cpu, other.cpu), max(u.peak, other.peak)} }

func (u usage) String() string { return fmt.Sprintf("%.3f CPU s, %.0f MiB", u.cpu.Seconds(), u.peak) }

func (u usage) report(b *testing.B, name string) {
	b.Helper()
	b.ReportMetric(u.cpu.Seconds(), "cpu-s/"+name)
	b.ReportMetric(u.peak, "MiB/"+name)
}

// usageOf returns the cost of a node's jacod since it started.
func usageOf(b *testing.B, m stage.Member) usage {
	b.Helper()
	pid := m.Proc().PID
	return usage{stage.CPUTime(b, pid), rig.Must[float64](b)(peakOf(pid))}
}

// measure starts a measurement of a node's jacod. The returned function reports the cost since then.
func measure(b *testing.B, m stage.Member) func() usage {
	b.Helper()
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", m.Proc().PID), []byte(resetPeak), 0); err != nil {
		b.Fatal(err)
	}
	before := usageOf(b, m)
	return func() usage {
		after := usageOf(b, m)
		return usage{after.cpu - before.cpu, after.peak}
	}
}

// peakOf returns the peak resident memory of a process in MiB.
func peakOf(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(value, &kib)
	return kib / 1024, err
}

// runJaco runs jaco against a node, and returns its output and its cost. It polls the peak, because
// the peak in a child's rusage includes the memory of its parent.
func runJaco(b *testing.B, m stage.Member, args ...string) ([]byte, usage) {
	b.Helper()
	command := exec.CommandContext(b.Context(), rig.Must[string](b)(rig.Bin("jaco")), append([]string{"--socket", m.Socket}, args...)...)
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	if err := command.Start(); err != nil {
		b.Fatal(err)
	}
	var cost usage
	ticker := time.NewTicker(2 * time.Millisecond)
	defer ticker.Stop()
	for ; ; <-ticker.C {
		peak, err := peakOf(command.Process.Pid)
		if err != nil { // the process has exited
			break
		}
		cost.peak = peak
	}
	if err := command.Wait(); err != nil {
		b.Fatalf("jaco %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	cost.cpu = command.ProcessState.UserTime() + command.ProcessState.SystemTime()
	return stdout.Bytes(), cost
}
