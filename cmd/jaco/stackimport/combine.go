package stackimport

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"
)

// combineStacks returns one stack with the services of all members, and the name of the first. The result has a problem
// if a member would behave differently in it.
func combineStacks(ctx context.Context, members []*stack, o *Options) *stack {
	s := &stack{project: members[0].project, name: members[0].name, members: members, variables: map[string]string{}, sources: newSources(nil)}
	var files []string
	for _, member := range members {
		files = slices.Concat(files, member.copiedFiles(), member.envFiles)
		s.containers = append(s.containers, member.containers...)
		s.sources.variables = member.variables
		for _, file := range member.files {
			if err := s.sources.read(file, member.dir); err != nil {
				s.failf("%v", err)
			}
		}
		s.sources.envFiles = append(s.sources.envFiles, member.envFiles...)
	}
	s.chooseFolder(ctx, files)
	c := combination{stack: s}
	c.combineModels()
	c.combineProfiles()
	c.combineVariables(o)
	s.addIncludeFile(c.renames)
	return s
}

// combination builds the stack that combineStacks returns.
type combination struct {
	*stack
	renames renames
}

// conflictf records why the members cannot be one deployment.
func (c *combination) conflictf(format string, args ...any) {
	c.failf("stacks %s share a container's network, so they must become one deployment, but %s", strings.Join(c.projects(), ", "), fmt.Sprintf(format, args...))
}

func newProject(name, dir string) *types.Project {
	return &types.Project{
		Name: name, WorkingDir: dir, Services: types.Services{}, DisabledServices: types.Services{},
		Networks: types.Networks{}, Volumes: types.Volumes{}, Secrets: types.Secrets{}, Configs: types.Configs{},
	}
}

// combineModels sets the stack's model and its written model.
func (c *combination) combineModels() {
	c.model, c.written = newProject(c.project, c.dir), newProject(c.project, c.dir)
	for _, member := range c.members {
		for _, name := range slices.Sorted(maps.Keys(member.model.AllServices())) {
			if _, taken := c.model.AllServices()[name]; taken {
				c.conflictf("two of them have a service %s; rename it in one stack", name)
			}
		}
		for _, name := range slices.Concat(differingKeys(c.model.Secrets, member.model.Secrets), differingKeys(c.model.Configs, member.model.Configs)) {
			c.conflictf("two of them have a secret or config %s; rename it in one stack", name)
		}
		addProject(c.model, member.model)
		addProject(c.written, member.written)
	}
	c.separateNetworks()
	c.separateVolumes()
}

func addProject(to, from *types.Project) {
	maps.Copy(to.Services, from.Services)
	maps.Copy(to.DisabledServices, from.DisabledServices)
	maps.Copy(to.Networks, from.Networks)
	maps.Copy(to.Volumes, from.Volumes)
	maps.Copy(to.Secrets, from.Secrets)
	maps.Copy(to.Configs, from.Configs)
}

// differingKeys returns the keys that both maps have, with a different source.
func differingKeys[T types.SecretConfig | types.ConfigObjConfig](a, b map[string]T) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(a)) {
		other, both := b[key]
		x, y := types.FileObjectConfig(a[key]), types.FileObjectConfig(other)
		if !x.External {
			x.Name = y.Name // the default name contains the project's name
		}
		if both && !reflect.DeepEqual(x, y) {
			keys = append(keys, key)
		}
	}
	return keys
}

// combineProfiles activates the profiles of all members.
func (c *combination) combineProfiles() {
	for _, member := range c.members {
		c.profiles = append(c.profiles, member.model.Profiles...)
	}
	c.profiles = slices.Compact(slices.Sorted(slices.Values(c.profiles)))
	for _, name := range c.model.DisabledServiceNames() {
		if c.model.DisabledServices[name].HasProfile(c.profiles) {
			c.conflictf("another stack's profile would start service %s; rename the profile in one stack", name)
		}
	}
}

// combineVariables checks that each member keeps its values for ${VAR}. A plain env file applies only to its
// member. Encrypted variables and variables of the shell apply to the whole deployment.
func (c *combination) combineVariables(o *Options) {
	uses := newDeployment(c.stack, o).readFieldUses()
	for _, member := range c.members {
		if _, used := member.sources.uses[consts.ComposeProjectName]; used && member.project != c.project {
			c.conflictf("%s uses ${%s}; write the name in its place", member.project, consts.ComposeProjectName)
		}
		if len(member.sources.envFiles) > 0 {
			c.conflictf("%s includes a project with its own variables; move them to the .env of %[1]s", member.project)
		}
		shell := maps.Clone(member.variables)
		for _, file := range member.envFiles {
			for name, value := range c.readAlone(member, file, "") {
				delete(shell, name)
				if chooseTreatment(o, name, value, c.git.has(file), uses[name]) == writeEncrypted {
					c.checkSharedVariable(name, value)
				}
			}
		}
		for name, value := range shell {
			c.variables[name] = value
			c.checkSharedVariable(name, value)
		}
		for _, service := range member.model.Services {
			for _, file := range service.EnvFiles {
				c.readAlone(member, file.Path, file.Format)
			}
		}
	}
	c.problems = slices.Compact(slices.Sorted(slices.Values(c.problems)))
}

// readAlone returns the variables of a member's env file. It reports a conflict if they depend on variables outside of
// that file, because the file is converted without the member's variables.
func (c *combination) readAlone(member *stack, file, format string) map[string]string {
	// Loading the member has reported any error, except for an optional file that is missing.
	values, _ := readEnvFile(file, format, func(string) (string, bool) { return "", false })
	actual, _ := readEnvFile(file, format, func(name string) (string, bool) {
		if name == "HOME" || name == "PWD" { // readFiles supplies these two; any value shows the dependency
			return name, true
		}
		value, ok := member.variables[name]
		return value, ok
	})
	if !maps.Equal(values, actual) {
		c.conflictf("%s refers to variables that it does not set; write their values in their place", file)
	}
	return values
}

// checkSharedVariable reports a conflict if a member needs another value for a variable of the whole deployment.
func (c *combination) checkSharedVariable(name, value string) {
	for _, member := range c.members {
		_, used := member.sources.uses[name]
		if own, set := member.variables[name]; used && (!set || own != value) {
			c.conflictf("they need different values for the variable %s; rename it in one stack", name)
		}
	}
}
