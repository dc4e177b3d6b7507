package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// group is a cgroup in the unified (v2) hierarchy. The rig uses it to list, freeze and kill the
// processes that it started, and sets no resource limits by default.
type group struct {
	// path is relative to the root of each hierarchy. It has a leading slash, which is the form
	// that dockerd's --cgroup-parent expects.
	path string
}

// cgroupRoot returns the mount point of the unified hierarchy. That is /sys/fs/cgroup on current
// systems, and a subdirectory of it on systems whose controllers still use cgroup v1.
func cgroupRoot() (string, error) {
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		var st unix.Statfs_t
		if err := unix.Statfs(dir, &st); err == nil && st.Type == unix.CGROUP2_SUPER_MAGIC {
			return dir, nil
		}
	}
	return "", errors.New("find cgroups: no version 2 hierarchy at /sys/fs/cgroup or /sys/fs/cgroup/unified")
}

func newGroup(path string) (*group, error) {
	root, err := cgroupRoot()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Join(root, path), 0o755); err != nil {
		return nil, fmt.Errorf("create cgroup %s: %w", path, err)
	}
	return &group{path: path}, nil
}

// openLeaf creates and opens a child cgroup to start a process in. With controllers enabled, cgroup v2
// forbids processes in a group that has children.
func (g *group) openLeaf(name string) (*os.File, error) {
	child, err := newGroup(filepath.Join(g.path, name))
	if err != nil {
		return nil, err
	}
	root, err := cgroupRoot()
	if err != nil {
		return nil, err
	}
	f, err := os.Open(filepath.Join(root, child.path))
	if err != nil {
		return nil, fmt.Errorf("open cgroup: %w", err)
	}
	return f, nil
}

// kill kills every process in the group and its descendants, and waits until all have exited. It
// does not reap them.
func (g *group) kill(ctx context.Context) error {
	root, err := cgroupRoot()
	if err != nil {
		return err
	}
	dir := filepath.Join(root, g.path)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		// Kernels before 5.14 have no cgroup.kill, so each process is also killed individually. The
		// next iteration catches any process that was forked in the meantime.
		_ = os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0)
		pids, err := g.pids()
		if err != nil {
			return err
		}
		if len(pids) == 0 {
			return nil
		}
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		g.thaw()
		select {
		case <-ctx.Done():
			return fmt.Errorf("kill cgroup %s, processes %v left: %w", g.path, pids, ctx.Err())
		case <-tick.C:
		}
	}
}

// freeze freezes or thaws every process in the group and its descendants, and waits until the
// kernel reports the new state.
func (g *group) freeze(ctx context.Context, frozen bool) error {
	root, err := cgroupRoot()
	if err != nil {
		return err
	}
	word, dir := "0", filepath.Join(root, g.path)
	if frozen {
		word = "1"
	}
	if err := os.WriteFile(filepath.Join(dir, "cgroup.freeze"), []byte(word), 0); err != nil {
		return fmt.Errorf("freeze cgroup %s: %w", g.path, err)
	}
	return WaitFor(ctx, "cgroup "+g.path+" to be frozen: "+word, func(context.Context) (bool, string) {
		events, err := os.ReadFile(filepath.Join(dir, "cgroup.events"))
		if err != nil {
			return false, err.Error()
		}
		return strings.Contains(string(events), "frozen "+word+"\n"), string(events)
	})
}

// thaw thaws the group in the cgroup v1 freezer, if the machine has one. While frozen there, the
// processes of a paused container do not act on SIGKILL.
func (g *group) thaw() {
	_ = filepath.WalkDir(filepath.Join("/sys/fs/cgroup/freezer", g.path), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "freezer.state" {
			_ = os.WriteFile(path, []byte("THAWED"), 0) // the group may have been removed
		}
		return nil
	})
}

// pids lists the processes in the group and its descendants, except zombies.
func (g *group) pids() ([]int, error) {
	root, err := cgroupRoot()
	if err != nil {
		return nil, err
	}
	var pids []int
	err = filepath.WalkDir(filepath.Join(root, g.path), func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || d.Name() != "cgroup.procs" {
			return err
		}
		data, _ := os.ReadFile(path) // fails if the group has just been removed
		for line := range strings.FieldsSeq(string(data)) {
			if pid, err := strconv.Atoi(line); err == nil && pid > 0 && !zombie(pid) {
				pids = append(pids, pid)
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list processes of cgroup %s: %w", g.path, err)
	}
	return pids, nil
}

func zombie(pid int) bool {
	state := processState(pid)
	return state == 'Z' || state == 0
}

// processState returns the state letter from /proc/PID/stat (R, S, D, T or Z), or 0 if the process
// does not exist.
func processState(pid int) byte {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	// The state follows the command name, which may itself contain parentheses.
	_, rest, found := strings.Cut(string(stat[bytes.LastIndexByte(stat, ')')+1:]), " ")
	if !found || rest == "" {
		return 0
	}
	return rest[0]
}

// remove deletes the group and its descendants from every hierarchy. The container runtime also
// creates them in the v1 hierarchies, if the machine has any.
func (g *group) remove(ctx context.Context) error {
	roots, err := filepath.Glob("/sys/fs/cgroup/*")
	if err != nil {
		return fmt.Errorf("list cgroup hierarchies: %w", err)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		var last error
		for _, root := range append(roots, "/sys/fs/cgroup") {
			last = errors.Join(last, removeTree(filepath.Join(root, g.path)))
		}
		if last == nil {
			return nil
		}
		select { // a group stays busy for a moment after its processes are killed
		case <-ctx.Done():
			return fmt.Errorf("remove cgroup %s: %w", g.path, last)
		case <-tick.C:
		}
	}
}

// removeTree removes a cgroup directory, children first. It uses rmdir, because the files in a
// cgroup cannot be unlinked.
func removeTree(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := removeTree(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	if err := syscall.Rmdir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", dir, err)
	}
	return nil
}

// LimitFreeMemory leaves the node's containers only the given number of bytes beyond their current usage, until lift is
// called. With cgroup v2, the limit also covers the node's other processes.
func (n *Node) LimitFreeMemory(free int) (lift func() error, err error) {
	for _, version := range []struct{ root, usage, limit, unlimited string }{
		{"/sys/fs/cgroup", "memory.current", "memory.max", "max"},
		{"/sys/fs/cgroup/memory", "memory.usage_in_bytes", "memory.limit_in_bytes", "-1"},
	} {
		dir := filepath.Join(version.root, n.group.path)
		usage, err := os.ReadFile(filepath.Join(dir, version.usage))
		if err != nil {
			continue
		}
		used, err := strconv.Atoi(strings.TrimSpace(string(usage)))
		if err != nil {
			return nil, fmt.Errorf("read the memory usage of %s: %w", n.Name, err)
		}
		set := func(limit string) error { return os.WriteFile(filepath.Join(dir, version.limit), []byte(limit), 0) }
		return func() error { return set(version.unlimited) }, set(strconv.Itoa(used + free))
	}
	return nil, fmt.Errorf("limit the memory of %s: it has no memory cgroup", n.Name)
}
