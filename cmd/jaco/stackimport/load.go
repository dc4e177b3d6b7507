package stackimport

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/jaco-sh/jaco/desired"
)

// configureLoader sets up compose-go as Docker Compose does. Its warnings are dropped, because the plan repeats them.
var configureLoader = sync.OnceFunc(func() {
	logrus.SetOutput(io.Discard)
	for name, format := range map[string]string{dotenv.DotEnv: "", "raw": "raw"} {
		dotenv.RegisterFormat(name, func(r io.Reader, file string, values map[string]string, find func(string) (string, bool)) error {
			data, err := io.ReadAll(r)
			if err != nil {
				return err
			}
			return errEnvFile(file, desired.ReadEnvFile(data, format, values, find))
		})
	}
})

// load reads the stack as Docker Compose would.
func (s *stack) load(ctx context.Context, getenv func(string) (string, bool)) {
	configureLoader()
	err := s.readFiles(getenv)
	if err == nil {
		err = s.loadModels(ctx)
	}
	if s.project == "" {
		s.project = loader.NormalizeProjectName(cmp.Or(s.variables[consts.ComposeProjectName], filepath.Base(s.dir)))
	}
	if err != nil {
		s.failf("%s", withoutValues(err.Error(), s.variables))
		return
	}
	if s.swarm == nil {
		s.git = readGit(ctx, s.dir)
		s.refuseOrphans()
		s.addConnectedNetworks()
	}
}

// readFiles reads the compose files and the values of their variables.
func (s *stack) readFiles(getenv func(string) (string, bool)) error {
	if s.swarm != nil {
		s.dir, s.files, s.variables = string(filepath.Separator), []string{swarmFile}, maps.Clone(s.swarm.variables)
		s.sources = newSources(s.variables)
		return s.sources.add(swarmFile, s.dir, s.swarm.compose)
	}
	if name := firstFile(s.dir, []string{".env"}); len(s.envFiles) == 0 && name != "" {
		s.envFiles = []string{name}
	}
	shell := map[string]string{"PWD": s.dir}
	shell["HOME"], _ = getenv("HOME")
	s.variables = map[string]string{}
	for _, file := range s.envFiles {
		if err := addEnvFile(s.variables, file, "", types.Mapping(shell).Resolve); err != nil {
			return err
		}
	}
	if list := s.variables[consts.ComposeFilePath]; list != "" && s.findsFiles {
		s.files = s.absolute(list, cmp.Or(s.variables[consts.ComposePathSeparator], ":"))
		s.dir = filepath.Dir(cmp.Or(s.files...))
	}
	s.sources = newSources(s.variables)
	for _, file := range s.files {
		if err := s.sources.read(file, s.dir); err != nil {
			return err
		}
	}
	for name := range s.sources.uses {
		value, inShell := getenv(name)
		if name == "PWD" {
			value, inShell = s.dir, true
		}
		if _, inFile := s.variables[name]; inShell && !inFile {
			s.variables[name] = value
		}
	}
	return nil
}

// loadModels sets s.model and s.written. It also activates the profiles of the services that run.
func (s *stack) loadModels(ctx context.Context) (err error) {
	profiles := strings.Fields(strings.ReplaceAll(s.variables[consts.ComposeProfiles], ",", " "))
	load := func(resolvePaths bool) (*types.Project, error) {
		details := types.ConfigDetails{WorkingDir: s.dir, Environment: maps.Clone(s.variables)}
		for _, file := range s.files {
			details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: file, Content: s.sources.compose[file]})
		}
		return loader.LoadWithContext(ctx, details, func(o *loader.Options) {
			name := cmp.Or(s.project, s.variables[consts.ComposeProjectName])
			o.SetProjectName(cmp.Or(name, loader.NormalizeProjectName(filepath.Base(s.dir))), name != "")
			o.Profiles, o.ResolvePaths, o.SkipConsistencyCheck = profiles, resolvePaths, true
			o.SkipResolveEnvironment, o.SkipResolveLabels = !resolvePaths, !resolvePaths
		})
	}
	if s.model, err = load(true); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.model.DisabledServices)) {
		needs := s.model.DisabledServices[name].Profiles
		if s.containerOf(name).Running && !slices.ContainsFunc(needs, func(p string) bool { return slices.Contains(profiles, p) }) {
			profiles = append(profiles, needs[0])
			s.profiles = profiles
		}
	}
	if s.profiles != nil {
		if s.model, err = load(true); err != nil {
			return err
		}
	}
	s.project = s.model.Name
	s.written, err = load(false)
	return err
}

// refuseOrphans leaves the stack out if a container runs whose service the files no longer have.
func (s *stack) refuseOrphans() {
	for _, c := range s.containers {
		if _, known := s.model.Services[c.Service]; c.Running && !known && c.Labels[labelOneOff] != "True" {
			s.failf("container %s runs, but the compose files have no service %s; remove the container", c.Name, c.Service)
		}
	}
}

// isAbsolute reports whether a compose file names the source of a service's mount with an absolute path.
func (s *stack) isAbsolute(service, target string) bool {
	return slices.ContainsFunc(s.written.Services[service].Volumes, func(v types.ServiceVolumeConfig) bool {
		return v.Target == target && strings.HasPrefix(v.Source, "/")
	})
}

// readEnvFile returns the variables of one env file.
func readEnvFile(name, format string, lookup func(string) (string, bool)) (map[string]string, error) {
	values := map[string]string{}
	if err := addEnvFile(values, name, format, lookup); err != nil {
		return nil, err
	}
	return values, nil
}

// addEnvFile adds the variables of an env file to values.
func addEnvFile(values map[string]string, name, format string, lookup func(string) (string, bool)) error {
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return errEnvFile(name, desired.ReadEnvFile(data, format, values, lookup))
}

// errEnvFile returns the parser's error without any quoted text, which may be part of a secret. It returns nil for nil.
func errEnvFile(name string, err error) error {
	if err == nil {
		return nil
	}
	text, _, _ := strings.Cut(err.Error(), `"`)
	return fmt.Errorf("read %s: %s", name, strings.TrimSpace(text))
}

// withoutValues removes the values of secret variables from a message.
func withoutValues(message string, variables map[string]string) string {
	for name, value := range variables {
		if value != "" && looksSecret(name, value) {
			message = strings.ReplaceAll(message, value, "${"+name+"}")
		}
	}
	return message
}
