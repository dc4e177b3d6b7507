package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/desired"
)

// Sources checks that the disks behind a container's bind mounts are mounted on the host. Without
// the check, the engine would start the container on an empty directory of the parent file system.
//
// Two kinds of path are expected to be mount points: paths listed in /etc/fstab, and mount points
// that held a bind source at an earlier container start. The latter are remembered in one file
// each, which an operator can remove.
type Sources struct {
	engine *Engine
	dir    string // holds the remembered mount points
	fstab  string
}

// HostPaths returns Sources as an interface.
func (e *Engine) HostPaths(dir string) engine.HostPaths { return e.Sources(dir) }

// Sources returns a checker that remembers mount points in dir.
func (e *Engine) Sources(dir string) *Sources {
	return &Sources{engine: e, dir: dir, fstab: "/etc/fstab"}
}

// CheckSources implements engine.SourceChecker.
func (s *Sources) CheckSources(ctx context.Context, spec engine.ContainerSpec) error {
	var sources []string
	for _, m := range spec.Container.Mounts {
		switch {
		case m.Kind == desired.BindMount:
			sources = append(sources, m.Source)
		case m.Kind == desired.VolumeMount && m.Volume != "":
			// Inspect the existing volume, because its options apply and may differ from the
			// compose file's.
			res, err := s.engine.api().VolumeInspect(ctx, spec.Volumes[m.Volume], client.VolumeInspectOptions{})
			if err != nil {
				return fmt.Errorf("inspect volume %s: %w", spec.Volumes[m.Volume], translate(err))
			}
			if device := boundPath(res.Volume); device != "" {
				sources = append(sources, device)
			}
		}
	}
	if len(sources) == 0 {
		return nil
	}
	host, err := s.inspectHost(ctx, sources)
	if err != nil {
		return err
	}
	remembered, err := s.remembered()
	if err != nil {
		return err
	}
	for _, source := range sources {
		missing := func(point string) bool { return host.dependsOn(source, point) && !host.mounts.has(point) }
		if i := slices.IndexFunc(host.fstab, missing); i >= 0 {
			return fmt.Errorf("bind source %s is on %s, which is not mounted: mount it, or if the data has moved, remove that entry from %s",
				source, host.fstab[i], s.fstab)
		}
		if i := slices.IndexFunc(remembered, missing); i >= 0 {
			return fmt.Errorf("bind source %s is on %s, which is not mounted: mount it, or if the data has moved, run rm %s",
				source, remembered[i], s.fileOf(remembered[i]))
		}
	}
	for _, source := range sources {
		if root := spec.HostRoots[source]; root != "" {
			if err := s.checkRootVolume(ctx, source, root); err != nil {
				return err
			}
		}
	}
	return s.remember(host, sources, remembered)
}

// checkRootVolume checks that a bind source's disk is visible through its root volume (the volume
// that exposes the allowed host directory; see hostroot.go). If the host's mounts are not shared, a
// root volume that is already mounted does not show disks that were mounted later.
func (s *Sources) checkRootVolume(ctx context.Context, source, root string) error {
	res, err := s.engine.api().VolumeInspect(ctx, request.RootVolume(root), client.VolumeInspectOptions{})
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("inspect volume %s: %w", request.RootVolume(root), translate(err))
	}
	host, err := s.inspectHost(ctx, []string{source, root, res.Volume.Mountpoint})
	if err != nil {
		return err
	}
	root, mirror := host.resolved(root), host.resolved(res.Volume.Mountpoint)
	if !host.mounts.has(mirror) {
		return nil
	}
	for _, m := range host.mounts {
		if isWithin(m.point, root) && host.dependsOn(source, m.point) && !host.mounts.has(filepath.Join(mirror, request.BelowRoot(m.point, root))) {
			return fmt.Errorf("bind source %s is on %s, which was mounted after volume %s and is not visible in it: "+
				"stop the containers that use the volume (docker ps --filter volume=%[3]s)",
				source, m.point, res.Volume.Name)
		}
	}
	return nil
}

// RememberRunning records the mount points that hold the bind sources of the cluster's running
// containers. An earlier JACO version may have started those containers without recording their
// mount points.
func (s *Sources) RememberRunning(ctx context.Context) error {
	containers, err := s.engine.ListAll(ctx)
	if err != nil {
		return err
	}
	volumes, err := s.engine.api().VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return translate(err)
	}
	devices := map[string]string{}
	for _, v := range volumes.Items {
		devices[v.Name] = boundPath(v)
	}
	var sources []string
	for _, c := range containers {
		if c.Labels[engine.LabelCluster] != s.engine.cluster || c.Status != engine.StatusRunning {
			continue
		}
		for _, m := range c.Mounts {
			switch device := devices[m.Volume]; {
			case m.Volume == "":
				sources = append(sources, m.Source)
			case device != "":
				subpath, err := s.engine.subpathAt(ctx, c.ID, m.Target)
				if err != nil {
					return err
				}
				sources = append(sources, filepath.Join(device, subpath))
			}
		}
	}
	if len(sources) == 0 {
		return nil
	}
	host, err := s.inspectHost(ctx, sources)
	if err != nil {
		return err
	}
	remembered, err := s.remembered()
	if err != nil {
		return err
	}
	return s.remember(host, sources, remembered)
}

