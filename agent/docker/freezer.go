package docker

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// isFrozen reports whether the kernel has frozen a container. The engine does not always know that: if dockerd ends
// while containerd pauses a container, the next dockerd reports the container as running.
//
// It takes the machine's root directory, and the container's ID and process. It returns false if it cannot tell.
func isFrozen(root fs.FS, id string, pid int) bool {
	groups, err := fs.ReadFile(root, fmt.Sprintf("proc/%d/cgroup", pid))
	if err != nil {
		return false
	}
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
			return hasContent(root, path.Join("sys/fs/cgroup/freezer", group, "freezer.state"), "FROZEN")
		case "": // cgroup v2, which the kernel lists last
			return hasContent(root, path.Join("sys/fs/cgroup", group, "cgroup.freeze"), "1")
		}
	}
	return false
}

func hasContent(root fs.FS, file, want string) bool {
	content, err := fs.ReadFile(root, file)
	return err == nil && strings.TrimSpace(string(content)) == want
}
