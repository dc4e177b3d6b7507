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
	// maxDescriptors limits the open files of a container that WrittenFiles reads.
	maxDescriptors = 1024
	// clockTick is the unit of the times in /proc.
	clockTick = 10 * time.Millisecond
	// startTimeField is the index of starttime among the fields of /proc/PID/stat that follow the program's name.
	startTimeField = 19
)

// Processes implements engine.ProcessLister.
func (*Engine) Processes(c *engine.Container) iter.Seq[engine.Process] {
	return func(yield func(engine.Process) bool) {
		_, began := readProcess(strconv.Itoa(c.PID))
		for pid := range descendants(c.PID) {
			program, started := readProcess(pid)
			directory, err := os.Readlink("/proc/" + pid + "/cwd")
			isInit := slices.Contains([]string{"docker-init", "tini", "dumb-init"}, program)
			if err == nil && !isInit && !yield(engine.Process{Directory: directory, Delay: started - began}) {
				return
			}
		}
	}
}

// WrittenFiles implements engine.ProcessLister.
func (*Engine) WrittenFiles(c *engine.Container) (files []string) {
	left := maxDescriptors
	for pid := range descendants(c.PID) {
		links, _ := filepath.Glob("/proc/" + pid + "/fd/*") // the pattern is valid
		links = links[:min(len(links), left)]
		for _, link := range links {
			if file := writtenFile(link); file != "" {
				files = append(files, file)
			}
		}
		if left -= len(links); left == 0 {
			break
		}
	}
	return files
}

// writtenFile returns the file to which a link in /proc/PID/fd leads, if it is open for writing. It does not follow the
// link, because a network file system may hang.
func writtenFile(link string) string {
	info, err := os.Lstat(link)
	if err != nil || info.Mode()&0o200 == 0 {
		return ""
	}
	file, _ := os.Readlink(link) // the process may have closed it
	if !strings.HasPrefix(file, "/") || strings.HasPrefix(file, "/dev/") || strings.HasSuffix(file, " (deleted)") {
		return ""
	}
	return file
}

// descendants yields the IDs of a process and its descendants, parents first. Healthchecks and docker exec are no
// descendants of a container's main process.
func descendants(pid int) iter.Seq[string] {
	return func(yield func(string) bool) {
		queue := []string{strconv.Itoa(pid)}
		for i := 0; i < min(len(queue), maxProcesses) && yield(queue[i]); i++ {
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
