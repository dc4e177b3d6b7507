package stackimport

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"go.yaml.in/yaml/v3"
)

// This file finds the files of a project whose labels name another folder. The folder may have been moved, or
// a tool such as Portainer may have run Compose inside its own container.

// hasLostFiles reports whether a project's labels name a compose file that this machine does not have.
func (s *stack) hasLostFiles() bool {
	if len(s.files) == 0 {
		return false
	}
	_, err := os.Stat(s.files[0])
	return err != nil
}

// moveTo changes the project's folder, and the paths of the files in it.
func (s *stack) moveTo(dir string) {
	for _, paths := range [][]string{s.files, s.envFiles} {
		for i, file := range paths {
			if name, isInside := s.inside(file); isInside {
				paths[i] = filepath.Join(dir, name)
			}
		}
	}
	s.dir = dir
}

// translatePaths looks for a project's lost files in the mounts of the containers that have access to Docker.
func (h *Host) translatePaths(s *stack) {
	if !s.hasLostFiles() {
		return
	}
	dirs := map[string]bool{}
	for _, manager := range h.Containers {
		for _, m := range manager.Inspect.Mounts {
			folder, isBelow := strings.CutPrefix(s.dir+"/", strings.TrimSuffix(m.Destination, "/")+"/")
			file, _ := s.inside(s.files[0])
			if dir := filepath.Join(m.Source, folder); isBelow && m.Source != "" && manager.usesDocker() && firstFile(dir, []string{file}) != "" {
				dirs[dir] = true
			}
		}
	}
	if len(dirs) == 1 {
		s.moveTo(slices.Collect(maps.Keys(dirs))[0])
	}
}

// findMovedProjects points projects of the engine to the folders that a search has found. It matches by the project's name,
// or else by the names of a lost folder and its file. The comparison with the containers detects a wrong match.
func findMovedProjects(known, found []*stack) {
	for _, sameProject := range []func(project, folder *stack) bool{
		func(project, folder *stack) bool { return project.project == folder.defaultProject() },
		func(project, folder *stack) bool {
			file, _ := project.inside(project.files[0])
			return project.hasLostFiles() && filepath.Base(project.dir) == filepath.Base(folder.dir) && sameFile(filepath.Join(folder.dir, file), folder.files[0])
		},
	} {
		for _, project := range known {
			if len(project.files) == 0 || slices.ContainsFunc(found, project.wasStartedFrom) {
				continue
			}
			candidates := slices.DeleteFunc(slices.Clone(found), func(folder *stack) bool {
				return !sameProject(project, folder) || slices.ContainsFunc(known, func(other *stack) bool { return other.wasStartedFrom(folder) })
			})
			if len(candidates) != 1 {
				continue
			}
			folder := candidates[0]
			if project.moveTo(folder.dir); project.hasLostFiles() || !slices.ContainsFunc(project.files, func(file string) bool { return sameFile(file, folder.files[0]) }) {
				project.files, project.findsFiles = folder.files, folder.findsFiles
			}
		}
	}
}

// defaultProject returns the name that Compose gives the project if no flag sets it.
func (s *stack) defaultProject() string {
	var file struct{ Name string }
	data, _ := os.ReadFile(s.files[0]) // load reports the errors of both files
	_ = yaml.Unmarshal(data, &file)
	variables, _ := readEnvFile(filepath.Join(s.dir, ".env"), "", func(string) (string, bool) { return "", false })
	return loader.NormalizeProjectName(cmp.Or(s.project, variables[consts.ComposeProjectName], file.Name, filepath.Base(s.dir)))
}
