package desired

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// VolumeBackup configures the backups of a volume (x-jaco-backup).
type VolumeBackup struct {
	Target   string `json:",omitempty"` // a target in cluster.yaml; "" selects the default target
	Schedule Schedule
	// DefaultSchedule is set if the file has no schedule. A slow backup then runs less often, and never delays
	// a backup that has a schedule.
	DefaultSchedule bool `json:",omitempty"`
	// Jitter is the maximum delay of a backup after its due time. The actual delay is the same for
	// every run.
	Jitter time.Duration `json:",omitempty"`
	// Dump is the user's command whose output is backed up.
	Dump []string `json:",omitempty"`
	// Database selects a built-in dump. It is "" if Dump is set, or if the volume's files are backed up.
	Database Database `json:",omitempty"`
	// Pause pauses the containers that can write to the volume while its last changes are read.
	Pause bool `json:",omitempty"`
	Keep  BackupKeep
	// Service is the service whose container runs Dump, Restore and Check. It may be empty if there
	// are no such commands.
	Service string `json:",omitempty"`
	// Restore is the command that loads a dump from its standard input.
	Restore []string `json:",omitempty"`
	// Check is a command that exits with status 0 if the restored data is valid. If it is nil,
	// restored files are compared with the backup, and a dump must load without an error.
	Check []string `json:",omitempty"`
	// Every selects how often a backup is verified by restoring it. A value of N verifies every Nth
	// backup. If it is 0, one backup a day is verified.
	Every int `json:",omitempty"`
	// BeforeUpdate delays the rollout of a revision that could change the volume's data until the
	// volume has been backed up.
	BeforeUpdate bool `json:",omitempty"`
	// DefaultBeforeUpdate is set if the file does not set BeforeUpdate.
	DefaultBeforeUpdate bool `json:",omitempty"`
	// SkipUpdateFrom is the start of a revision's ID. An update that replaces this revision waits for no backup.
	SkipUpdateFrom string `json:",omitempty"`
	// KeepOnDemand overrides the default of OnDemandRetention if it is not zero.
	KeepOnDemand time.Duration `json:",omitempty"`
	// IsImplicit is set if the volume has no x-jaco-backup; see Deployment.WithDefaultBackups.
	IsImplicit bool `json:",omitempty"`
	// HasMethod is set if the file chooses between a dump and the files.
	HasMethod bool `json:"-"`
}

// IsDump reports whether the backups hold a dump instead of the volume's files.
func (p *VolumeBackup) IsDump() bool { return p.Dump != nil || p.Database != "" }

// OnDemandRetention returns how long an unscheduled backup is exempt from the retention policy in
// Keep. A backup is unscheduled if a git tag or BeforeUpdate requested it.
func (p *VolumeBackup) OnDemandRetention() time.Duration {
	return cmp.Or(p.KeepOnDemand, defaultKeepOnDemand)
}

// BackupKeep is a retention policy. Last is the number of newest backups to keep. Daily is the
// number of days for which the newest backup of each day is kept. Hourly, Weekly, Monthly and
// Yearly work in the same way. Periods without a backup do not count.
type BackupKeep struct {
	Last, Hourly, Daily, Weekly, Monthly, Yearly int `json:",omitempty"`
}

const (
	maxKeep        = 10_000
	maxVerifyEvery = 1000
	maxJitter      = 24 * time.Hour

	defaultKeepOnDemand = 14 * 24 * time.Hour
	maxKeepOnDemandDays = 3650
)

