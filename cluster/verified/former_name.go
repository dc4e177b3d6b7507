package verified

import (
	"cmp"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// FormerName returns the DEPLOYMENT/VOLUME under which a backup in a record is stored, or "" if that is the
// volume's present name.
func FormerName(name cluster.DataName, record *cluster.Backup, e *cluster.BackupEntry) string {
	stored := cmp.Or(e.FormerName, cluster.DataName{Deployment: record.Deployment, Volume: record.Volume}.String())
	if stored == name.String() {
		return ""
	}
	return stored
}

// RestoreVolumeField returns the value that the field `volume` of x-jaco-restore needs to select a backup from before a
// rename, or "" if the field can be omitted.
//
// Under a former name, a node finds only the backups of the Docker volume that the restored volume is named after. That
// excludes the backups of a volume with `name`, such as an imported volume. The field is omitted where that is known to be
// safe, because naming another deployment's volume may need the approval of that deployment's signers.
func (v *View) RestoreVolumeField(deployment string, volume *desired.Volume, record *cluster.Backup, e *cluster.BackupEntry) string {
	former := FormerName(cluster.DataName{Deployment: deployment, Volume: volume.Name}, record, e)
	if former == "" || record.DockerName == "" { // the earliest releases found backups only by name
		return ""
	}
	source, _, _ := strings.Cut(former, "/")
	_, sourceEnvironment := v.Locate(source)
	if _, environment := v.Locate(deployment); sourceEnvironment != environment { // the field cannot name such a volume
		return ""
	}
	// A record's backups under its own name may be of any Docker volume that has had the name.
	saved := e.DockerName
	if saved == "" && e.FormerName != "" {
		saved = record.DockerName
	}
	restored := desired.Volume{Name: volume.Name, Engine: volume.FromEngine()}
	if desired.BaseVolume(saved) == desired.BaseVolume(restored.EngineName(deployment)) {
		return ""
	}
	return former
}

// EarlierPathBackups returns the records of the backups that a volume's or host path's data had as a host path, under a name
// that is no longer declared. That is the path that a volume has copied, or the same path in a deployment that was renamed.
// The parameter copies lists the volume's copies, which show their origin after x-jaco-from is removed.
func (v *View) EarlierPathBackups(records []cluster.Backup, copies []cluster.Volume, deployment string, volume *desired.Volume) (found []cluster.Backup) {
	hostPath := volume.FromPath()
	if volume.HostPath != nil {
		hostPath = volume.HostPath.Path
	}
	for i := range copies {
		if copies[i].Origin == cluster.OriginPath {
			hostPath = cmp.Or(hostPath, copies[i].Parent)
		}
	}
	if hostPath == "" {
		return nil
	}
	_, environment := signing.SplitUnitName(v.Environments, deployment)
	for _, record := range records {
		name := cluster.DataName{Deployment: record.Deployment, Volume: record.Volume}
		_, itsEnvironment := signing.SplitUnitName(v.Environments, record.Deployment)
		if record.Volume == desired.HostPathName(hostPath) && itsEnvironment == environment && v.DeclaredVolume(name) == nil {
			found = append(found, record)
		}
	}
	return found
}
