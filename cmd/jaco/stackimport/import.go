// Package stackimport converts Compose projects and Swarm stacks to deployments of a fleet repository.
//
// It reads the host, but changes nothing there. Compose files are copied unchanged, and JACO's settings go
// into files beside them. Data stays where it is. A stack that cannot be converted safely is left out with a
// reason, and then counts as one that stays on the host. Start reading at [Import].
package stackimport

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cmd/jaco/cutover"
	"github.com/jaco-sh/jaco/desired"
)

// Options are the inputs of Import.
type Options struct {
	// Paths lists folders to search, or compose files. If it is empty, the stacks that run on Host are imported.
	Paths []string
	// Host is nil if no Docker Engine is reachable. Existing volumes are then unknown.
	Host *Host
	// Node is the name of the node on which the stacks run, or "".
	Node string
	// Fleet is the working tree of the fleet repository.
	Fleet fs.FS
	// KeepProxy imports a proxy as an ordinary service, and translates no routes.
	KeepProxy bool
	// AllowPlaintext copies files even if they may hold secrets.
	AllowPlaintext bool
	// MoveFiles lists the paths of mounted settings files to put into the repository, even if they are writable. A file
	// that may be secret is encrypted.
	MoveFiles []string
	// Plain and Secret name the variables that are, and are not, written in plaintext, whatever the import would guess.
	Plain, Secret []string
	// DropMiddlewares names the middlewares of the proxy whose loss the user accepts.
	DropMiddlewares []string
	// Getenv looks up a variable of the shell.
	Getenv func(name string) (string, bool)
	// Encrypt returns a SOPS file with the given path in a deployment's folder. For a *.sops.env file, the
	// plaintext is a JSON object with the variables.
	Encrypt func(ctx context.Context, deployment, file string, plaintext []byte) ([]byte, error)
}

// File is a file to write.
type File struct {
	Data       []byte
	Executable bool
	// Private is set if the file is not encrypted, and its content is in no git repository yet.
	Private bool
}

// Result is the outcome of Import.
type Result struct {
	// Files holds the new and changed files of the fleet repository, by path.
	Files  map[string]File
	Stacks []Stack
	// Grants lists the new privileges, the most dangerous first.
	Grants []Grant
	// Networks lists the shared networks that are added to cluster.yaml.
	Networks []string
	// Losses lists what stops working with the cutover.
	Losses []Loss
	// Addresses lists the domains, each with its path, that the old proxy serves.
	Addresses []string
	// Todo lists the remaining manual work.
	Todo    []string
	Cutover cutover.Plan
}

// Loss is something that works now, and stops working with the cutover.
type Loss struct {
	Deployment string // "" if it concerns the whole host
	// Domain is set if a domain, or a path of it, becomes unreachable. The conversion then counts as failed.
	Domain string
	// Text names the loss, and how to avoid it.
	Text string
}

// Stack is the outcome for one Compose project or Swarm stack.
type Stack struct {
	Deployment string
	Source     string // its folder, or a description
	// Problems is set if the stack is left out.
	Problems []string
	// Replaced is set if the stack has only a proxy, whose work the ingress takes over.
	Replaced bool
	// WithoutBackup lists the volumes and host paths that have no backup.
	WithoutBackup []string
}

// stack is a Compose project or a Swarm stack.
type stack struct {
	project    string // its name on the engine
	name       string // of the deployment
	dir        string // the absolute base of relative paths
	files      []string
	envFiles   []string // the files with the values for ${VAR}
	findsFiles bool     // no flag names the compose files, so COMPOSE_FILE applies
	containers []Container
	swarm      *swarmStack // nil for a Compose project
	members    []*stack    // the stacks that its generated compose file includes; see arrangeStacks
	problems   []string

	// The fields below are set by load.
	model     *types.Project    // with absolute paths
	written   *types.Project    // with the paths as they are written
	variables map[string]string // all values for ${VAR}
	profiles  []string          // set if they differ from COMPOSE_PROFILES
	sources   *sources
	git       gitFiles
}

func (s *stack) failf(format string, args ...any) {
	s.problems = append(s.problems, fmt.Sprintf(format, args...))
}

// Import converts the stacks. An error means that nothing can be imported.
func Import(ctx context.Context, o Options) (*Result, error) {
	if err := checkOverrules(&o); err != nil {
		return nil, err
	}
	stacks, err := findStacks(o.Paths, o.Host)
	if err != nil {
		return nil, err
	}
	for _, s := range stacks {
		if len(s.problems) == 0 {
			s.load(ctx, o.Getenv)
		}
	}
	stacks = withoutIncluded(stacks)
	nameDeployments(stacks, o.Fleet)
	stacks = arrangeStacks(ctx, stacks, &o)
	o.Encrypt = cached(o.Encrypt)
	// A stack that is left out keeps its proxy and its networks, which affects the other stacks.
	for {
		usable := slices.DeleteFunc(slices.Clone(stacks), func(s *stack) bool { return len(s.problems) > 0 })
		f := newFleet(&o, usable)
		f.leftOut = slices.DeleteFunc(slices.Clone(stacks), func(s *stack) bool { return len(s.problems) == 0 })
		f.todo = append(f.todo, unknownOverrules(&o, stacks)...)
		if err := f.convert(ctx); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(usable, func(s *stack) bool { return len(s.problems) > 0 }) {
			if err := f.checkMovedFiles(); err != nil {
				return nil, err
			}
			return f.result(originalStacks(stacks))
		}
	}
}