func backupFields() []field {
	const backup, ofMount = "volumes.*.x-jaco-backup", "services.*.volumes.[].x-jaco-backup"
	rows := []field{
		{path: backup, verdict: honoured, note: "changes the defaults of the volume's [backups](../data/backups.md); `none` turns them off"},
		{path: ofMount, verdict: honoured, note: "backs up the mount's [host path](../data/host-paths.md#back-up-a-host-path) or volume, with the same settings as on a volume"},
	}
	for _, row := range [][2]string{
		{"to", "a target in `cluster.yaml`; default: the target of the cluster's state"},
		{"schedule", "a cron expression, or a mapping with `cron`; default: every hour"},
		{"schedule.cron", ""}, {"schedule.timezone", "default UTC"},
		{"schedule.missed_fires", "`one` (default): a single backup makes up for missed backups; `skip`: missed backups are skipped"},
		{"jitter", "the maximum delay after the due time, so that backups do not all start at once"},
		{"database", "`postgres`, `mariadb` or `mysql`: the kind of built-in dump, if JACO does not recognize the volume"},
		{"dump", "backs up a command's output instead of the files"}, {"dump.service", "default: the service that writes to the volume"},
		{"dump.command", "a list, or a string for the container's shell"}, {"dump.command.[]", ""},
		{"pause", "`true`: saves the files, even of a database; `false`: saves them without pausing the containers"},
		{"keep", "default `{last: 5, hourly: 24, daily: 7, weekly: 4, monthly: 6}`"},
		{"keep.last", ""}, {"keep.hourly", ""}, {"keep.daily", ""},
		{"keep.weekly", ""}, {"keep.monthly", ""}, {"keep.yearly", ""},
		{"before_update", "`false`: a rollout does not [wait for a backup](../data/backups.md#backups-before-an-update)"},
		{"skip_update_from", "the ID of the running revision: only the update that replaces it waits for no backup"},
		{"keep_on_demand", "how long a backup requested by a tag or by `before_update` is exempt from `keep`, such as `30d` or `12h`; default `14d`"},
		{"verify", "how a backup is verified after a test restore"}, {"verify.service", "default: the service that writes to the volume"},
		{"verify.restore", "a command that loads a dump from its standard input"}, {"verify.restore.[]", ""},
		{"verify.check", "a command that succeeds if the restored data is valid"}, {"verify.check.[]", ""},
		{"verify.every", "verify one in this many backups; default: one a day, or each backup if `schedule` is set"},
	} {
		rows = append(rows, field{path: backup + "." + row[0], verdict: honoured, note: row[1]}, field{path: ofMount + "." + row[0], verdict: honoured})
	}
	return append(rows, restoreFields()...)
}

// extension returns the entry of a volume's extension field, or nil if it is not set.
func (b *builder) extension(volume, name string) *entry {
	return b.tree.child("volumes").child(volume).get(name)
}

var revisionPrefix = regexp.MustCompile(`^[0-9a-f]{12,64}$`)

// backupNone is the value of x-jaco-backup that turns the default backups off.
const backupNone = "none"

// volumeBackup reads x-jaco-backup of a volume, or takes the setting from one of the volume's mounts.
func (b *builder) volumeBackup(v *Volume) {
	e, ofMount := b.extension(v.Name, backupKey), b.mountBackups[v.Name]
	if e == nil || e.value.isNull() {
		v.Backup = ofMount.plan
		v.NoBackup = ofMount.isNone
		return
	}
	if ofMount.place != nil {
		b.warnf(ofMount.place, "ignored: the volume %s has its own x-jaco-backup; remove one of the two", v.Name)
	}
	v.Backup = readVolumeBackup(e, "volumes."+v.Name+"."+backupKey, b.rep)
	v.NoBackup = isBackupNone(e)
}

func isBackupNone(e *entry) bool { return e.value.shape == scalar && e.value.text == backupNone }

