package stackimport

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A deployment reads only its own folder, and compose files are copied unchanged. If a stack reads files outside of its
// folder, or several stacks form one deployment, the deployment's folder therefore mirrors their common parent
// folder. A generated compose file includes each stack, so that relative paths start where they did before.

// includeFile is the content of the generated compose file.
type includeFile struct {
	Include []includeEntry `yaml:"include"`
	renames `yaml:",inline"`
}

type includeEntry struct {
	Path             []string `yaml:"path,flow"`
	ProjectDirectory string   `yaml:"project_directory"`
	EnvFile          []string `yaml:"env_file,omitempty,flow"`
}

// arrangeStacks returns one stack for each deployment. A stack that needs a generated compose file is replaced by a
// stack that has it as a member.
func arrangeStacks(ctx context.Context, stacks []*stack, o *Options) (arranged []*stack) {
	for _, group := range groupByNetworkNamespace(stacks) {
		s := group[0]
		switch {
		case len(s.problems) > 0 || s.swarm != nil:
		case len(group) > 1:
			s = combineStacks(ctx, group, o)
		case commonFolder(s.dir, s.copiedFiles()) != s.dir:
			s = nestStack(ctx, s)
		}
		if len(s.problems) == 0 {
			s.resolveJoinedContainers()
		}
		arranged = append(arranged, s)
	}
	return arranged
}

// originalStacks reverses arrangeStacks. The first member of a stack gets its problems.
func originalStacks(arranged []*stack) (stacks []*stack) {
	for _, s := range arranged {
		for i, member := range s.members {
			switch {
			case len(s.problems) == 0:
				member.name = s.name
			case i == 0:
				member.problems = s.problems
			default:
				member.failf("it can move only together with stack %s, whose container's network it uses; fix that stack's problem first", s.name)
			}
		}
		stacks = append(stacks, s.originals()...)
	}
	return stacks
}

// originals returns the members of the stack, or the stack itself if it has none.
func (s *stack) originals() []*stack {
	if len(s.members) == 0 {
		return []*stack{s}
	}
	return s.members
}

// projectList holds the names of Compose projects or Swarm stacks.
type projectList []string

// MarshalYAML implements yaml.Marshaler. It writes a single name as a string.
func (l projectList) MarshalYAML() (any, error) {
	if len(l) == 1 {
		return l[0], nil
	}
	var n yaml.Node
	err := n.Encode([]string(l))
	n.Style = yaml.FlowStyle
	return &n, err
}

// projects returns the names on the engine of all projects that the stack consists of.
func (s *stack) projects() (names projectList) {
	for _, original := range s.originals() {
		names = append(names, original.project)
	}
	return names
}

// projectOf returns the name of the project that a service belongs to.
func (s *stack) projectOf(service string) string {
	for _, member := range s.members {
		if _, exists := member.model.Services[service]; exists {
			return member.project
		}
	}
	return s.project
}

// nestStack returns a stack whose folder also contains the files that s reads from other folders.
func nestStack(ctx context.Context, s *stack) *stack {
	nested, sources := *s, *s.sources
	sources.compose = maps.Clone(sources.compose)
	nested.members, nested.sources = []*stack{s}, &sources
	nested.chooseFolder(ctx, s.copiedFiles())
	nested.addIncludeFile(renames{})
	return &nested
}

// chooseFolder sets s.dir to a folder that contains the members' folders and the given files. It also sets s.git.
func (s *stack) chooseFolder(ctx context.Context, files []string) {
	s.dir, s.git = commonFolder(s.members[0].dir, files), gitFiles{}
	for _, member := range s.members {
		s.dir = commonFolder(s.dir, []string{member.dir})
		maps.Copy(s.git, member.git)
	}
	for s.hasForeignEnvFile() && s.dir != filepath.Dir(s.dir) {
		s.dir = filepath.Dir(s.dir)
	}
	for _, file := range files {
		if !s.git.has(file) {
			maps.Copy(s.git, readGit(ctx, filepath.Dir(file)))
		}
	}
}

// hasForeignEnvFile reports whether the deployment would get a top-level .env that does not belong to all members. JACO
// would apply its variables to all of them.
func (s *stack) hasForeignEnvFile() bool {
	if len(s.envFiles) > 0 { // jaco.yaml lists them, so JACO does not look for .env
		return false
	}
	file := filepath.Join(s.dir, ".env")
	isCopied := slices.ContainsFunc(s.members, func(m *stack) bool {
		return slices.Contains(m.envFiles, file) || slices.Contains(m.sources.envFiles, file) || slices.Contains(m.serviceEnvFiles(), file)
	})
	return isCopied && slices.ContainsFunc(s.members, func(m *stack) bool { return !slices.Contains(m.envFiles, file) })
}

func (s *stack) serviceEnvFiles() (files []string) {
	for _, service := range s.model.Services {
		for _, file := range service.EnvFiles {
			files = append(files, file.Path)
		}
	}
	return files
}

// commonFolder returns dir, or its nearest parent that contains all paths.
func commonFolder(dir string, paths []string) string {
	isOutside := func(name string) bool {
		relative, err := filepath.Rel(dir, name)
		return err != nil || !filepath.IsLocal(relative)
	}
	for slices.ContainsFunc(paths, isOutside) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

// addIncludeFile generates the compose file that includes the members, and makes it the stack's only file.
func (s *stack) addIncludeFile(r renames) {
	content := includeFile{renames: r}
	for _, member := range s.members {
		entry := includeEntry{Path: s.relativePaths(member.files...), ProjectDirectory: s.relativePaths(member.dir)[0]}
		if len(s.members) > 1 { // jaco.yaml lists the env files of a single member
			entry.EnvFile = s.relativePaths(member.envFiles...)
		}
		content.Include = append(content.Include, entry)
	}
	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(content); err != nil {
		s.failf("encode the include section: %v", err)
	}
	file := filepath.Join(s.dir, "compose.yaml")
	for n := 2; s.sources.compose[file] != nil; n++ {
		file = filepath.Join(s.dir, fmt.Sprintf("compose-%d.yaml", n))
	}
	const header = "# The relative paths of each included stack start at its project_directory.\n"
	s.files, s.sources.compose[file] = []string{file}, []byte(header+strings.ReplaceAll(text.String(), "$", "$$"))
}

func (s *stack) relativePaths(paths ...string) (names []string) {
	for _, name := range paths {
		relative, _ := s.inside(name) // chooseFolder has made sure that it is inside
		names = append(names, relative)
	}
	return names
}
