package desired

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// VolumeRestore selects the backup that a volume is restored from (x-jaco-restore).
type VolumeRestore struct {
	// At is the minute as of which the data is restored; zero selects the newest backup.
	At time.Time
	// Started is the time in the compose file, if it was written with seconds, and is zero
	// otherwise. A backup that started at that second is preferred to other backups of the same
	// minute.
	Started time.Time `json:",omitzero"`
	// Exact accepts only the backup that started at the time in Started. That time then also
	// determines the restored volume's name. Without Exact, all times within one minute lead to the
	// same volume name.
	Exact  bool   `json:",omitempty"`
	Target string `json:",omitempty"` // a target in cluster.yaml; see Volume.RestoreTarget for the default
	// Abandoned is true for x-jaco-restore: none, which returns the volume to its data from before
	// any restore.
	Abandoned bool `json:",omitempty"`
	// Volume names another volume, as DEPLOYMENT/VOLUME, whose backups are used.
	Volume string `json:",omitempty"`
	// Cluster is the id of another cluster whose backups are used.
	Cluster string `json:",omitempty"`
}

const (
	// restoreLatest and restoreNone are the values of x-jaco-restore other than times.
	restoreLatest = "latest"
	restoreNone   = "none"
	// restoredFormat is part of the engine's name of a restored volume. Never change it:
	// existing data is found by that name.
	restoredFormat = "20060102T1504"
)

var (
	// restoredSuffix matches the result of VolumeRestore.suffix at the end of a volume name.
	restoredSuffix = regexp.MustCompile(`\.(latest|\d{8}T\d{4})(-[0-9a-f]{8})?$`)
	clusterID      = regexp.MustCompile(`^[0-9a-f]{16}$`)
)

// BaseVolume removes the suffix that a restore appends to a volume's Docker name. A volume and all
// its restores therefore share one base name. Names without that suffix are returned unchanged.
func BaseVolume(engine string) string { return restoredSuffix.ReplaceAllString(engine, "") }

// String returns "none", "latest" or the time.
func (r *VolumeRestore) String() string {
	switch {
	case r.Abandoned:
		return restoreNone
	case r.At.IsZero():
		return restoreLatest
	case r.Exact:
		return r.Started.Format(time.RFC3339Nano)
	}
	return r.At.UTC().Format("2006-01-02T15:04Z")
}

// BackupSelector holds the settings of x-jaco-restore that determine the restored data. The name of
// the restored volume cannot replace it, because a compose file can produce that name in other ways.
type BackupSelector struct {
	Cluster string `json:"cluster,omitempty"`
	Volume  string `json:"volume,omitempty"`
	Time    string `json:"time,omitempty"` // VolumeRestore.String
}

// Selects returns the source and the time of the restore.
func (r *VolumeRestore) Selects() BackupSelector {
	return BackupSelector{Cluster: r.Cluster, Volume: r.Volume, Time: r.String()}
}

// suffix returns the suffix that is appended to the Docker name of the restored volume. Restores
// from different sources, or of different exact times, have different suffixes and so use different
// volumes.
func (r *VolumeRestore) suffix() string {
	suffix := "." + restoreLatest
	if !r.At.IsZero() {
		suffix = "." + r.At.UTC().Format(restoredFormat)
	}
	source := r.Cluster + "/" + r.Volume
	switch {
	case r.Exact:
		source += "@" + r.String()
	case r.Volume == "" && r.Cluster == "":
		return suffix
	}
	sum := sha256.Sum256([]byte(source))
	return suffix + "-" + hex.EncodeToString(sum[:4])
}

// EngineAfter returns the Docker name that the volume with the given name gets from this restore.
func (r *VolumeRestore) EngineAfter(engine string) string { return BaseVolume(engine) + r.suffix() }

// Setting returns the value of x-jaco-restore for a restore with a time, as a YAML mapping on one line.
func (r *VolumeRestore) Setting() string {
	text := `{backup: "` + r.At.UTC().Format("2006-01-02T15:04") + `"`
	if r.Exact {
		text = `{backup: "` + r.Started.UTC().Format("2006-01-02T15:04:05.999999999") + `", exact: true`
	}
	if r.Target != "" {
		text += ", from: " + r.Target
	}
	if r.Volume != "" {
		text += ", volume: " + r.Volume
	}
	if r.Cluster != "" {
		text += `, cluster: "` + r.Cluster + `"`
	}
	return text + "}"
}

// Restores reports whether the volume is created from a backup.
func (v *Volume) Restores() bool { return v.Restore != nil && !v.Restore.Abandoned }

