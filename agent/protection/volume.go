package protection

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"strconv"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Volume is an engine volume that a replica mounts.
type Volume struct {
	engine.Volume
	// Target is the mount path of an unnamed volume.
	Target string
	// declared is the volume's definition in the compose file, or nil for an unnamed volume.
	declared *desired.Volume
}

// engineVolumes returns the embedded engine.Volume of each volume.
func engineVolumes(volumes []Volume) []engine.Volume {
	out := make([]engine.Volume, len(volumes))
	for i := range volumes {
		out[i] = volumes[i].Volume
	}
	return out
}

// NamedVolumes returns the named volumes that a replica of s mounts.
func NamedVolumes(clusterID string, r cluster.Replica, a *verified.Accepted, s *desired.Service) []Volume {
	d := a.Desired
	var out []Volume
	for _, u := range verified.VolumesOf(d, s) {
		v := Volume{Volume: engine.Volume{Name: u.DockerName, External: u.External, Privileges: a.Privileges, Labels: map[string]string{}}}
		if declared := d.Volume(u.Name); declared != nil {
			v.Driver, v.Options, v.declared = declared.Driver, declared.Options, declared
			maps.Copy(v.Labels, declared.Labels)
		}
		maps.Copy(v.Labels, volumeLabels(clusterID, r))
		v.Labels[engine.LabelVolume] = u.Name
		out = append(out, v)
	}
	return out
}

func volumeLabels(clusterID string, r cluster.Replica) map[string]string {
	return map[string]string{
		engine.LabelCluster: clusterID, engine.LabelDeployment: r.Deployment, engine.LabelService: r.Service, engine.LabelSlot: strconv.Itoa(r.Slot),
	}
}

// UnnamedName returns the engine name for a new unnamed volume. Never change the format, because
// existing volumes are found by this name.
func UnnamedName(r cluster.Replica, target string) string {
	return "jaco_" + r.Deployment + "_" + unnamedSuffix(r, target)
}

// UnnamedPreviewName is like UnnamedName for the preview with the given ID.
func UnnamedPreviewName(r cluster.Replica, id, target string) string {
	return desired.PreviewVolumeName(r.Deployment, id, unnamedSuffix(r, target))
}

func unnamedSuffix(r cluster.Replica, target string) string {
	sum := sha256.Sum256([]byte(target))
	return fmt.Sprintf("%s.%d_%s", r.Service, r.Slot, hex.EncodeToString(sum[:4]))
}

// UnnamedVolume returns a new unnamed volume for a mount path of a replica.
func UnnamedVolume(clusterID string, r cluster.Replica, target string) Volume {
	v := Volume{Volume: engine.Volume{Name: UnnamedName(r, target), Labels: volumeLabels(clusterID, r)}, Target: target}
	v.Labels[engine.LabelTarget] = target
	return v
}

// SizeDiffers reports whether a volume's size has changed enough to justify a raft log entry. The
// change must exceed 25% of the recorded size, or exceed both 10% and 64 MiB. It is always true if
// no size is recorded.
func SizeDiffers(recorded, measured int64) bool {
	const large = 64 << 20
	change := max(recorded, measured) - min(recorded, measured)
	return recorded == 0 || change > recorded/4 || change > large && change > recorded/10
}
