package docker

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mountEntry is one line of the kernel's mount table.
type mountEntry struct {
	point  string
	fsType string
	shared bool // mounts and unmounts below this point propagate to its peer mounts
}

type mountTable []mountEntry

// unescapePath decodes a path in mountinfo or fstab.
var unescapePath = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace

// readMountTable returns the mounts of the calling thread's namespace.
func readMountTable() (mountTable, error) {
	text, err := os.ReadFile("/proc/thread-self/mountinfo")
	if err != nil {
		return nil, err
	}
	return parseMountTable(string(text)), nil
}

// parseMountTable parses the text of a mountinfo file.
func parseMountTable(text string) mountTable {
	const pointField, firstOptionalField = 4, 6
	var table mountTable
	for line := range strings.Lines(text) {
		head, tail, _ := strings.Cut(line, " - ")
		fsType, _, _ := strings.Cut(tail, " ")
		fields := strings.Split(head, " ")
		if len(fields) < firstOptionalField {
			continue
		}
		table = append(table, mountEntry{
			point:  unescapePath(fields[pointField]),
			fsType: fsType,
			shared: slices.ContainsFunc(fields[firstOptionalField:], func(f string) bool { return strings.HasPrefix(f, "shared:") }),
		})
	}
	return table
}

// has reports whether a file system is mounted at exactly this path.
func (t mountTable) has(point string) bool {
	return slices.ContainsFunc(t, func(m mountEntry) bool { return m.point == point })
}

// onNetwork reports whether a path without symbolic links is on a network file system. Of several
// mounts on one point, the last hides the others.
func (t mountTable) onNetwork(path string) bool {
	var deepest mountEntry
	for _, m := range t {
		if isWithin(path, m.point) && len(m.point) >= len(deepest.point) {
			deepest = m
		}
	}
	return slices.Contains(networkFileSystems, deepest.fsType)
}

// isWithin reports whether a path is equal to the given directory or lies inside it. Both must be
// clean and absolute.
func isWithin(path, dir string) bool {
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}

// readFstab returns the mount points that an fstab file declares. A missing file declares none.
func readFstab(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var points []string
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) >= 3 && !strings.HasPrefix(fields[0], "#") && filepath.IsAbs(fields[1]) && fields[2] != "swap" && fields[2] != "ignore" {
			points = append(points, filepath.Clean(unescapePath(fields[1])))
		}
	}
	return points, err
}

// maxLinks is the kernel's limit on symbolic links in one path.
const maxLinks = 40

// resolvePath follows the symbolic links in an absolute path and returns the result, and the
// location of each link. Unlike filepath.EvalSymlinks it accepts a path that does not exist.
func resolvePath(path string) (resolved string, links []string) {
	resolved = "/"
	for rest := strings.Split(path, "/"); len(rest) > 0; {
		next := filepath.Join(resolved, rest[0])
		rest = rest[1:]
		target, err := os.Readlink(next)
		if err != nil || len(links) == maxLinks {
			resolved = next
			continue
		}
		links = append(links, next)
		if filepath.IsAbs(target) {
			resolved = "/"
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return resolved, links
}

// UnmountedAbove checks whether a path depends on a disk that is listed in the fstab file but is
// not mounted in this process's namespace. It returns that disk's mount point, or "" if no such
// disk exists.
func UnmountedAbove(fstab, path string) (string, error) {
	resolved, links := resolvePath(path) // resolve before reading the mounts, because resolving triggers automounts
	mounts, err := readMountTable()
	if err != nil {
		return "", err
	}
	points, err := readFstab(fstab)
	for _, point := range points {
		if mounts.has(point) { // resolve only unmounted points; a mounted network file system may hang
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
