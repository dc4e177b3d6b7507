package notify

import (
	"io/fs"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// previewFilter removes previews from the input of all receivers. Only its pipeline reports on a preview.
type previewFilter struct {
	view   *verified.View
	status *status.Status
	source signing.Source
}

// apply returns copies of the status and of the drift corrections, without previews.
func (f previewFilter) apply(drift []cluster.RecordedEvent) (*status.Status, []cluster.RecordedEvent) {
	st := *f.status
	st.Deployments = without(st.Deployments, func(d status.Deployment) bool { return f.isPreview(d.Name) })
	st.Sync.Pending = without(st.Sync.Pending, func(p status.Pending) bool { return f.isPreview(p.Deployment) })
	st.Jobs = without(st.Jobs, func(j status.Job) bool { return f.isPreview(j.Deployment) })
	st.Backups = without(st.Backups, func(b status.Backup) bool { return f.isPreview(b.Deployment) })
	st.Volumes = without(st.Volumes, func(v status.Volume) bool { return f.isPreview(v.Deployment) })
	onlyPreviews := map[string]bool{} // by domain
	for _, r := range st.Routes {
		if soFar, found := onlyPreviews[r.Domain]; soFar || !found {
			onlyPreviews[r.Domain] = f.isPreview(r.Deployment)
		}
	}
	st.Certificates = without(st.Certificates, func(c status.Certificate) bool { return onlyPreviews[c.Domain] })
	return &st, without(drift, func(e cluster.RecordedEvent) bool { return f.isPreview(e.Deployment) })
}

func without[T any](items []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), drop)
}

// isPreview reports whether a deployment is a preview. A waiting or invalid commit decides that only for a further environment
// without a valid revision, so that such a commit cannot silence anything that runs.
func (f previewFilter) isPreview(name string) bool {
	folder, environment := f.view.Locate(name)
	if folder == name {
		return false
	}
	if a := f.view.Deployments[name]; a != nil && a.Desired != nil {
		return a.Desired.IsPreview()
	}
	var revision signing.Hash
	if p := f.status.Sync.PendingOf(name); p != nil {
		revision, _ = signing.ParseHash(p.Revision) // the status has only valid hashes
	} else if invalid := invalidOf(f.view, name); invalid != nil {
		revision = invalid.Revision
	}
	return !revision.IsZero() && declaresPreview(f.source, revision, "deployments/"+folder, environment)
}

// declaresPreview reports whether a commit marks an environment as a preview. It returns false for unreadable files.
func declaresPreview(source signing.Source, revision signing.Hash, prefix, environment string) bool {
	commit, err := signing.ReadCommit(source, revision)
	if err != nil {
		return false
	}
	files, err := fs.Sub(signing.NewTreeFS(source, commit.Tree), prefix)
	if err != nil {
		return false
	}
	isPreview, _ := desired.IsPreviewEnvironment(files, prefix, environment) // an invalid preview is a preview too
	return isPreview
}
