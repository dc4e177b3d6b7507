package status

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// missingVolumeWarnings returns a warning for each missing volume that a deployment still needs. The
// deployment itself stays Healthy until a replica needs the volume, such as the next run of a job.
func missingVolumeWarnings(view *verified.View, volumes []Volume) (out []string) {
	for i := range volumes {
		v := &volumes[i]
		if v.State != cluster.VolumeMissing || v.GivenUp != "" {
			continue
		}
		hasLiveCopy := slices.ContainsFunc(volumes, func(other Volume) bool { return other.Engine == v.Engine && other.Live })
		if len(v.UsedBy) > 0 || !hasLiveCopy && declaresVolume(view, v.Engine) {
			out = append(out, fmt.Sprintf("volume %s of deployment %s is missing from node %s, so no container that mounts it can start there\n"+
				"Run `jaco status volumes` to see what to do.", v.Engine, view.DisplayName(v.Deployment), v.Node))
		}
	}
	return out
}

// declaresVolume reports whether the newest revision of any deployment declares a Docker volume.
func declaresVolume(view *verified.View, engine string) bool {
	if view == nil {
		return false
	}
	for _, a := range view.Deployments {
		if a == nil || a.Desired == nil || a.Removed {
			continue
		}
		if slices.ContainsFunc(a.Desired.Volumes, func(v desired.Volume) bool { return v.EngineName(a.Desired.Name) == engine }) {
			return true
		}
	}
	return false
}