// readVolumeBackup reads the x-jaco-backup at the given field. It returns nil for the value none, and if a setting
// cannot be read.
func readVolumeBackup(e *entry, at string, rep *report) *VolumeBackup {
	if e.value.shape == scalar {
		rep.expect(at, yamlschema.Of(yamlschema.String))
		if !isBackupNone(e) {
			rep.addf(e.line, at, `must be none, or a mapping such as {schedule: "15 3 * * *"}`)
		}
		return nil
	}
	plan, known := newVolumeBackup(), len(*rep.problems)
	var service *value
	fields := plan.fields(rep)
	maps.Copy(fields, map[string]func(entry, string){
		"pause":    func(e entry, name string) { plan.Pause = rep.boolean(e.value, name) },
		"database": func(e entry, name string) { plan.Database = readDatabase(e.value, name, rep) },
		"skip_update_from": func(e entry, name string) {
			if plan.SkipUpdateFrom, _ = rep.text(e.value, name); !revisionPrefix.MatchString(plan.SkipUpdateFrom) {
				rep.addf(e.line, name, "must be at least 12 digits of the running revision's ID, as jaco status prints it")
			}
		},
		"before_update": func(e entry, name string) {
			plan.BeforeUpdate = rep.boolean(e.value, name)
			plan.DefaultBeforeUpdate = false
		},
		"keep_on_demand": func(e entry, name string) { plan.KeepOnDemand = readKeepOnDemand(e.value, name, rep) },
		"dump": func(e entry, name string) {
			rep.fields(e.value, name, map[string]func(entry, string){
				"service": func(e entry, name string) { plan.Service, _ = rep.text(e.value, name); service = e.value },
				"command": func(e entry, name string) { plan.Dump = readCommand(e.value, name, rep) },
			})
			rep.required(e.value, name, "command")
		},
		"verify": func(e entry, name string) {
			rep.fields(e.value, name, map[string]func(entry, string){
				"service": func(e entry, name string) {
					if text, ok := rep.text(e.value, name); ok && service != nil && text != plan.Service {
						rep.addf(e.line, name, "must be the same as dump.service, because one service creates and loads the dump")
					} else if ok {
						plan.Service, service = text, e.value
					}
				},
				"restore": func(e entry, name string) { plan.Restore = readCommand(e.value, name, rep) },
				"check":   func(e entry, name string) { plan.Check = readCommand(e.value, name, rep) },
				"every":   func(e entry, name string) { plan.Every, _ = rep.integer(e.value, name, 1, maxVerifyEvery) },
			})
		},
	})
	if ok := rep.fields(e.value, at, fields); !ok || len(*rep.problems) > known {
		return nil
	}
	plan.HasMethod = plan.IsDump() || e.value.child("pause") != nil
	if !plan.DefaultSchedule {
		plan.Every = cmp.Or(plan.Every, 1)
		if e.value.child("jitter") == nil {
			plan.Jitter = 0
		}
	}
	switch {
	case plan.Dump != nil && plan.Database != "":
		rep.addf(e.line, at+".database", "selects a built-in dump, and cannot be combined with dump; remove one of the two")
	case plan.Dump != nil && plan.Restore == nil:
		rep.addf(e.line, at+".verify.restore",
			"must be set when dump is used: the command that loads the dump from its standard input, such as [pg_restore, -U, app, -d, app]")
	case plan.Dump == nil && plan.Restore != nil:
		rep.addf(e.line, at+".verify.restore",
			"only allowed with dump, because files and built-in dumps are restored without a command")
	case plan.IsDump() && plan.Pause:
		rep.addf(e.line, at+".pause", "cannot be combined with a dump, which needs a running container; remove one of the two")
	}
	return plan
}

// fields returns the readers of the fields that volume backups and cluster state backups share.
func (p *VolumeBackup) fields(rep *report) map[string]func(entry, string) {
	return map[string]func(entry, string){
		"to": func(e entry, name string) { p.Target, _ = rep.text(e.value, name) },
		"schedule": func(e entry, name string) {
			p.Schedule = readBackupSchedule(e.value, name, rep)
			p.DefaultSchedule = false
		},
		"jitter": func(e entry, name string) { p.Jitter = readJitter(e.value, name, rep) },
		"keep":   func(e entry, name string) { p.Keep = readKeep(e.value, name, rep) },
	}
}

// readBackupSchedule reads a cron expression such as "15 3 * * *", or its mapping form.
func readBackupSchedule(v *value, at string, rep *report) Schedule {
	if v.shape == mapping {
		ok := rep.fields(v, at, map[string]func(entry, string){
			"cron":     func(e entry, name string) { rep.text(e.value, name) },
			"timezone": func(e entry, name string) { rep.text(e.value, name) },
			"missed_fires": func(e entry, name string) {
				known := []string{"one", "skip"}
				rep.expect(name, yamlschema.Words(known...))
				if missed := e.value.text; !slices.Contains(known, missed) {
					rep.addf(e.line, name, "%s is neither one nor skip", quoted(missed))
				}
			},
		})
		rep.required(v, at, "cron")
		if !ok || v.child("cron") == nil {
			return Schedule{}
		}
	} else if _, ok := rep.text(v, at); !ok {
		return Schedule{}
	}
	schedule, _ := readSchedule(v, at, rep)
	return schedule
}

func readJitter(v *value, name string, rep *report) time.Duration {
	rep.expect(name, yamlschema.Of(yamlschema.String))
	rep.expect(name, yamlschema.Range(0, 0)) // 0 needs no unit
	d, err := time.ParseDuration(v.text)
	if v.shape != scalar || err != nil || d < 0 || d > maxJitter {
		rep.addf(v.line, name, "must be a duration such as 10m, at most %s", maxJitter)
		return 0
	}
	return d
}

