package stackimport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/desired"
)

// deployment is the folder that one attempt writes for a stack.
type deployment struct {
	*stack
	options     *Options
	out         map[string]File     // by path in the folder
	secrets     map[string][]byte   // the plaintext of the files to encrypt, by path in the folder
	fileSecrets map[string]string   // the secret that replaces each mounted file, by its path in the folder
	converted   map[string][]string // the files that replace each env file, by its absolute path
	movedFiles  []string            // the absolute paths that Options.MoveFiles has selected
	override    override
	settings    settings
	replaced    []string            // the services whose work the ingress takes over
	compiled    *desired.Deployment // nil unless the folder compiles
	privileges  []string
	losses      []Loss
	todo        []string
}

func newDeployment(s *stack, o *Options) *deployment {
	return &deployment{
		stack: s, options: o, out: map[string]File{}, secrets: map[string][]byte{}, converted: map[string][]string{},
		fileSecrets: map[string]string{},
		override:    newOverride(), settings: settings{Replaces: s.projects(), Profiles: s.profiles},
	}
}

func (d *deployment) todof(format string, args ...any) {
	d.todo = append(d.todo, fmt.Sprintf(format, args...))
}

// todoOncef is like todof, but skips a line that is already listed.
func (d *deployment) todoOncef(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(d.todo, line) {
		d.todo = append(d.todo, line)
	}
}

// lossf records something that stops working with the cutover.
func (d *deployment) lossf(format string, args ...any) {
	d.losses = append(d.losses, Loss{Deployment: d.name, Text: fmt.Sprintf(format, args...)})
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
	d.nameBuiltImages()
	d.copyComposeFiles()
	d.convertVariables()
	d.keepProxyVariables()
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
	if d.compile(); len(d.problems) == 0 && d.compiled != nil {
		d.compareWithRunning()
		d.noteOneShotServices()
		return d.answerRisks()
	}
	return nil
}

// compile checks the folder as a node would, and finds the privileges that it needs.
func (d *deployment) compile() {
	folder := fstest.MapFS{}
	for name, file := range d.out {
		folder[name] = &fstest.MapFile{Data: file.Data, Mode: 0o644}
	}
	compiled, err := fleet.NewDraft(folder, d.name, d.name, "").Compile()
	if err == nil {
		d.compiled = compiled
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
