package notify

import (
	"context"
	"log/slog"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// previewFilter removes previews from the input of all receivers. Only its pipeline reports on a preview.
type previewFilter struct {
	declaresPreview func(ctx context.Context, deployment, revision string) (bool, error)
	logger          *slog.Logger
	declarations    map[string]declaration // by deployment
}

// declaration is a result of Config.DeclaresPreview.
type declaration struct {
	revision  string
	isPreview bool
	err       error
}

// apply replaces in.status with a copy without previews, and sets in.undecided. It returns the drift corrections without previews.
func (f previewFilter) apply(ctx context.Context, in *input, drift []cluster.RecordedEvent) []cluster.RecordedEvent {
	declared := f.findDeclared(ctx, in)
	isPreview := func(name string) bool { return in.view.IsPreview(name) || declared[name] }
	in.status = in.status.WithoutPreviews(isPreview)
	return without(drift, func(e cluster.RecordedEvent) bool { return isPreview(e.Deployment) })
}

func without[T any](items []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), drop)
}

// findDeclared returns the previews among the deployments that have no valid revision. A waiting commit counts only if
// no revision was approved, so that it cannot silence an existing deployment. The result includes in.undecided.
func (f previewFilter) findDeclared(ctx context.Context, in *input) map[string]bool {
	if in.view == nil {
		return nil
	}
	declared := map[string]bool{}
	for name, a := range in.view.Deployments {
		if a.Desired == nil && a.Invalid != nil {
			declared[name] = f.readDeclaration(ctx, in.view, name, a.Invalid.Revision.String()).isPreview
		}
	}
	for _, p := range in.status.Sync.Pending {
		if in.view.Deployments[p.Deployment] != nil {
			continue
		}
		d := f.readDeclaration(ctx, in.view, p.Deployment, p.Revision)
		declared[p.Deployment] = d.isPreview || d.err != nil
		if d.err != nil {
			in.undecided = append(in.undecided, p)
		}
	}
	return declared
}

// readDeclaration caches Config.DeclaresPreview, and retries after an error. The cluster's first environment declares nothing.
func (f previewFilter) readDeclaration(ctx context.Context, view *verified.View, name, revision string) declaration {
	if folder, _ := view.Locate(name); folder == name {
		return declaration{}
	}
	last := f.declarations[name]
	if last.revision == revision && last.err == nil {
		return last
	}
	isPreview, err := f.declaresPreview(ctx, name, revision)
	if err != nil && last.revision != revision {
		f.logger.Info("cannot check yet whether a new environment is a preview, so its notifications are delayed", "deployment", name, "error", err)
	}
	f.declarations[name] = declaration{revision: revision, isPreview: isPreview, err: err}
	return f.declarations[name]
}
