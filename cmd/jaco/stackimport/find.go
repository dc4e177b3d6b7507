package stackimport

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/loader"
)

// maxDepth is how many levels of folders are searched. It keeps the search out of large data folders.
const maxDepth = 5

// findStacks returns the stacks below the given paths. Without paths, it returns those that run on the host.
func findStacks(paths []string, host *Host) ([]*stack, error) {
	known := host.stacks()
	if len(paths) == 0 {
		if host == nil {
			return nil, errors.New("no Docker Engine is reachable: run the command on the node, or name the folders of the compose files")
		}
		known = slices.DeleteFunc(known, func(s *stack) bool {
			return s.swarm == nil && !slices.ContainsFunc(s.containers, func(c Container) bool { return c.Running })
		})
		if len(known) == 0 {
			return nil, errors.New("no Compose project or Swarm stack runs on this machine: name the folders of the compose files")
		}
		return known, nil
	}
	var found, stacks []*stack
	for _, name := range paths {
		below, err := searchPath(name)
		if err != nil {
			return nil, err
		}
		found = append(found, below...)
	}
	findMovedProjects(known, found)
	for _, s := range found {
		// The engine knows the project's real name and files, which may have come from flags.
		same := slices.DeleteFunc(slices.Clone(known), func(k *stack) bool { return !k.wasStartedFrom(s) })
		if len(same) == 0 {
			same = []*stack{s}
		}
		for _, s := range same {
			if !slices.ContainsFunc(stacks, func(other *stack) bool {
				return other == s || other.project == s.project && slices.Equal(other.files, s.files)
			}) {
				stacks = append(stacks, s)
			}
		}
	}
	if len(stacks) == 0 {
		return nil, fmt.Errorf("no compose file is in %s: expected one of %s", strings.Join(paths, ", "), strings.Join(cli.DefaultFileNames, ", "))
	}
	return stacks, nil
}

// wasStartedFrom reports whether a project of the engine uses the file or the folder that a search has found.
func (s *stack) wasStartedFrom(found *stack) bool {
	usesFile := slices.ContainsFunc(s.files, func(file string) bool { return sameFile(file, found.files[0]) })
	return usesFile || found.project == "" && sameFile(s.dir, found.dir)
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// searchPath returns a stack for a compose file, or for each folder below a path that has a compose file.
func searchPath(name string) (stacks []*stack, err error) {
	root, err := filepath.Abs(name)
	if err == nil {
		root, err = filepath.EvalSymlinks(root)
	}
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(root); err == nil && !info.IsDir() {
		s, base := &stack{dir: filepath.Dir(root), files: []string{root}}, filepath.Base(root)
		if !slices.Contains(cli.DefaultFileNames, base) {
			s.project = loader.NormalizeProjectName(strings.ReplaceAll(strings.TrimSuffix(base, filepath.Ext(base)), ".", "-"))
		}
		return []*stack{s}, nil
	}
	err = filepath.WalkDir(root, func(dir string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil && dir == root:
			return err
		case err != nil || !entry.IsDir():
			return nil //nolint:nilerr // a data folder may be unreadable
		case dir != root && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "node_modules"),
			strings.Count(strings.TrimPrefix(dir, root), string(filepath.Separator)) > maxDepth:
			return filepath.SkipDir
		}
		if file := firstFile(dir, cli.DefaultFileNames); file != "" {
			s := &stack{dir: dir, files: []string{file}, findsFiles: true}
			if override := firstFile(dir, cli.DefaultOverrideFileNames); override != "" {
				s.files = append(s.files, override)
			}
			stacks = append(stacks, s)
		}
		return nil
	})
	return stacks, err
}

// firstFile returns the path of the first name that is a file in dir, or "".
func firstFile(dir string, names []string) string {
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && !info.IsDir() {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// stacks returns the projects and stacks that have containers or services, sorted by name.
func (h *Host) stacks() []*stack {
	if h == nil {
		return nil
	}
	all := map[string]*stack{}
	for name, s := range h.swarm {
		all[name] = &stack{project: name, swarm: s, problems: slices.Clone(s.problems)}
	}
	for _, c := range h.Containers {
		if c.Project == "" {
			continue
		}
		s := cmp.Or(all[c.Project], &stack{project: c.Project, dir: c.Labels[labelWorkingDir]})
		if s.swarm == nil && len(s.containers) == 0 {
			s.files, s.envFiles = s.absolute(c.Labels[labelFiles], ","), s.absolute(c.Labels[labelEnvFiles], ",")
			if len(s.files) == 0 {
				s.failf("its containers do not name their compose files; import a Swarm stack on a manager, or name the compose file")
			}
		}
		s.containers, all[c.Project] = append(s.containers, c), s
	}
	for _, s := range all {
		h.translatePaths(s)
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *stack) int { return strings.Compare(a.project, b.project) })
}

// absolute splits a list of paths, and resolves each from the stack's folder.
func (s *stack) absolute(list, separator string) (paths []string) {
	for name := range strings.SplitSeq(list, separator) {
		if name != "" {
			paths = append(paths, resolve(s.dir, name))
		}
	}
	return paths
}

func resolve(dir, name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}

// inside returns a path relative to the stack's folder, with slashes. It reports false for a path outside.
func (s *stack) inside(name string) (string, bool) {
	relative, err := filepath.Rel(s.dir, name)
	return filepath.ToSlash(relative), err == nil && filepath.IsLocal(relative)
}
