package desired

import (
	"path"
	"slices"
)

// DumpLoader is the command that loads a dump into a volume, and the service whose container runs it.
type DumpLoader struct {
	Service string
	Command []string
}

// DumpLoader returns the user's command for loading a dump into the volume, or nil.
func (v *Volume) DumpLoader() *DumpLoader {
	if v.Backup != nil && v.Backup.Restore != nil {
		return &DumpLoader{Service: v.Backup.Service, Command: v.Backup.Restore}
	}
	return v.InheritedLoader
}

// DumpService returns the service whose container loads a dump into a volume of d, or "" if several services could.
func (d *Deployment) DumpService(v *Volume) string {
	if loader := v.DumpLoader(); loader != nil {
		return loader.Service
	}
	if v.Backup != nil && v.Backup.Service != "" {
		return v.Backup.Service
	}
	if _, server := d.DatabaseIn(v); server != "" {
		return server
	}
	writes := func(m Mount) bool { return v.IsMountedBy(m) && !m.ReadOnly }
	var writers []string
	for i := range d.Services {
		if s := &d.Services[i]; !s.Job && slices.ContainsFunc(s.Container.Mounts, writes) {
			writers = append(writers, s.Name)
		}
	}
	if len(writers) != 1 {
		return ""
	}
	return writers[0]
}

// backupPlace is where a compose file has x-jaco-backup: on a volume, or on a service's mount of a target.
type backupPlace struct{ volume, service, target string }

// earlierBackups keeps each x-jaco-backup that a later compose file may remove. For example, staging's override file
// turns off the backups of the shared file, but staging still needs their verify.restore to load production's dump.
type earlierBackups map[backupPlace]entry

// record adds the settings of a tree, before the next file is merged into it.
func (all earlierBackups) record(tree *value) {
	add := func(place backupPlace, owner *value) {
		if e := owner.get(backupKey); e != nil && e.value.child("verify").child("restore") != nil {
			all[place] = *e
		}
	}
	if volumes := tree.child("volumes"); volumes != nil {
		for _, volume := range volumes.entries {
			add(backupPlace{volume: volume.key}, volume.value)
		}
	}
	services := tree.child("services")
	if services == nil {
		return
	}
	for _, service := range services.entries {
		mounts := service.value.child("volumes")
		if mounts == nil {
			continue
		}
		for _, mount := range mounts.items {
			if target := mount.child("target"); target != nil {
				add(backupPlace{service: service.key, target: path.Clean(target.text)}, mount)
			}
		}
	}
}

// loader returns the command that the earlier files have for a volume. It returns nil if they have no valid command,
// or if several services could run it.
func (all earlierBackups) loader(services []Service, v *Volume, sources *[]source) *DumpLoader {
	setting, found := all[backupPlace{volume: v.Name}]
	var writers []string
	for i := range services {
		s := &services[i]
		for _, m := range s.Container.Mounts {
			if !v.IsMountedBy(m) || m.ReadOnly {
				continue
			}
			writers = append(writers, s.Name)
			if !found {
				setting, found = all[backupPlace{service: s.Name, target: m.Target}]
			}
		}
	}
	if !found {
		return nil
	}
	rep := newReport("") // a mistake in a removed setting does not invalidate the deployment
	rep.sources = sources
	removeReset(setting.value)
	plan := readVolumeBackup(&setting, backupKey, rep)
	writers = slices.Compact(writers)
	switch {
	case plan == nil || plan.Restore == nil:
		return nil
	case plan.Service == "" && len(writers) == 1:
		return &DumpLoader{Service: writers[0], Command: plan.Restore}
	case slices.Contains(writers, plan.Service):
		return &DumpLoader{Service: plan.Service, Command: plan.Restore}
	}
	return nil
}