// RestoreTarget returns the target to restore from. It defaults to the target of the volume's
// own backups; "" means the default target in cluster.yaml.
func (v *Volume) RestoreTarget() string {
	switch {
	case v.Restore != nil && v.Restore.Target != "":
		return v.Restore.Target
	case v.Backup != nil:
		return v.Backup.Target
	}
	return ""
}

func restoreFields() []field {
	const restore = "volumes.*.x-jaco-restore"
	return []field{
		{path: restore, verdict: honoured, note: "restores a backup into a new volume: `latest`, a time, `none`, or a mapping; see [Restore](../data/restore.md)"},
		{path: restore + ".backup", verdict: honoured, note: "`latest`, or a time in UTC such as `\"2026-12-19T03:15\"`"},
		{path: restore + ".exact", verdict: honoured, note: "`true`: restores only the backup that started at the given second"},
		{path: restore + ".from", verdict: honoured,
			note: "a target in `cluster.yaml`; default: the target of the volume's backups"},
		{path: restore + ".volume", verdict: honoured, note: "`DEPLOYMENT/VOLUME`: restores a backup of another volume"},
		{path: restore + ".cluster", verdict: honoured, note: "the id of another cluster that made the backup"},
		{path: "volumes.*.x-jaco-ignore-backups", verdict: honoured,
			note: "a time: creates the volume [although backups up to that time exist](../data/restore.md#a-volume-waits-for-its-backups)"},
	}
}

// volumeRestore reads x-jaco-restore. A restored volume gets a new name on the engine, so that
// the previous data is kept.
func (b *builder) volumeRestore(v *Volume, config types.VolumeConfig) {
	e := b.extension(v.Name, "x-jaco-restore")
	if e == nil || e.value.isNull() {
		return
	}
	at, rep := "volumes."+v.Name+".x-jaco-restore", b.rep
	r, text, ok := &VolumeRestore{}, e.value, true
	if e.value.shape == mapping {
		ok = rep.fields(e.value, at, r.fields(rep))
		if text = e.value.child("backup"); text == nil {
			rep.addf(e.line, join(at, "backup"), `must be set: %s, or a time from jaco status backups, such as "2026-12-19T03:15"`, restoreLatest)
			return
		}
	}
	switch written := text.text; {
	case !ok || text.shape != scalar:
		rep.addf(text.line, at, `must be %s, %s, a time, or a mapping with backup and from`, restoreLatest, restoreNone)
		return
	case written == restoreNone:
		v.Restore = &VolumeRestore{Abandoned: true}
		return
	case config.Name != "" || bool(config.External):
		rep.addf(e.line, at, "cannot be combined with name or external, because a restore creates a new volume; remove one of them")
		return
	case written != restoreLatest:
		var err error
		if r.At, r.Started, err = parseRestoreTime(written); err != nil {
			rep.addf(text.line, at, "%s is neither %s nor a time such as 2026-12-19T03:15 (UTC unless a zone is given)", quoted(written), restoreLatest)
			return
		}
	}
	if r.Exact && r.Started.IsZero() {
		rep.addf(text.line, join(at, "exact"), `needs a time with seconds in backup, such as "2026-12-19T03:15:02"; to write the line, run jaco bootstrap restore volume`)
		return
	}
	written := WrittenTakeOver{Source: r.Volume, Backup: text.text, BackupLine: lineAfter(e.line, text.line)}
	for _, field := range []string{"volume", "cluster", "from"} {
		if value := e.value.child(field); value != nil &&
			(b.sourceOf(value.line) != b.sourceOf(text.line) || value.line < e.line && b.sourceOf(value.line) == b.sourceOf(e.line)) {
			written.Merged = true
		}
	}
	if r.Volume != "" && r.Cluster == "" {
		r.Volume = b.localReference(r.Volume)
	}
	base := defaultVolumeName(b.name, v.Name)
	if v.takesOver() {
		base = BaseVolume(v.Engine)
	}
	v.Restore, v.Engine = r, base+r.suffix()
	if source, volume, _ := strings.Cut(r.Volume, "/"); source != "" && source != b.name {
		b.need(privilegeVolume+defaultVolumeName(source, volume), "this deployment restores a backup of the volume "+quoted(r.Volume),
			"volumes", v.Name, "x-jaco-restore", "volume")
		need := &b.needs[len(b.needs)-1]
		need.From, need.Into, need.Backup, need.Written = source, v.Engine, r.Selects(), written
	}
}

// lineAfter returns a value's line within its file, or 0 unless the value follows its key in the same file.
func lineAfter(key, value int) int {
	if value < key || value&^lineMask != key&^lineMask {
		return 0
	}
	return value & lineMask
}