// readKeepOnDemand reads a number of days such as 30d, or a duration such as 12h.
func readKeepOnDemand(v *value, name string, rep *report) time.Duration {
	const day = 24 * time.Hour
	d, err := time.ParseDuration(v.text)
	if number, found := strings.CutSuffix(v.text, "d"); found {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		d = time.Duration(days) * day // 16 bits cannot overflow
	}
	if v.shape != scalar || err != nil || d < time.Hour || d > maxKeepOnDemandDays*day {
		rep.addf(v.line, name, "must be a duration such as 30d or 12h, between 1h and %dd", maxKeepOnDemandDays)
		return 0
	}
	return d
}

func readKeep(v *value, name string, rep *report) BackupKeep {
	var k BackupKeep
	read := func(to *int) func(entry, string) {
		return func(e entry, name string) { *to, _ = rep.integer(e.value, name, 0, maxKeep) }
	}
	known := len(*rep.problems)
	rep.fields(v, name, map[string]func(entry, string){
		"last": read(&k.Last), "hourly": read(&k.Hourly), "daily": read(&k.Daily),
		"weekly": read(&k.Weekly), "monthly": read(&k.Monthly), "yearly": read(&k.Yearly),
	})
	if k == (BackupKeep{}) && len(*rep.problems) == known {
		rep.addf(v.line, name, "would keep no backups: set at least one count, such as {daily: 7, weekly: 4}")
	}
	return k
}

// readCommand reads a command, which is either a list of arguments or a string to run with /bin/sh
// -c.
func readCommand(v *value, name string, rep *report) []string {
	if v.shape == scalar {
		if text, ok := rep.text(v, name); ok {
			return []string{"/bin/sh", "-c", text}
		}
		return nil
	}
	if !rep.texts(v, name) {
		return nil
	}
	if len(v.items) == 0 {
		rep.addf(v.line, name, "a command is missing")
	}
	var out []string
	for _, item := range v.items {
		out = append(out, item.text)
	}
	return out
}

// checkBackups refuses x-jaco-failover and x-jaco-restore on a volume if each replica has a separate
// copy of it. It also determines the service that runs each backup's commands.
func (b *builder) checkBackups(d *Deployment) {
	for i := range d.Volumes {
		v := &d.Volumes[i]
		if v.Backup == nil && !v.Restores() {
			continue
		}
		needsOneCopy := ""
		if v.Restores() {
			needsOneCopy = "x-jaco-restore"
		} else if v.Failover != nil {
			needsOneCopy = "x-jaco-failover"
		}
		at := []string{"volumes", v.Name, backupKey}
		var writers, all []string
		for k := range d.Services {
			s := &d.Services[k]
			at := slices.IndexFunc(s.Container.Mounts, func(m Mount) bool { return m.Volume == v.Name })
			if at < 0 {
				continue
			}
			if all = append(all, s.Name); !s.Container.Mounts[at].ReadOnly {
				writers = append(writers, s.Name)
			}
			if needsOneCopy != "" && !v.Shared && s.hasSeveralReplicas() {
				b.failf([]string{"volumes", v.Name, needsOneCopy},
					"needs a single copy of the data, but each replica of service %s has its own; "+singleCopyAdvice,
					quoted(s.Name))
			}
		}
		if v.Backup == nil || !d.chooseMethod(v) {
			continue
		}
		switch service := v.Backup.Service; {
		case service != "" && !slices.Contains(all, service):
			b.failf(at, "service %s does not mount this volume; it is mounted by %s", quoted(service), strings.Join(all, ", "))
		case service == "" && len(writers) != 1:
			b.failf(at, "specify which service runs the commands: verify: {service: %s}", cmp.Or(strings.Join(writers, " or "), strings.Join(all, " or ")))
		case service == "":
			v.Backup.Service = writers[0]
		}
	}
}

// backupsOf returns the x-jaco-backup of the volumes and host paths that a container mounts, for comparisons.
// The value none has the zero value.
func backupsOf(d *Deployment, c *Container) map[string]VolumeBackup {
	found := map[string]VolumeBackup{}
	all := d.BackedUp()
	for i := range d.CopySettings {
		all = append(all, &d.CopySettings[i])
	}
	for _, v := range all {
		if !v.Backup.IsImplicit && v.Copy == nil && slices.ContainsFunc(c.Mounts, v.IsMountedBy) {
			plan := *v.Backup
			plan.Schedule.times = nil
			found[v.Name] = plan
		}
	}
	for _, m := range c.Mounts {
		if d.DeclinesBackup(m) {
			found[cmp.Or(m.Volume, HostPathName(m.Source))] = VolumeBackup{}
		}
	}
	return found
}
