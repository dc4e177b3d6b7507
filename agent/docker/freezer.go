package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
)

// isFrozen reports whether the kernel has frozen a container. The engine does not always know that: if dockerd ends
// while containerd pauses a container, the next dockerd reports the container as running.
//
// It takes the machine's root directory, and the container's ID and process. It returns false if it cannot tell.
func isFrozen(root fs.FS, id string, pid int) bool {
	f, found := findFreezer(root, id, fmt.Sprintf("proc/%d/cgroup", pid))
	if !found {
		return false
	}
	content, err := fs.ReadFile(root, f.file)
	return err == nil && strings.TrimSpace(string(content)) == f.frozen
}

// unpauseBlocked resumes a container for which an unpause request has timed out.
//
// If a pause freezes a healthcheck that is just starting, dockerd waits for that process while it holds the container's
// lock. Thawing the control group releases the lock. The engine then still lists the container as paused, and accepts
// an unpause only for a frozen group.
func (e *Engine) unpauseBlocked(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unpauseTimeout)
	defer cancel()
	if err := setFrozen("/", id, false); err != nil {
		return fmt.Errorf("the engine does not respond, and the container cannot be thawed: %w", err)
	}
	if c, err := e.Inspect(ctx, id); err != nil || c.Status != engine.StatusPaused {
		return err
	}
	err := setFrozen("/", id, true)
	if err == nil {
		_, err = e.api().ContainerUnpause(ctx, id, client.ContainerUnpauseOptions{})
	}
	return errors.Join(translate(err), setFrozen("/", id, false))
}

// setFrozen freezes or thaws a container without the engine. It takes the machine's root directory.
func setFrozen(root, id string, frozen bool) error {
	files := os.DirFS(root)
	processes, _ := fs.Glob(files, "proc/[0-9]*/cgroup") // the pattern is valid
	for _, groups := range processes {
		f, found := findFreezer(files, id, groups)
		if !found {
			continue
		}
		state := f.thawed
		if frozen {
			state = f.frozen
		}
		return os.WriteFile(filepath.Join(root, f.file), []byte(state), 0o600)
	}
	return errors.New("found no process of the container")
}

// freezer is the file that freezes a control group, with its two contents.
type freezer struct{ file, frozen, thawed string }

// findFreezer returns the freezer of a container, if the file with a process's control groups names that container.
func findFreezer(root fs.FS, id, groupsFile string) (_ freezer, found bool) {
	groups, _ := fs.ReadFile(root, groupsFile) // the process may have ended
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // hierarchy, controllers and path
		if len(fields) < 3 {
			continue
		}
		folders := strings.Split(fields[2], "/")
		at := slices.IndexFunc(folders, func(folder string) bool { return strings.Contains(folder, id) })
		if at < 0 {
			continue
		}
		group := path.Join(folders[:at+1]...) // the process may be in a child group
		switch fields[1] {
		case "freezer": // cgroup v1
			return freezer{path.Join("sys/fs/cgroup/freezer", group, "freezer.state"), "FROZEN", "THAWED"}, true
		case "": // cgroup v2, which the kernel lists last
			return freezer{path.Join("sys/fs/cgroup", group, "cgroup.freeze"), "1", "0"}, true
		}
	}
	return freezer{}, false
}
