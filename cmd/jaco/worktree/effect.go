package worktree

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// Cluster identifies the cluster that a command has asked.
type Cluster struct {
	ID           string // may be "" if the edit assigns no environments
	Environments []string
}

// Deployment is a deployment before and after an edit.
type Deployment struct {
	Name                string // as users write it
	Folder, Environment string // before the edit; the environment is "" for a folder without environments
	// Before and After are nil if the files are invalid.
	Before, After *desired.Deployment
	problem       error // why After is nil
}

// Effect is one change of a service, or of a whole deployment if Service is "".
type Effect struct {
	*Deployment
	desired.Change
}

// Broken is the kind of the effect that makes a valid deployment invalid.
const Broken desired.ChangeKind = "broken"

func (e Effect) String() string {
	if e.Kind == Broken {
		return e.Name + " becomes invalid: " + strings.ReplaceAll(e.problem.Error(), "\n", "; ")
	}
	if len(e.Fields) == 0 {
		return fmt.Sprintf("%s/%s is %s", e.Name, e.Service, e.Kind)
	}
	return fmt.Sprintf("%s/%s changes: %s", e.Name, e.Service, strings.Join(e.Fields, ", "))
}

// IsOf reports whether the effect concerns the deployment of a draft.
func (e Effect) IsOf(d fleet.Draft) bool {
	return e.Folder == d.Folder && e.Environment == d.Environment
}

// OnlyMountedFiles reports whether the service changes only because it mounts an edited file.
func (e Effect) OnlyMountedFiles() bool {
	return e.Kind == desired.Replaced && !slices.ContainsFunc(e.Fields, func(field string) bool { return !strings.HasPrefix(field, "files.") })
}

// UsesSecret reports whether the service, or a route of its deployment, reads an encrypted file after the edit.
func (e Effect) UsesSecret(name string) bool {
	isFile := func(f desired.EncryptedFile) bool { return f.Path == name }
	if e.Kind == desired.Routed {
		return slices.ContainsFunc(e.After.EncryptedFiles(), isFile)
	}
	return e.Kind == desired.Replaced && slices.ContainsFunc(e.After.Service(e.Service).EncryptedFiles(), isFile)
}

// restarts returns the replaced services that have replicas, and the services that restart with them.
func (d *Deployment) restarts() (names []string) {
	var services []string
	add := func(s *desired.Service) {
		if hasReplicas := s.Replicas > 0 || s.Mode == desired.Global; hasReplicas && !slices.Contains(services, s.Name) {
			services = append(services, s.Name)
		}
	}
	for _, e := range d.effects() {
		if e.Kind == desired.Replaced {
			add(d.After.Service(e.Service))
		}
	}
	for i := 0; i < len(services); i++ { // the list grows
		follows := func(on desired.Dependency) bool { return on.Restart && on.Service == services[i] }
		for j := range d.After.Services {
			if s := &d.After.Services[j]; slices.ContainsFunc(s.DependsOn, follows) {
				add(s)
			}
		}
		names = append(names, d.Name+"/"+services[i])
	}
	return names
}

// effects returns nothing for files that were invalid, because they do not show what runs.
func (d *Deployment) effects() (all []Effect) {
	switch {
	case d.Before == nil:
		return nil
	case d.After == nil:
		return []Effect{{d, desired.Change{Kind: Broken}}}
	}
	for _, change := range desired.Diff(d.Before, d.After) {
		all = append(all, Effect{d, change})
	}
	return all
}

// changedDeployments compiles the deployments of the old files that have other content in the new files.
func changedDeployments(oldFiles, newFiles []dryrun.File, cluster *Cluster) (changed []Deployment, err error) {
	before, errBefore := declaredDrafts(oldFiles, cluster)
	after, errAfter := declaredDrafts(newFiles, cluster)
	if errBefore != nil || errAfter != nil { // an invalid trust.yaml must not delay a restore, or its own repair
		environments := cmp.Or(cluster, &Cluster{}).Environments
		before, errBefore = Drafts(oldFiles, environments)
		after, errAfter = Drafts(newFiles, environments)
	}
	if err := cmp.Or(errBefore, errAfter); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		old := before[key]
		next, found := after[key]
		losesFiles := !found || next.OnlyIfRunning && !old.OnlyIfRunning
		if old.Tree == next.Tree && !losesFiles {
			continue
		}
		d := Deployment{Name: old.String(), Folder: old.Folder, Environment: old.Environment}
		d.Before, _ = old.Compile() // the plan reports the problems
		if losesFiles {
			d.problem = errors.New(old.Path() + "/env would become a folder of environments; rename that folder first")
		} else {
			d.After, d.problem = next.Compile()
		}
		if old.OnlyIfRunning {
			d.Name = "(if it runs) " + d.Name
		}
		if !old.OnlyIfRunning || d.Before != nil {
			changed = append(changed, d)
		}
	}
	return changed, nil
}

// Drafts returns the deployments that a cluster has among some files. It does not read their trust.yaml.
func Drafts(files []dryrun.File, environments []string) (map[string]fleet.Draft, error) {
	tree, err := dryrun.NewTree(files)
	if err != nil {
		return nil, err
	}
	return fleet.Cluster{Source: tree, Environments: environments}.Drafts(tree.Root)
}

// declaredDrafts returns the cluster's deployments, and those of every other environment that trust.yaml declares. The
// cluster may be nil.
func declaredDrafts(files []dryrun.File, cluster *Cluster) (map[string]fleet.Draft, error) {
	tree, err := cli.OpenFiles(files)
	if err != nil {
		return nil, err
	}
	declared := tree.Written.Environments
	own := declared[:min(1, len(declared))]
	if cluster != nil {
		own = tree.Written.Extend(cluster.Environments, cluster.ID)
	}
	all, err := tree.Drafts(own)
	if err != nil {
		return nil, err
	}
	for _, environment := range declared {
		if slices.Contains(own, environment) {
			continue
		}
		drafts, err := tree.Drafts([]string{environment})
		if err != nil {
			return nil, err
		}
		for _, draft := range drafts {
			if draft.Environment != "" {
				all[draft.String()] = draft
			}
		}
	}
	return all, nil
}
