package docker

import "slices"

// UnmountedAbove returns a mount point that the fstab file lists, that the path depends on, and
// that has nothing mounted in this process's namespace. It returns "" if there is none.
func UnmountedAbove(fstab, path string) (string, error) {
	resolved, links := resolvePath(path) // first, because it triggers automounts
	mounts, err := readMountTable()
	if err != nil {
		return "", err
	}
	points, err := readFstab(fstab)
	for _, point := range points {
		if mounts.has(point) { // do not touch unrelated network file systems, which may hang
			continue
		}
		point, _ = resolvePath(point)
		below := func(p string) bool { return isWithin(p, point) }
		if point != "/" && !mounts.has(point) && (below(resolved) || slices.ContainsFunc(links, below)) {
			return point, nil
		}
	}
	return "", err
}