// cached avoids encrypting a file again in each round of Import.
func cached(encrypt func(context.Context, string, string, []byte) ([]byte, error)) func(context.Context, string, string, []byte) ([]byte, error) {
	known := map[[3]string][]byte{}
	return func(ctx context.Context, deployment, file string, plaintext []byte) (_ []byte, err error) {
		key := [3]string{deployment, file, string(plaintext)}
		if known[key] == nil {
			known[key], err = encrypt(ctx, deployment, file, plaintext)
		}
		return known[key], err
	}
}

// importedFleet is one attempt to convert a set of stacks.
type importedFleet struct {
	*Options
	deployments []*deployment
	leftOut     []*stack // the stacks that stay under Compose; model is nil if a stack could not be loaded
	shared      []sharedNetwork
	addresses   []string
	acme        acmeAccount
	losses      []Loss
	todo        []string
}

func newFleet(o *Options, stacks []*stack) *importedFleet {
	f := &importedFleet{Options: o}
	for _, s := range stacks {
		f.deployments = append(f.deployments, newDeployment(s, o))
	}
	return f
}

func (f *importedFleet) convert(ctx context.Context) error {
	f.keepNeededStacks()
	f.translateRoutes()
	f.keepNetworking()
	for _, d := range f.deployments {
		if err := d.convert(ctx); err != nil {
			return fmt.Errorf("%s: %w", d.name, err)
		}
	}
	f.checkHost()
	f.reportLostNames()
	return nil
}

// staying returns the running containers that the cutover does not remove.
func (f *importedFleet) staying() []Container {
	return slices.DeleteFunc(f.remainingContainers(), func(c Container) bool { return !c.Running })
}

func (f *importedFleet) result(all []*stack) (*Result, error) {
	r := &Result{Files: map[string]File{}, Addresses: f.addresses, Losses: f.losses, Todo: f.todo, Cutover: f.cutoverPlan()}
	replaced, withoutBackup := map[*stack]bool{}, map[*stack][]string{}
	for _, d := range f.deployments {
		r.Losses = append(r.Losses, d.losses...)
		first := d.originals()[0]
		if replaced[first] = len(d.services()) == 0; replaced[first] {
			continue
		}
		withoutBackup[first] = dataWithoutBackup(d, f.clusterSettings())
		for name, file := range d.out {
			r.Files[path.Join("deployments", d.name, name)] = file
		}
		for _, privilege := range d.privileges {
			r.Grants = append(r.Grants, Grant{Deployment: d.name, Privilege: privilege})
		}
		for _, line := range d.todo {
			r.Todo = append(r.Todo, d.name+": "+line)
		}
	}
	for _, s := range all {
		source := s.dir
		if s.swarm != nil {
			source = "Swarm stack " + s.project
		}
		r.Stacks = append(r.Stacks, Stack{
			Deployment: s.name, Source: source, Problems: s.problems, Replaced: replaced[s], WithoutBackup: withoutBackup[s],
		})
	}
	sortGrants(r.Grants)
	return r, errors.Join(r.addNetworks(f.Fleet, f.shared), r.addACME(f.Fleet, f.acme), r.addGrants(f.Fleet))
}

// nameDeployments derives a valid and distinct deployment name from each project's name.
func nameDeployments(stacks []*stack, fleet fs.FS) {
	taken := map[string]*stack{}
	for _, s := range stacks {
		words := strings.FieldsFunc(strings.ToLower(s.project), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
		if s.name = strings.Join(words, "-"); desired.CheckName(s.name) != nil {
			s.name = strings.TrimPrefix(s.name+"-stack", "-")
		}
		_, missing := fs.Stat(fleet, path.Join("deployments", s.name))
		switch err := desired.CheckName(s.name); {
		case err != nil:
			s.failf("%v", err)
		case missing == nil:
			s.failf("deployments/%s exists already; to import the stack again, remove that folder", s.name)
		case taken[s.name] != nil:
			s.failf("the stack in %s has the same name; set COMPOSE_PROJECT_NAME in one .env, or import them separately", taken[s.name].dir)
		case len(s.problems) == 0:
			taken[s.name] = s
		}
	}
}

// withoutIncluded removes the stacks whose compose file is a part of another stack, unless they run on their own.
func withoutIncluded(stacks []*stack) []*stack {
	included := map[string]bool{}
	for _, s := range stacks {
		if s.sources != nil {
			for _, file := range slices.Collect(maps.Keys(s.sources.compose)) {
				included[file] = included[file] || !slices.Contains(s.files, file)
			}
		}
	}
	return slices.DeleteFunc(stacks, func(s *stack) bool { return len(s.containers) == 0 && len(s.files) > 0 && included[s.files[0]] })
}
