package desired

import (
	"slices"
	"time"
)

const (
	// defaultBackupCron is the schedule of a volume, and defaultStateCron that of the cluster's state.
	defaultBackupCron = "0 * * * *"
	defaultStateCron  = "*/30 * * * *"
	// defaultBackupJitter spreads the backups that have the default schedule.
	defaultBackupJitter = 30 * time.Minute
)

// newVolumeBackup returns a VolumeBackup with the default settings.
func newVolumeBackup() *VolumeBackup {
	return &VolumeBackup{
		Schedule:            utcSchedule(defaultBackupCron),
		DefaultSchedule:     true,
		Jitter:              defaultBackupJitter,
		Keep:                defaultKeep,
		BeforeUpdate:        true,
		DefaultBeforeUpdate: true,
	}
}

// newStateBackup returns the default settings of backup.cluster.
func newStateBackup() *VolumeBackup {
	return &VolumeBackup{Schedule: utcSchedule(defaultStateCron), Keep: defaultKeep}
}

var defaultKeep = BackupKeep{Last: 5, Hourly: 24, Daily: 7, Weekly: 4, Monthly: 6}

// utcSchedule returns the schedule of a constant cron expression.
func utcSchedule(cron string) Schedule {
	times, _ := newTimetable(cron, time.UTC) // TestDefaultBackups checks the constants
	return Schedule{Cron: cron, Timezone: "UTC", times: times}
}

// chooseMethod selects a built-in dump or the paused files for a volume whose x-jaco-backup selects neither. It reports
// whether the backup runs commands, and so needs VolumeBackup.Service.
func (d *Deployment) chooseMethod(v *Volume) (runsCommands bool) {
	plan := v.Backup
	kind, service := d.DatabaseIn(v)
	if !plan.HasMethod {
		if v.hasCopyPerNode(d) { // a member of a database cluster cannot load a dump without the other members
			kind = ""
		}
		plan.Database = kind
		plan.Pause = kind == ""
	}
	if plan.Database != "" && plan.Service == "" {
		plan.Service = service
	}
	return plan.IsDump() || plan.Check != nil
}

// IsProduction reports whether a deployment has no environments, or runs in its cluster's first environment.
func (d *Deployment) IsProduction() bool {
	return !d.IsPreview() && (d.Folder == "" || d.Folder == d.Name)
}

// BackupContext holds the inputs of WithDefaultBackups that a deployment's files do not have.
type BackupContext struct {
	Cluster *Cluster
	// SavedElsewhere lists the Docker volumes whose backups another deployment decides.
	SavedElsewhere []string
	FoundData
}

// FoundData describes the data of a deployment that only the cluster's state lists.
type FoundData struct {
	Unnamed []UnnamedVolume
	// VolumeNodes lists the nodes that have a copy, by Docker volume. ServiceNodes lists the nodes on which a
	// service may have written to host paths. Both are needed only with Service.MayHaveCopyPerNode.
	VolumeNodes  map[string][]string
	ServiceNodes map[string][]string
}

// AssumedTarget returns the context in which a command can edit a deployment without reading cluster.yaml.
func AssumedTarget(unnamed []UnnamedVolume) BackupContext {
	return BackupContext{
		Cluster:   &Cluster{Backup: &Backup{Targets: make([]BackupTarget, 1)}},
		FoundData: FoundData{Unnamed: unnamed},
	}
}

// MayBeBackedUp reports whether a volume of d is backed up if the cluster has a target.
func (v *Volume) MayBeBackedUp(d *Deployment) bool {
	return v.Backup != nil || d.IsProduction() && !v.NoBackup
}

// WithDefaultBackups returns d with the default backup for each volume and writable host path of production that has
// no x-jaco-backup, if the cluster has a target. It also adds the backups of each node's copies. It replaces the result
// of an earlier call, and returns d itself if there is nothing to change.
func (d *Deployment) WithDefaultBackups(in BackupContext) *Deployment {
	if d == nil {
		return nil
	}
	getsDefaults := in.Cluster.HasBackupTarget() && d.IsProduction()
	mayChange := getsDefaults || len(d.CopySettings) > 0
	hadAdded := slices.ContainsFunc(d.BackedUp(), isAddedBackup)
	if !mayChange && !hadAdded {
		return d
	}
	defaults := newBackupDefaults(in, d)
	for i := range d.CopySettings {
		defaults.addCopies(&d.CopySettings[i])
	}
	if getsDefaults {
		defaults.addToVolumes()
		defaults.addToPaths()
		defaults.addToUnnamed()
	}
	if !hadAdded && !slices.ContainsFunc(defaults.d.BackedUp(), isAddedBackup) {
		return d
	}
	return defaults.d
}

// isAddedBackup reports whether WithDefaultBackups has added the backup of v.
func isAddedBackup(v *Volume) bool { return v.Copy != nil || v.Backup != nil && v.Backup.IsImplicit }

// HasBackupSetting reports whether the compose file has x-jaco-backup for the volume.
func (v *Volume) HasBackupSetting() bool {
	return v.NoBackup || v.Backup != nil && !v.Backup.IsImplicit
}

// backupDefaults adds the default backups to a deployment, which it modifies.
type backupDefaults struct {
	BackupContext
	d *Deployment
}

