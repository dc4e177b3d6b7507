package verified

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Locate returns the folder of a deployment, and the environment that it runs in. The environment
// is "" on a cluster without environments. The view may be nil.
func (v *View) Locate(deployment string) (folder, environment string) {
	if v == nil || len(v.Environments) == 0 {
		return deployment, ""
	}
	if a := v.Deployments[deployment]; a != nil && a.Desired != nil && a.Desired.Environment == "" {
		return deployment, v.Environments[0]
	}
	return signing.SplitUnitName(v.Environments, deployment)
}

// DisplayName returns the name of a deployment as users write it, such as shop@prod. The view may be nil.
func (v *View) DisplayName(deployment string) string {
	if deployment == signing.TrustUnit || deployment == signing.ReanchorUnit || deployment == signing.ClusterUnit {
		return deployment
	}
	return signing.QualifiedName(v.Locate(deployment))
}

// definition returns a deployment's newest revision for use in advice. If there is none, it returns a
// deployment that has only a name.
func (v *View) definition(deployment string) *desired.Deployment {
	if v != nil && v.Deployments[deployment] != nil && v.Deployments[deployment].Desired != nil {
		return v.Deployments[deployment].Desired
	}
	return &desired.Deployment{Name: deployment}
}

// VolumePlace describes where to put a setting of a deployment's volume.
func (v *View) VolumePlace(deployment, volume string) string {
	return v.definition(deployment).VolumePlace(volume)
}

// TakeOverLine returns the line with which a volume of a deployment takes over a Docker volume.
func (v *View) TakeOverLine(deployment, engine string) string {
	return v.definition(deployment).TakeOverLine(engine)
}

// RemovalAdvice describes how to remove settings from a volume of a deployment.
func (v *View) RemovalAdvice(deployment, volume string, settings []string) string {
	d := v.definition(deployment)
	if d.VolumeFile(volume).Merged {
		return "set `" + strings.Join(settings, ": "+resetValue+"` and `") + ": " + resetValue + "` there"
	}
	return d.RemovalAdvice(settings)
}

// FolderPath returns the folder that a deployment needs in the repository, with a final slash.
func (v *View) FolderPath(deployment string) string {
	folder, environment := v.Locate(deployment)
	if folder != deployment || environment != "" && slices.ContainsFunc(v.Environments[1:], func(other string) bool {
		return v.Deployments[signing.UnitName(v.Environments, folder, other)] != nil
	}) {
		folder += "/" + desired.EnvironmentPath(environment, "")
	}
	return "deployments/" + folder + "/"
}

// GiveUpAdvice returns instructions for discarding the volume's data.
func GiveUpAdvice(v *cluster.Volume, view *View) string {
	return giveUpInstruction + GiveUpTrailer(v, view)
}

// GiveUpTrailer returns the quoted commit trailer that discards the volume's data. The view
// supplies the cluster's environments, and may be nil.
func GiveUpTrailer(v *cluster.Volume, view *View) string {
	return `"` + giveUpLine(v, view) + `"`
}

func giveUpLine(v *cluster.Volume, view *View) string {
	_, environment := view.Locate(v.Deployment)
	return "Give-Up: " + signing.QualifiedName(signing.GiveUp{Node: v.Node, Volume: v.DockerName}.String(), environment)
}

// SharingEnvironments returns the deployments that a revert of revision a can change, because they share its files. It
// omits previews. The result is empty if a is nil, or if its earlier revisions have the same shared files.
func (v *View) SharingEnvironments(a *Accepted) (others []*Accepted) {
	earlier := a
	for earlier != nil && earlier.SharedFiles == a.SharedFiles {
		earlier = earlier.Previous
	}
	if earlier == nil {
		return nil
	}
	for _, environment := range v.Environments {
		other := v.Deployments[signing.UnitName(v.Environments, a.Folder, environment)]
		isValid := other != nil && other.Desired != nil
		if isValid && environment != a.Environment && !other.Desired.IsPreview() {
			others = append(others, other)
		}
	}
	return others
}
