package plan

import (
	"context"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/preview"
)

// unreadFiles returns warnings about files in the working tree that docker compose would read, but that
// the cluster never gets: ignored files of a changed deployment, and compose files outside of deployments/.
func unreadFiles(ctx context.Context, dir string, files []preview.File, plan *preview.Plan) (warnings []string) {
	for _, name := range localgit.IgnoredFiles(ctx, dir, "deployments") {
		folder, _, _ := strings.Cut(strings.TrimPrefix(name, "deployments/"), "/")
		concerned := slices.ContainsFunc(plan.Units, func(u preview.Unit) bool { return strings.HasPrefix(u.Unit+"--", folder+"--") }) ||
			slices.ContainsFunc(plan.Refused, func(r preview.Refusal) bool { return strings.HasPrefix(r.File, "deployments/"+folder+"/") })
		if concerned && path.Ext(name) == ".env" {
			warnings = append(warnings, name+" is ignored by git, so the cluster does not get its variables; encrypt its secrets, and commit it with git add --force")
		}
	}
	if slices.ContainsFunc(files, func(f preview.File) bool { return strings.HasPrefix(f.Path, "deployments/") }) {
		return warnings
	}
	for _, depth := range []string{"", "*", "*/*"} {
		if found, _ := filepath.Glob(filepath.Join(dir, depth, "*compose.y*ml")); len(found) > 0 {
			return append(warnings, found[0]+" is not below deployments/, so it is not deployed; to convert existing stacks, run jaco bootstrap import")
		}
	}
	return warnings
}
