// Package usage reads the CPU time and the memory that the processes of a rig node use.
package usage

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// NodeCPUTime returns the CPU time of the rig's first node: the orchestrator, the engine and the containers. It
// reads the node's cgroup, so it includes processes that have exited.
func NodeCPUTime(t rig.TB, r *rig.Rig) time.Duration {
	t.Helper()
	root := "/sys/fs/cgroup/unified" // exists if the controllers use cgroup v1
	if _, err := os.Stat(root); err != nil {
		root = "/sys/fs/cgroup"
	}
	return time.Duration(readNumber(t, filepath.Join(root, cgroup(r), "cpu.stat"), "usage_usec")) * time.Microsecond
}

// cgroup returns the cgroup v2 path of the rig's first node.
func cgroup(r *rig.Rig) string { return filepath.Join("/", r.ID, r.Node().Name) }

// Counted reports whether NodeCPUTime includes a process.
func Counted(r *rig.Rig, pid int) bool {
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return err == nil && strings.Contains(string(groups), "0::"+cgroup(r)+"/")
}

// Processes returns the processes of the rig's first node that run the given binary.
func Processes(t rig.TB, r *rig.Rig, binary string) []int {
	t.Helper()
	want := rig.Must[os.FileInfo](t)(os.Stat(binary))
	var pids []int
	for _, entry := range rig.Must[[]os.DirEntry](t)(os.ReadDir("/proc")) {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || !Counted(r, pid) {
			continue
		}
		if program, err := os.Stat(fmt.Sprintf("/proc/%d/exe", pid)); err == nil && os.SameFile(program, want) {
			pids = append(pids, pid)
		}
	}
	if len(pids) == 0 {
		t.Fatal("no process of the node runs " + binary)
	}
	return pids
}

// MemoryMiB returns the sum of the processes' proportional set sizes, which counts a shared page once.
func MemoryMiB(t rig.TB, pids []int) float64 {
	t.Helper()
	var kibibytes int64
	for _, pid := range pids {
		kibibytes += readNumber(t, fmt.Sprintf("/proc/%d/smaps_rollup", pid), "Pss:")
	}
	return float64(kibibytes) / 1024
}

// readNumber returns the second field of the line that starts with key.
func readNumber(t rig.TB, path, key string) int64 {
	t.Helper()
	for line := range strings.Lines(string(rig.Must[[]byte](t)(os.ReadFile(path)))) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == key {
			return rig.Must[int64](t)(strconv.ParseInt(fields[1], 10, 64))
		}
	}
	t.Fatal(path + " has no line " + key)
	return 0
}
