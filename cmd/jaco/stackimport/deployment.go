package stackimport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired"
)

// deployment is the folder that one attempt writes for a stack.
type deployment struct {
	*stack
	options    *Options
	out        map[string]File     // by path in the folder
	secrets    map[string][]byte   // the plaintext of the files to encrypt, by path in the folder
	converted  map[string][]string // the files that replace each env file, by its absolute path
	override   override
	settings   settings
	replaced   []string // the services whose work the ingress takes over
	privileges []string
	todo       []string
}

func newDeployment(s *stack, o *Options) *deployment {
	return &deployment{
		stack: s, options: o, out: map[string]File{}, secrets: map[string][]byte{}, converted: map[string][]string{},
		override: newOverride(), settings: settings{Replaces: s.project, Profiles: s.profiles},
	}
}

func (d *deployment) todof(format string, args ...any) {
	d.todo = append(d.todo, fmt.Sprintf(format, args...))
}

// services returns the services that JACO will run, sorted by name.
func (d *deployment) services() (services []types.ServiceConfig) {
	for _, name := range d.model.ServiceNames() {
		if !slices.Contains(d.replaced, name) {
			services = append(services, d.model.Services[name])
		}
	}
	return services
}

// convert fills in d.out. It adds a problem to the stack if the result would not run.
func (d *deployment) convert(ctx context.Context) error {
	if len(d.services()) == 0 {
		if len(d.replaced) == 0 {
			d.failf("none of its services is active")
		}
		return nil
	}
	if d.swarm != nil {
		d.todo = append(d.todo, d.swarm.todo...)
	}
	d.copyComposeFiles()
	d.convertVariables()
	d.convertSecrets()
	for _, service := range d.services() {
		d.keepMounts(&service)
		d.keepBehaviour(&service)
	}
	if len(d.problems) > 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(d.secrets)) {
		data, err := d.options.Encrypt(ctx, d.name, name, d.secrets[name])
		if err != nil {
			return err
		}
		d.out[name] = File{Data: data}
	}
	if err := d.writeSettings(); err != nil {
		return err
	}
	d.compile()
	return nil
}

// copyComposeFiles copies the compose files, and the files that they name as configs or labels.
func (d *deployment) copyComposeFiles() {
	const advice = "or pass --allow-plaintext"
	for _, file := range slices.Sorted(maps.Keys(d.sources.compose)) {
		if fields := d.sources.literals[file]; len(fields) > 0 && !d.options.AllowPlaintext && !d.git.has(file) {
			d.failf("%s may have a secret in %s; pass it as ${VAR} in `environment` (in a shell command, write $$VAR), %s", file, strings.Join(fields, ", "), advice)
		} else if len(fields) > 0 {
			d.todof("%s may be a secret in plaintext; move it to an encrypted variable", strings.Join(fields, ", "))
		}
		d.copyFile(file, d.sources.compose[file])
	}
	var others []string
	for _, service := range d.services() {
		others = append(others, service.LabelFiles...)
		for _, config := range service.Configs {
			if file := d.model.Configs[config.Source].File; file != "" {
				others = append(others, file)
			}
		}
	}
	for _, file := range slices.Compact(slices.Sorted(slices.Values(others))) {
		switch data, err := os.ReadFile(file); {
		case err != nil:
			d.failf("%v", err)
		case !d.options.AllowPlaintext && !d.git.has(file):
			d.failf("%s is not committed to git, so it may hold secrets; make it a secret, %s", file, advice)
		default:
			d.copyFile(file, data)
		}
	}
}

func (d *deployment) copyFile(file string, data []byte) {
	name, ok := d.inside(file)
	switch {
	case !ok:
		d.failf("%s is outside of the stack's folder %s; move it inside, because a deployment reads only its own folder", file, d.dir)
	case name == overrideFile || name == desired.OverlayFile:
		d.failf("the stack has a file %s of its own; rename it", name)
	default:
		d.out[name] = File{Data: data, Private: !d.git.has(file)}
	}
}

// managerImage matches the images of tools that act on other containers.
var managerImage = regexp.MustCompile(`watchtower|portainer|dockge|autoheal|ouroboros|whats-up-docker|getwud|komodo|sablier|ofelia|deunhealth`)

// keepBehaviour adds the settings with which a service runs as it did before.
func (d *deployment) keepBehaviour(service *types.ServiceConfig) {
	c := d.containerOf(service.Name)
	switch {
	case c.Finished && service.Restart == "":
		d.override.service(service.Name).Restart = types.RestartPolicyNo
		d.todof("service %s has exited, so it gets restart: \"no\"; JACO runs it again after the cutover, unless you set its replicas to 0 in %s", service.Name, desired.OverlayFile)
	case len(d.containers) > 0 && d.swarm == nil && !c.Running && service.GetScale() > 0:
		d.todof("service %s is not running, but JACO will start it; to prevent that, set its replicas to 0 in %s", service.Name, desired.OverlayFile)
	}
	if d.options.Node != "" && d.swarm == nil {
		d.settings.Services = append(d.settings.Services, placement{Name: service.Name, Placement: desired.Hosts, Hosts: []string{d.options.Node}})
	}
	for _, name := range d.replaced {
		if _, depends := service.DependsOn[name]; depends {
			d.override.service(service.Name).makeOptional(name)
		}
	}
	if managerImage.MatchString(service.Image) {
		d.todof("service %s manages containers, but JACO's containers have generated names and no Compose labels, and JACO undoes changes to them; "+
			"remove the service (for image updates, see docs/deploy/image-updates.md; for unhealthy containers, docs/deploy/rollouts.md)", service.Name)
	}
}

// compile checks the folder as a node would, and finds the privileges that it needs.
func (d *deployment) compile() {
	folder := fstest.MapFS{}
	for name, file := range d.out {
		folder[name] = &fstest.MapFile{Data: file.Data, Mode: 0o644}
	}
	compiled, err := desired.CompileWith(folder, d.name, path.Join("deployments", d.name), desired.Options{Ungated: true, Strict: true})
	if err == nil {
		needed, _ := compiled.AssumedGrants(nil)
		for _, note := range compiled.Ignored {
			if note.Privilege != "" {
				needed = append(needed, note.Privilege)
			}
		}
		d.privileges = slices.Compact(slices.Sorted(slices.Values(append(d.privileges, needed...))))
		err = compiled.Gate(desired.Options{Privileges: d.privileges})
	}
	problems, _ := errors.AsType[desired.Problems](err)
	for _, p := range problems {
		p.File = strings.TrimPrefix(p.File, "deployments/"+d.name+"/")
		d.failf("%s", withoutValues(p.String(), d.variables))
	}
}
