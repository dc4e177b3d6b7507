package desired

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

const (
	// restoreLatest and restoreNone are the values of x-jaco-restore that are no times.
	restoreLatest = "latest"
	restoreNone   = "none"
	// restoredFormat ends the engine's name of a restored volume. Never change it: by it the
	// data is found again.
	restoredFormat = "20060102T1504"
)

// restoredSuffix matches the end of the engine's name of a restored volume.
var restoredSuffix = regexp.MustCompile(`\.(latest|\d{8}T\d{4})(-[0-9a-f]{8})?$`)

// BaseVolume returns the engine's name that a restored volume had before any restore. Other
// names are returned unchanged.
func BaseVolume(engine string) string { return restoredSuffix.ReplaceAllString(engine, "") }

func restoreFields() []field {
	const restore = "volumes.*.x-jaco-restore"
	return []field{
		{path: restore, verdict: honoured, note: "the volume begins from a backup: `latest`, a time, or a mapping; see [backup.md](backup.md#how-do-i-restore)"},
		{path: restore + ".backup", verdict: honoured, note: "`latest`, or as of which time: `\"2026-12-19T03:15\"`, in UTC without a zone"},
		{path: restore + ".from", verdict: honoured, note: "a target of `cluster.yaml`; default: that of `x-jaco-backup`, or the only one"},
	}
}

// VolumeRestore is the backup that a volume begins from (x-jaco-restore).
type VolumeRestore struct {
	// At is the time as of which the data is restored; zero: the newest backup.
	At     time.Time
	Target string `json:",omitempty"` // as VolumeBackup.Target
	// Abandoned says that the volume goes on with the data of before it was restored.
	Abandoned bool `json:",omitempty"`
}

// String is the restore as its file has it.
func (r *VolumeRestore) String() string {
	switch {
	case r.Abandoned:
		return restoreNone
	case r.At.IsZero():
		return restoreLatest
	}
	return r.At.UTC().Format("2006-01-02T15:04Z")
}

// Restores reports whether the volume begins from a backup.
func (v *Volume) Restores() bool { return v.Restore != nil && !v.Restore.Abandoned }

// RestoreTarget names the target of that backup: where the volume's own backups go, unless the
// file says another one; "" is the only one that there is.
func (v *Volume) RestoreTarget() string {
	switch {
	case v.Restore != nil && v.Restore.Target != "":
		return v.Restore.Target
	case v.Backup != nil:
		return v.Backup.Target
	}
	return ""
}

// volumeRestore reads x-jaco-restore. A restored volume has a name of its own on the engine, so
// that what was there before stays.
func (b *builder) volumeRestore(v *Volume, config types.VolumeConfig) {
	e := b.extension(v.Name, "x-jaco-restore")
	if e == nil || e.value.isNull() {
		return
	}
	at, rep := "volumes."+v.Name+".x-jaco-restore", b.rep
	r, text, ok := &VolumeRestore{}, e.value, true
	if e.value.shape == mapping {
		ok = rep.fields(e.value, at, map[string]func(entry, string){
			"backup": func(entry, string) {},
			"from":   func(e entry, name string) { r.Target, _ = rep.text(e.value, name) },
		})
		if text = e.value.child("backup"); text == nil {
			rep.addf(e.line, join(at, "backup"), `must be set: %s, or a time of jaco status backups, such as "2026-12-19T03:15"`, restoreLatest)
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
	case config.Name != "" || bool(config.External) || v.From != "":
		rep.addf(e.line, at, "cannot stand beside name, external or x-jaco-from, which say by themselves what volume it is; take one of the two away")
		return
	case written != restoreLatest:
		var err error
		if r.At, err = parseMinute(written); err != nil {
			rep.addf(text.line, at, "%s is neither %s nor a time such as 2026-12-19T03:15, which is in UTC without a zone", quoted(written), restoreLatest)
			return
		}
	}
	v.Restore = r
	v.Engine = ownVolume(b.name, v.Name) + "." + restoreLatest
	if !r.At.IsZero() {
		v.Engine = ownVolume(b.name, v.Name) + "." + r.At.UTC().Format(restoredFormat)
	}
}

// parseMinute reads a time, in UTC where it names no zone. What is below a minute is cut off.
func parseMinute(text string) (time.Time, error) {
	var at time.Time
	var err error
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", time.RFC3339, "2006-01-02 15:04", "2006-01-02 15:04:05"} {
		if at, err = time.Parse(layout, text); err == nil {
			return at.UTC().Truncate(time.Minute), nil
		}
	}
	return at, err
}

// leftRestored refuses a revision by which a volume that was restored would go back to the data
// of before without a word.
func leftRestored(was, is *Deployment) Problems {
	if was == nil || is == nil {
		return nil
	}
	var problems Problems
	for _, old := range was.Volumes {
		i := slices.IndexFunc(is.Volumes, func(v Volume) bool { return v.Name == old.Name })
		if !old.Restores() || i < 0 {
			continue
		}
		if v := &is.Volumes[i]; v.Restore == nil && v.From == "" && v.Engine == "" {
			problems = append(problems, Problem{
				File: "deployments/" + is.Name, Field: clean("volumes." + v.Name),
				Message: clean(fmt.Sprintf("refused: its data is the one that was restored, and would be out of sight: keep x-jaco-restore: %s, or write x-jaco-restore: %s to go on with what was there before",
					old.Restore, restoreNone)),
			})
		}
	}
	return problems
}
