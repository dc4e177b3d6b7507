package verified

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// VerdictCode identifies why a service waits for its data. The values appear in JSON: never rename them.
type VerdictCode string

// The codes of verdicts.
const (
	WouldStartEmpty    VerdictCode = "would-start-empty" // other data would go out of use
	WouldUseOldData    VerdictCode = "would-use-old-data"
	WouldShareData     VerdictCode = "would-share-data"     // see WriteConflict
	WouldRepeatRelease VerdictCode = "would-repeat-release" // a restore would bring back a release that was rolled back
	RestoreUnconfirmed VerdictCode = "restore-unconfirmed"  // see RestoreSignatureAge
	DataNodeDown       VerdictCode = "data-node-down"
	DataNodeRemoved    VerdictCode = "data-node-removed" // cluster.yaml removes the node
	DataLost           VerdictCode = "data-lost"
)

// Verdict explains why a service cannot start on its data, and lists the remedies.
type Verdict struct {
	Code    VerdictCode `json:"code"`
	Problem string      `json:"problem"`
	// Source names the other deployment whose data the problem concerns, or is "".
	Source string `json:"source,omitempty"`
	// Remedies is sorted by safety: using the existing data comes before a restore, and a restore
	// before giving data up. A return to the data from before an empty start comes first, although it hides writes.
	Remedies []Remedy `json:"remedies"`
}

// Remedy is one way to end a wait: an edit of a volume or a service, a commit trailer, or a manual step.
type Remedy struct {
	// Purpose completes the phrase "to …". It is the whole instruction for a manual step.
	Purpose string `json:"purpose"`
	// File is the compose file whose settings of Volume win after all overrides.
	File   string `json:"file,omitempty"`
	Volume string `json:"volume,omitempty"`
	// MoveFrom is set if the volume's settings must first be moved from that file to File.
	MoveFrom string `json:"move_from,omitempty"`
	// Overlay is set if File must be created. It is the jaco.yaml whose `files` must then be set to Files.
	Overlay string    `json:"overlay,omitempty"`
	Files   []string  `json:"files,omitempty"`
	Set     []Setting `json:"set,omitempty"`
	Remove  []string  `json:"remove,omitempty"`
	// Replaces is a host path. Each mount of that path must mount Volume instead.
	Replaces string `json:"replaces,omitempty"`
	// LeaveData is a path to add to x-jaco-leave-data of Service.
	LeaveData string `json:"leave_data,omitempty"`
	Service   string `json:"service,omitempty"`
	// Trailer is a Give-Up trailer for a commit by a root signer.
	Trailer string `json:"trailer,omitempty"`
	// Note describes a further step or a limit, or is "".
	Note string `json:"note,omitempty"`
	// HidesWrites is set if the service will no longer see some of the data that it has written.
	HidesWrites bool `json:"hides_writes"`
}

// Setting is a key of a volume in a compose file, with its value in YAML.
type Setting struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// The keys that remedies edit.
const (
	KeyFrom    = "x-jaco-from"
	KeyRestore = "x-jaco-restore"
	KeyHome    = "x-jaco-home"
	KeyNode    = "x-jaco-node"
)

const giveUpInstruction = "give up the data with a commit from a root signer that has the trailer "

// resetValue cancels a setting of an earlier compose file.
const resetValue = "!reset null"

// manualStep returns a remedy that only has an instruction, or nil if the instruction is "".
func manualStep(instruction string) []Remedy {
	if instruction == "" {
		return nil
	}
	return []Remedy{{Purpose: instruction}}
}

// Edit returns r with the edit that sets and removes keys of a volume of d.
func (r Remedy) Edit(d *desired.Deployment, volume string, set []Setting, remove []string) Remedy {
	file := d.VolumeFile(volume)
	r.File, r.Volume, r.Overlay, r.Files, r.Set = file.Path, volume, file.Overlay, file.Files, slices.Clone(set)
	if v := d.Volume(volume); v != nil && v.MountAdvice() != "" {
		r.Note = cluster.JoinReasons("there, also "+v.MountAdvice(), r.Note)
		if d.Environment == "" && v.HostPath != nil {
			r.File = cmp.Or(v.HostPath.File, r.File)
		}
	}
	if first := d.SettingsFile().Path; d.Environment == "" && r.File != first && slices.ContainsFunc(set, isTakeOver) {
		r.MoveFrom, r.File, file.Merged = r.File, first, false
	}
	if !file.Merged {
		r.Remove = remove
		return r
	}
	for _, key := range remove {
		r.Set = append(r.Set, Setting{key, resetValue})
	}
	return r
}

// replacing returns r with the edit that mounts a volume of d in place of a host path.
func (r Remedy) replacing(d *desired.Deployment, hostPath, volume string) Remedy {
	r = r.Edit(d, volume, nil, nil)
	r.Replaces = hostPath
	return r
}

// isTakeOver reports whether only the deployment's main compose file may have a setting.
func isTakeOver(s Setting) bool { return s.Key == KeyFrom && !strings.HasPrefix(s.Value, "/") }

// String returns the remedy as a part of a message.
func (r Remedy) String() string {
	if step := r.step(); step != "" {
		return cluster.JoinReasons("to "+r.Purpose+", "+step, r.Note)
	}
	return cluster.JoinReasons(r.Purpose, r.Note)
}

// step describes the edit or the trailer. It returns "" for a manual step.
func (r Remedy) step() string {
	file := desired.SettingsFile{Path: r.File, Overlay: r.Overlay, Files: r.Files}
	settings := r.settingsStep(file)
	switch {
	case r.LeaveData != "":
		return fmt.Sprintf("add `%s: [%s]` %s", desired.LeaveDataField, r.LeaveData, file.ServicePlace(r.Service))
	case r.Replaces != "" && settings != "":
		return fmt.Sprintf("%s, and mount that volume in place of every mount of %s", settings, r.Replaces)
	case r.Replaces != "":
		return fmt.Sprintf("mount the volume %s in place of every mount of %s, and declare it %s", r.Volume, r.Replaces, file.Place(r.Volume))
	}
	return settings
}

// settingsStep describes the edit of the volume's settings in a file, or the trailer.
func (r Remedy) settingsStep(file desired.SettingsFile) string {
	var lines []string
	for _, s := range r.Set {
		lines = append(lines, "`"+s.Key+": "+s.Value+"`")
	}
	place := file.Place(r.Volume)
	if r.MoveFrom != "" {
		place += fmt.Sprintf(" (first move volumes.%s there from %s, which may not have %s)", r.Volume, r.MoveFrom, KeyFrom)
	}
	switch {
	case len(lines) > 0 && len(r.Remove) > 0:
		return "write " + strings.Join(lines, " and ") + " " + place + ", and remove its " + strings.Join(r.Remove, " and ")
	case len(lines) > 0:
		return "write " + strings.Join(lines, " and ") + " " + place
	case len(r.Remove) > 0:
		return "remove " + strings.Join(r.Remove, " and ") + " " + place
	case r.Trailer != "":
		return giveUpInstruction + `"` + r.Trailer + `"`
	}
	return ""
}

// String returns the problem and its remedies as one message.
func (v Verdict) String() string {
	parts := []string{v.Problem}
	for _, r := range v.Remedies {
		parts = append(parts, r.String())
	}
	return cluster.JoinReasons(parts...)
}