// volumeIgnoreBackups reads x-jaco-ignore-backups.
func (b *builder) volumeIgnoreBackups(v *Volume) {
	e := b.extension(v.Name, "x-jaco-ignore-backups")
	if e == nil || e.value.isNull() {
		return
	}
	_, at, err := parseRestoreTime(e.value.text)
	if err != nil || at.IsZero() {
		b.rep.addf(e.line, "volumes."+v.Name+".x-jaco-ignore-backups", `must be a time with seconds, such as "2026-12-19T03:15:02"; copy the line from jaco status`)
	}
	v.IgnoreBackups = at
}

// fields returns the readers for the mapping form of x-jaco-restore. The reader for the key
// "backup" is a no-op, because volumeRestore parses that value.
func (r *VolumeRestore) fields(rep *report) map[string]func(entry, string) {
	return map[string]func(entry, string){
		"backup": func(entry, string) {},
		"from":   func(e entry, name string) { r.Target, _ = rep.text(e.value, name) },
		"exact": func(e entry, name string) {
			if r.Exact = e.value.text == "true"; e.value.shape != scalar || !r.Exact && e.value.text != "false" {
				rep.addf(e.line, name, "must be true or false")
			}
		},
		"volume": func(e entry, name string) {
			if text, ok := rep.text(e.value, name); ok && isVolumeReference(text) {
				r.Volume = text
			} else if ok {
				rep.addf(e.line, name, "%s is not of the form DEPLOYMENT/VOLUME, such as shop/data", quoted(text))
			}
		},
		"cluster": func(e entry, name string) {
			// The raw text is used because an id may look like a number.
			if e.value.shape != scalar || !clusterID.MatchString(e.value.text) {
				rep.addf(e.line, name, "must be a cluster id of 16 hexadecimal digits, as jaco status backups DEPLOYMENT lists it")
				return
			}
			r.Cluster = e.value.text
		},
	}
}

// parseRestoreTime parses a time, which is in UTC unless it has a zone. The first result is the
// time truncated to the minute. The second result is the full time, or zero if the text has no
// seconds.
func parseRestoreTime(text string) (minute, started time.Time, err error) {
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", time.RFC3339, "2006-01-02 15:04", "2006-01-02 15:04:05"} {
		var at time.Time
		if at, err = time.Parse(layout, text); err != nil {
			continue
		}
		if strings.Contains(layout, ":05") {
			started = at.UTC()
		}
		return at.UTC().Truncate(time.Minute), started, nil
	}
	return minute, started, err
}

// unsafeRestores returns a problem for each newly added x-jaco-restore that would write into
// existing data, because the volume's driver_opts point there. These problems are not compile
// errors, because revisions that were accepted earlier must keep compiling.
//
// Removing x-jaco-restore is not refused here. Only the scheduler knows whether the restore
// succeeded. If it did, the scheduler holds back the revision that removes the setting.
func unsafeRestores(was, is *Deployment) Problems {
	if is == nil {
		return nil
	}
	var problems Problems
	for i := range is.Volumes {
		v := &is.Volumes[i]
		if !v.Restores() || v.Driver != "" || len(v.Options) == 0 {
			continue
		}
		if was == nil || !slices.ContainsFunc(was.Volumes, func(o Volume) bool { return o.Name == v.Name && o.Engine == v.Engine }) {
			problems = append(problems, Problem{
				File: is.Path(), Field: sanitize("volumes." + v.Name),
				Message: "refused: x-jaco-restore creates a new volume, and these driver_opts would point it at the existing data; " +
					"remove driver_opts to restore into a volume on the node",
			})
		}
	}
	return problems
}

// RestoreObstacles returns the settings of a volume that must be removed before a backup can be restored into it.
func (v *Volume) RestoreObstacles(isGone func(node string) bool) []string {
	// JACO can load a dump into a volume with a driver, but cannot write files to it.
	keepsDriver := v.Driver != "" && (v.Backup == nil || v.Backup.IsDump())
	var settings []string
	for setting, blocks := range map[string]bool{
		"name":        v.HasOwnName(),
		"external":    v.External,
		"driver":      v.Driver != "" && !keepsDriver,
		"driver_opts": len(v.Options) > 0 && !keepsDriver,
		"x-jaco-home": v.Home != "",
		"x-jaco-node": v.Node != "" && isGone(v.Node),
	} {
		if blocks {
			settings = append(settings, setting)
		}
	}
	slices.Sort(settings)
	return settings
}
