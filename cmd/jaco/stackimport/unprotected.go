package stackimport

import (
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired"
)

// backupKey configures the backups of a volume or a bind mount.
const backupKey = "x-jaco-backup"

// dataWithoutBackup returns the volumes and host paths to which a deployment writes, and which have no backup.
func dataWithoutBackup(d *deployment, settings *desired.Cluster) []string {
	if settings.HasBackupTarget() {
		return nil
	}
	places := map[string]bool{}
	for name := range d.override.Volumes {
		if _, declared := d.model.Volumes[name]; !declared { // an unnamed volume
			places[name] = true
		}
	}
	for _, service := range d.services() {
		for _, v := range service.Volumes {
			switch {
			case v.ReadOnly || v.Source == "":
			case v.Type == types.VolumeTypeVolume && d.model.Volumes[v.Source].Extensions[backupKey] == nil:
				places[v.Source] = true
			case v.Type == types.VolumeTypeBind && v.Extensions[backupKey] == nil && settings.MayHoldData(v.Source):
				places[v.Source] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(places))
}
