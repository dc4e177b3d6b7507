package cluster

import (
	"strings"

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

// RestoreOf returns the x-jaco-restore setting of a volume for ChooseRestore. A cluster with
// environments never falls back to another cluster's backups, which may be from another
// environment. The parameter self is this cluster's id.
func (v *View) RestoreOf(volume *desired.Volume, self string) *desired.VolumeRestore {
	r := *volume.Restore
	if r.Cluster == "" && len(v.Environments) > 0 {
		r.Cluster = self
	}
	return &r
}

// TakeOverAdvice returns the compose file of a deployment, and the line for that file that takes
// over a volume. All environments share the file, so the line names the volume's folder if that
// identifies the volume. The parameter environments lists the cluster's environments.
func TakeOverAdvice(environments []string, deployment, engine string) (file, line string) {
	folder, environment := signing.SplitUnitName(environments, deployment)
	file, line = "deployments/"+folder+"/compose.yaml", TakeOverLine(engine)
	if source, volume, found := strings.Cut(desired.VolumeFrom(engine), "/"); found && desired.BaseVolume(engine) == engine {
		if sourceFolder, sourceEnvironment := signing.SplitUnitName(environments, source); sourceEnvironment == environment {
			line = "x-jaco-from: " + sourceFolder + "/" + volume
		}
	}
	return file, line
}
