package stackimport

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/template"
	"go.yaml.in/yaml/v3"
)

// sources describes the compose files of a stack as they are written, before variables are replaced.
type sources struct {
	variables map[string]string
	compose   map[string][]byte // by absolute path, with the files of include and extends
	envFiles  []string          // the files with the variables of included projects
	uses      map[string]use    // by variable
	// literals lists the fields that seem to have a secret in the file itself, by file.
	literals map[string][]literal
	// targets maps a service and a mount target to the target's spelling, by which Compose merges mounts.
	targets map[[2]string]string
	// needs lists the containers that the services name, in fields such as network_mode.
	needs  []containerNeed
	fields int
}

func newSources(variables map[string]string) *sources {
	return &sources{variables: variables, compose: map[string][]byte{}, uses: map[string]use{}, literals: map[string][]literal{}, targets: map[[2]string]string{}}
}

// read adds a compose file, whose relative paths start at dir.
func (s *sources) read(file, dir string) error {
	if s.compose[file] != nil {
		return nil
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return s.add(file, dir, data)
}

// maxFields limits the work on a file whose aliases multiply its content.
const maxFields = 1_000_000

func (s *sources) add(file, dir string, data []byte) error {
	s.compose[file] = append([]byte{}, data...)
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	s.literals[file] = secretComments(data)
	var failed error
	s.walk(&document, nil, func(steps []string, value string) {
		s.recordUses(steps, value)
		s.recordTarget(steps, value)
		s.recordNeed(steps, value)
		s.literals[file] = append(s.literals[file], secretLiterals(steps, value)...)
		if failed == nil {
			failed = s.follow(steps, value, dir)
		}
	})
	if s.fields > maxFields {
		return fmt.Errorf("%s: more than %d values, counting an alias each time it is used", file, maxFields)
	}
	return failed
}

// walk visits each scalar with its keys. An item such as NAME=value in a list counts as the key NAME.
func (s *sources) walk(n *yaml.Node, steps []string, visit func(steps []string, value string)) {
	if s.fields++; s.fields > maxFields {
		return
	}
	switch n.Kind {
	case yaml.AliasNode:
		s.walk(n.Alias, steps, visit)
	case yaml.DocumentNode, yaml.SequenceNode:
		for _, item := range n.Content {
			name, value, isSet := strings.Cut(item.Value, "=")
			switch keyed := item.Kind == yaml.ScalarNode && len(steps) > 0 && slices.Contains([]string{"environment", "labels"}, steps[len(steps)-1]); {
			case keyed && isSet:
				s.recordUses(steps[:len(steps)-1], name)
				visit(append(slices.Clone(steps), name), value)
			case keyed && !strings.Contains(name, "$"):
				visit(append(slices.Clone(steps), name), "${"+name+"-}")
			default:
				s.walk(item, steps, visit)
			}
		}
	case yaml.MappingNode:
		if len(n.Content) == 0 { // an empty mapping can enable a feature
			visit(steps, "")
		}
		for pair := range slices.Chunk(n.Content, 2) {
			switch key := pair[0].Value; {
			case key == "<<":
				s.walk(pair[1], steps, visit)
			case pair[1].Tag == "!!null" && len(steps) == 3 && steps[2] == "environment":
				visit(append(slices.Clone(steps), key), "${"+key+"-}")
			default:
				s.walk(pair[1], append(slices.Clone(steps), key), visit)
			}
		}
	case yaml.ScalarNode:
		visit(steps, n.Value)
	}
}

// serviceField returns the field of a service that the keys lead to, such as "image" or "deploy.labels", or "".
func serviceField(steps []string) string {
	switch {
	case len(steps) < 3 || steps[0] != "services":
		return ""
	case steps[2] == "deploy" && len(steps) > 3:
		return "deploy." + steps[3]
	}
	return steps[2]
}

func (s *sources) recordTarget(steps []string, value string) {
	if serviceField(steps) != "volumes" {
		return
	}
	if len(steps) == 3 { // the short syntax
		volume, _ := format.ParseVolume(value) // the loader reports errors
		value = volume.Target
	}
	if len(steps) == 3 || steps[3] == "target" {
		s.targets[[2]string{steps[1], path.Clean(value)}] = value
	}
}

func (s *sources) recordNeed(steps []string, value string) {
	if len(steps) == 3 {
		value, _ = s.substitute(value) // the loader reports errors
		s.needs = append(s.needs, parseNeed(serviceField(steps), value)...)
	}
}

func (s *sources) substitute(text string) (string, error) {
	return template.Substitute(text, func(name string) (string, bool) { value, ok := s.variables[name]; return value, ok })
}

// follow reads the files that an include or extends field names.
func (s *sources) follow(steps []string, value, dir string) error {
	isInclude := len(steps) > 0 && steps[0] == "include"
	if !isInclude && (serviceField(steps) != "extends" || steps[len(steps)-1] != "file") {
		return nil
	}
	name, err := s.substitute(value)
	if err != nil {
		return err
	}
	file := resolve(dir, name)
	switch steps[len(steps)-1] {
	case "env_file":
		s.envFiles = append(s.envFiles, file)
	case "project_directory":
		s.addEnvFile(file)
	default:
		if isInclude {
			s.addEnvFile(filepath.Dir(file))
		}
		return s.read(file, filepath.Dir(file))
	}
	return nil
}

func (s *sources) addEnvFile(dir string) {
	if file := firstFile(dir, []string{".env"}); file != "" {
		s.envFiles = append(s.envFiles, file)
	}
}
