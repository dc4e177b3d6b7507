package plan

import (
	"context"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// unreadFiles returns warnings about files in the working tree that docker compose would read, but that
// the cluster never gets: ignored files of a changed deployment, and compose files outside of deployments/.
func unreadFiles(ctx context.Context, dir string, files []dryrun.File, plan *dryrun.Plan) (warnings []string) {
	for _, name := range localgit.IgnoredFiles(ctx, dir, "deployments") {
		folder, _, _ := strings.Cut(strings.TrimPrefix(name, "deployments/"), "/")
		concerned := slices.ContainsFunc(plan.Units, func(u dryrun.Unit) bool { return strings.HasPrefix(u.Unit+"--", folder+"--") }) ||
			slices.ContainsFunc(plan.Refused, func(r dryrun.Refusal) bool { return strings.HasPrefix(r.File, "deployments/"+folder+"/") })
		if concerned && path.Ext(name) == ".env" {
			warnings = append(warnings, name+" is ignored by git, so the cluster does not get its variables; encrypt its secrets, and commit it with git add --force")
		}
	}
	if slices.ContainsFunc(files, func(f dryrun.File) bool { return strings.HasPrefix(f.Path, "deployments/") }) {
		return warnings
	}
	for _, depth := range []string{"", "*", "*/*"} {
		if found, _ := filepath.Glob(filepath.Join(dir, depth, "*compose.y*ml")); len(found) > 0 {
			return append(warnings, found[0]+" is not below deployments/, so it is not deployed; to convert existing stacks, run jaco bootstrap import")
		}
	}
	return warnings
}

// unreadSettings warns about each result of fleet.Tree.UnreadFiles that the change adds, edits or stops reading.
func unreadSettings(ctx context.Context, dir string, files []dryrun.File, plan *dryrun.Plan) (warnings []string) {
	tree, err := cli.OpenFiles(files)
	if err != nil {
		return nil
	}
	var folders []string
	for _, u := range plan.Units {
		folders = append(folders, strings.TrimSuffix(u.Unit, "--"+u.Environment))
	}
	unread := tree.UnreadFiles(folders)
	if len(unread) == 0 {
		return nil
	}
	before := unreadInCommit(ctx, dir, plan.Against, folders)
	for _, file := range slices.Sorted(maps.Keys(unread)) {
		remedy := "add it to `files` in jaco.yaml, or mount it"
		if _, isEncrypted := sops.FormatOf(file); path.Ext(file) == ".env" {
			remedy = "add it to `environment` in jaco.yaml, or to a service's `env_file`"
		} else if isEncrypted {
			remedy = "add it to `secrets` in the compose file"
		}
		if unread[file] != before[file] {
			warnings = append(warnings, file+" is not read, so it has no effect; "+remedy)
		}
	}
	return warnings
}

// unreadInCommit returns fleet.Tree.UnreadFiles of a commit, or nil if the clone lacks it.
func unreadInCommit(ctx context.Context, dir string, commit signing.Hash, folders []string) map[string]string {
	head, err := localgit.OpenHead(ctx, dir)
	if err != nil {
		return nil
	}
	defer func() { _ = head.Close() }() // it was only read
	tree, err := fleet.OpenCommit(head, commit)
	if err != nil {
		return nil
	}
	return tree.UnreadFiles(folders)
}