// newBackupDefaults starts from a copy of d that has no default backups.
func newBackupDefaults(in BackupContext, d *Deployment) backupDefaults {
	out := *d
	out.Volumes = slices.Clone(d.Volumes)
	out.Services = slices.Clone(d.Services)
	out.FoundBackups = nil
	for i := range out.Volumes {
		if v := &out.Volumes[i]; isAddedBackup(v) {
			v.Backup = nil
		}
	}
	for i := range out.Services {
		s := &out.Services[i]
		s.PathBackups = slices.DeleteFunc(slices.Clone(s.PathBackups), func(v Volume) bool { return v.Backup.IsImplicit })
	}
	return backupDefaults{BackupContext: in, d: &out}
}

func (b backupDefaults) addToVolumes() {
	for i := range b.d.Volumes {
		v := &b.d.Volumes[i]
		hasSetting := v.HasBackupSetting() || b.d.CopySettings.has(v.Name)
		switch {
		case hasSetting, slices.Contains(b.SavedElsewhere, v.EngineName(b.d.Name)), !b.isReadable(v):
		case v.hasCopyPerNode(b.d):
			each := *v
			b.set(&each)
			b.addCopies(&each)
		default:
			b.set(v)
		}
	}
}

// addToPaths starts with the services that span nodes, so that their paths are backed up on every node.
func (b backupDefaults) addToPaths() {
	added := map[string]bool{}
	for _, spansNodes := range []bool{true, false} {
		for i := range b.d.Services {
			if s := &b.d.Services[i]; b.d.spansNodes(s) == spansNodes {
				b.addToPathsOf(s, added)
			}
		}
	}
}

// addToPathsOf skips the host paths in the map added, and extends that map.
func (b backupDefaults) addToPathsOf(s *Service, added map[string]bool) {
	for _, m := range s.Container.Mounts {
		if m.Kind != BindMount || m.ReadOnly {
			continue
		}
		name := HostPathName(m.Source)
		hasSetting := b.d.Volume(name) != nil || b.d.CopySettings.has(name) || b.d.DeclinesBackup(m)
		if hasSetting || added[name] || !b.holdsData(m.Source) {
			continue
		}
		added[name] = true
		v := Volume{Name: name, HostPath: &BackedUpPath{Path: m.Source, Service: s.Name, Target: m.Target}}
		b.set(&v)
		if v.hasCopyPerNode(b.d) {
			b.addCopies(&v)
		} else {
			s.PathBackups = append(s.PathBackups, v)
		}
	}
}

func (b backupDefaults) set(v *Volume) {
	v.Backup = newVolumeBackup()
	v.Backup.IsImplicit = true
	b.d.chooseMethod(v)
}

// isReadable reports whether a volume holds data of the deployment that a node can read. Like a host path, a volume with
// its own storage counts as data only if a service writes to it. Docker mounts remote storage only while a container
// uses it, so a job does not suffice there.
func (b backupDefaults) isReadable(v *Volume) bool {
	if v.Driver == "" && len(v.Options) == 0 {
		return true
	}
	if path := b.d.BoundPath(v.Name); path != "" {
		return b.holdsData(path) && slices.ContainsFunc(b.d.Services, func(s Service) bool { return v.IsWrittenBy(&s) })
	}
	keepsWriting := func(s Service) bool { return !s.Job && v.IsWrittenBy(&s) }
	return v.Options["type"] != "tmpfs" && slices.ContainsFunc(b.d.Services, keepsWriting)
}

// holdsData reports whether a host path can hold the data of a service, and no backups.
func (b backupDefaults) holdsData(hostPath string) bool {
	overlaps := func(t BackupTarget) bool { return t.Path != "" && PathsOverlap(t.Path, hostPath) }
	return b.Cluster.MayHoldData(hostPath) && !slices.ContainsFunc(b.Cluster.Backup.Targets, overlaps)
}

// DeclinesBackup reports whether the volume or host path of a mount has `x-jaco-backup: none`.
func (d *Deployment) DeclinesBackup(m Mount) bool {
	if m.Kind != BindMount {
		v := d.Volume(m.Volume)
		return v != nil && v.NoBackup
	}
	return slices.ContainsFunc(d.Services, func(s Service) bool { return slices.Contains(s.PathsWithoutBackup, m.Source) })
}

// HasBackupTarget reports whether the cluster can make backups.
func (c *Cluster) HasBackupTarget() bool { return c.Backup != nil && len(c.Backup.Targets) > 0 }

// WithDefaults returns b with a backup of the cluster's state, and with the given recovery keys, unless the file sets
// those fields. The receiver may be nil.
func (b *Backup) WithDefaults(recoveryKeys []string) *Backup {
	if b == nil || len(b.Targets) == 0 || b.NoStateBackup {
		return b
	}
	out := *b
	if out.Cluster == nil {
		out.Cluster = newStateBackup()
	}
	if out.RecoveryKeys == nil {
		out.RecoveryKeys = recoveryKeys
	}
	return &out
}

// LacksRecoveryKeys reports whether the cluster's state is backed up without recovery keys, and without the empty list
// that confirms this. The receiver may be nil.
func (b *Backup) LacksRecoveryKeys() bool {
	return b != nil && b.Cluster != nil && b.RecoveryKeys == nil
}
