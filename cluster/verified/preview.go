package verified

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// IsPreview reports whether a deployment is a preview environment. The view may be nil.
func (v *View) IsPreview(deployment string) bool {
	return v != nil && v.Deployments[deployment] != nil && v.Deployments[deployment].Desired.IsPreview()
}

// ChangesPreview reports whether a revision opens or closes a preview, or changes whether the environment is for previews.
// Such a revision has no earlier revisions. Both may be nil.
func ChangesPreview(old, next *desired.Deployment) bool {
	return old.IsPreview() != next.IsPreview() || old.PreviewID() != next.PreviewID()
}

// IsOfClosedPreview reports whether a Docker volume belongs to a preview that no longer exists. Nodes delete such volumes.
// The view may be nil.
func (v *View) IsOfClosedPreview(engine string) bool {
	deployment, id := desired.PreviewOfVolume(engine)
	if id == "" || v == nil || v.Claim == 0 {
		return false
	}
	a := v.Deployments[deployment]
	return a == nil || a.Desired != nil && a.Desired.PreviewID() != id
}

// IsHiddenByPreview reports whether no replica may use a volume, because it belongs to a closed preview, or to an environment
// that has become a preview environment since.
func (v *View) IsHiddenByPreview(record *cluster.Volume) bool {
	return v.IsOfClosedPreview(record.DockerName) || v.IsPreview(record.Deployment) && record.Unnamed() && !isPreviewVolume(record.DockerName)
}

func isPreviewVolume(engine string) bool {
	_, id := desired.PreviewOfVolume(engine)
	return id != ""
}
