package secretfile

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Compiled holds deployments of the working tree by their display names. A deployment that is invalid or cannot be read is
// nil; the plan reports why.
type Compiled map[string]*desired.Deployment

// Compile compiles the given folders of the working tree in dir, in every environment.
func Compile(ctx context.Context, dir string, folders ...string) Compiled {
	compiled := Compiled{}
	if len(folders) == 0 {
		return compiled
	}
	drafts, err := readDrafts(ctx, dir)
	if err != nil {
		return Compiled{"each deployment with an edited file": nil}
	}
	for name, draft := range drafts {
		if slices.Contains(folders, draft.Folder) {
			if draft.OnlyIfRunning {
				name = "(if it runs) " + name
			}
			if d, err := draft.Compile(); err == nil || !draft.OnlyIfRunning {
				compiled[name] = d
			}
		}
	}
	return compiled
}

func readDrafts(ctx context.Context, dir string) (map[string]fleet.Draft, error) {
	files, err := cli.ReadTree(ctx, dir)
	if err != nil {
		return nil, err
	}
	tree, err := cli.OpenFiles(files)
	if err != nil {
		return nil, err
	}
	return tree.AllDrafts()
}

// UsersOf omits the cluster's environments that cannot use the file at a location, or that have no approved files.
func (c Compiled) UsersOf(cluster *Cluster, at Location) Compiled {
	users := maps.Clone(c)
	pinned := cluster.Position.Environments
	for _, environment := range pinned {
		if !slices.Contains(cluster.Users(at), signing.UnitName(pinned, at.Folder, environment)) {
			delete(users, signing.QualifiedName(at.Folder, environment))
		}
	}
	return users
}

// Replaced lists the services whose replicas are replaced if the files change from c to after.
func (c Compiled) Replaced(after Compiled) (services []string) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c[name] == nil || after[name] == nil {
			services = append(services, name+" (unknown, because it is invalid; see `jaco status plan`)")
			continue
		}
		for _, change := range desired.Diff(c[name], after[name]) {
			if change.Kind == desired.Replaced {
				services = append(services, name+"/"+change.Service)
			}
		}
	}
	return services
}

// MayUse reports whether a deployment uses an encrypted file, or is invalid. A free preview environment does not show its files.
func (c Compiled) MayUse(path string) bool {
	for _, d := range c {
		isOfFreePreview := d.IsPreview() && d.PreviewID() == "" && strings.HasPrefix(path, d.Path()+"/"+desired.EnvironmentPath(d.Environment, "")+"/")
		if d == nil || isOfFreePreview || slices.ContainsFunc(d.EncryptedFiles(), func(f desired.EncryptedFile) bool { return f.Path == path }) {
			return true
		}
	}
	return false
}
