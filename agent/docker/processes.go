package docker

import (
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

var _ engine.ProcessLister = (*Engine)(nil)

const (
	// maxProcesses limits the processes of a container that Processes reads.
	maxProcesses = 256
	// clockTick is the unit of the times in /proc.
	clockTick = 10 * time.Millisecond
	// startTimeField is the index of starttime among the fields of /proc/PID/stat that follow the program's name.
	startTimeField = 19
)

// Processes implements engine.ProcessLister. Healthchecks and docker exec are no descendants of the main process.
func (*Engine) Processes(c *engine.Container) iter.Seq[engine.Process] {
	return func(yield func(engine.Process) bool) {
		queue := []string{strconv.Itoa(c.PID)}
		_, began := readProcess(queue[0])
		for i := 0; i < min(len(queue), maxProcesses); i++ {
			program, started := readProcess(queue[i])
			directory, err := os.Readlink("/proc/" + queue[i] + "/cwd")
			isInit := slices.Contains([]string{"docker-init", "tini", "dumb-init"}, program)
			if err == nil && !isInit && !yield(engine.Process{Directory: directory, Delay: started - began}) {
				return
			}
			queue = append(queue, childProcesses(queue[i])...)
		}
	}
}

// readProcess returns the program of a process, and its start as the time since the boot. Both are zero if the process
// has exited.
func readProcess(pid string) (program string, started time.Duration) {
	stat, _ := os.ReadFile("/proc/" + pid + "/stat")
	head, tail, _ := strings.CutLast(string(stat), ")")
	_, program, _ = strings.Cut(head, "(")
	if fields := strings.Fields(tail); len(fields) > startTimeField {
		ticks, _ := strconv.ParseInt(fields[startTimeField], 10, 64)
		started = time.Duration(ticks) * clockTick
	}
	return program, started
}

// childProcesses returns the IDs of the processes that any thread of a process has started.
func childProcesses(pid string) (children []string) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%s/task/*/children", pid)) // the pattern is valid
	for _, file := range files {
		list, _ := os.ReadFile(file) // the thread may have exited
		children = append(children, strings.Fields(string(list))...)
	}
	return children
}