// subpathAt returns the subpath of the volume that a container mounts at the given target path, or
// "" if the mount has no subpath.
func (e *Engine) subpathAt(ctx context.Context, id, target string) (string, error) {
	res, err := e.api().ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil || res.Container.HostConfig == nil {
		return "", translate(err)
	}
	for _, m := range res.Container.HostConfig.Mounts {
		if m.Target == target && m.VolumeOptions != nil {
			return m.VolumeOptions.Subpath, nil
		}
	}
	return "", nil
}

// boundPath returns the host path that a volume binds with driver_opts, or "" for other volumes.
func boundPath(v volume.Volume) string {
	options := strings.Split(v.Options["o"], ",")
	if v.Driver != "local" || !filepath.IsAbs(v.Options["device"]) || !slices.Contains(options, "bind") && !slices.Contains(options, "rbind") {
		return ""
	}
	return v.Options["device"]
}

// hostState is a snapshot of the host's mounts as the engine sees them.
type hostState struct {
	mounts mountTable
	fstab  []string
	// paths maps each bind source to the symbolic links that its path passes through, followed by
	// its resolved path.
	paths map[string][]string
}

// resolved returns the path of a source without symbolic links.
func (h *hostState) resolved(source string) string {
	paths := h.paths[source]
	return paths[len(paths)-1]
}

// dependsOn reports whether a source is reached through a mount point.
func (h *hostState) dependsOn(source, point string) bool {
	return point != "/" && slices.ContainsFunc(h.paths[source], func(path string) bool { return isWithin(path, point) })
}

// inspectHost resolves the bind sources and reads the mount tables, in the engine's mount
// namespace. If that namespace is not accessible, it uses jacod's own namespace, which also
// receives the host's mounts.
func (s *Sources) inspectHost(ctx context.Context, sources []string) (*hostState, error) {
	inspect := func() (host *hostState, err error) {
		host = &hostState{paths: map[string][]string{}}
		for _, source := range sources { // resolve before reading the mounts, because resolving triggers automounts
			resolved, links := resolvePath(source)
			host.paths[source] = append(links, resolved)
		}
		if host.mounts, err = readMountTable(); err != nil {
			return nil, err
		}
		host.fstab, err = readFstab(s.fstab)
		for i, point := range host.fstab {
			if !host.mounts.has(point) { // resolve only unmounted points; a mounted network file system may hang
				host.fstab[i], _ = resolvePath(point)
			}
		}
		return host, err
	}
	host, err := inEngineNamespace(ctx, s.engine, inspect)
	if errors.Is(err, errNamespace) {
		host, err = onNewThread(ctx, inspect)
	}
	if err != nil {
		return nil, fmt.Errorf("check that the disk of bind source %s is mounted: %w", strings.Join(sources, ", "), err)
	}
	return host, nil
}

// mountFileSuffix ends the name of each file that records a mount point. It distinguishes those
// files from the temporary files of unfinished writes.
const mountFileSuffix = ".path"

func (s *Sources) fileOf(point string) string {
	return filepath.Join(s.dir, request.PathHash(point)+mountFileSuffix)
}

// remembered returns the mount points that held a bind source at an earlier start.
func (s *Sources) remembered() ([]string, error) {
	files, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the remembered mount points: %w", err)
	}
	var points []string
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), mountFileSuffix) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(s.dir, file.Name()))
		if err != nil {
			return nil, fmt.Errorf("read the remembered mount points: %w", err)
		}
		if point := strings.TrimSuffix(string(text), "\n"); filepath.IsAbs(point) {
			points = append(points, point)
		}
	}
	return points, nil
}

// remember stores the mount points that the sources depend on and that are not known yet.
func (s *Sources) remember(host *hostState, sources, known []string) error {
	for _, m := range host.mounts {
		if slices.Contains(known, m.point) || !slices.ContainsFunc(sources, func(source string) bool { return host.dependsOn(source, m.point) }) {
			continue
		}
		err := os.MkdirAll(s.dir, 0o700)
		if err == nil {
			err = atomicfile.Write(s.fileOf(m.point), []byte(m.point+"\n"))
		}
		if err != nil {
			return fmt.Errorf("remember mount point %s: %w", m.point, err)
		}
	}
	return nil
}
