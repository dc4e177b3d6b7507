package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TakeOver decides whether a deployment may take over another deployment's volume with x-jaco-from.
// Signers who may approve the previous owner's folder may hand the volume over, because they could
// access the data anyway by restoring that folder. Anyone else needs a root signer's permission.
type TakeOver struct {
	Trust *signing.Trust
	// Before holds the deployments that ran before the change, including those that the change
	// removes.
	Before map[string]*desired.Deployment
	// Gone holds the deployments in Before that the change removes.
	Gone map[string]*desired.Deployment
	Now  time.Time
	// Position determines the environment of each deployment.
	Position signing.Position
	// Rules is the version of the approval rules.
	Rules signing.Rules
	// Holders is set by WithHolders, which must be called before the other methods.
	Holders map[string]string
	// Consent limits the signers whose approvals count from signing.RulesChanges on, by deployment.
	Consent map[string]Consent
	// Adds applies AddsTakeOver to a deployment's running revision and its new revision. It is required
	// from signing.RulesChanges on.
	Adds func(deployment string, need desired.Need, restoresSource bool) bool
	// ComposePaths applies signing.Trust.ComposePaths to the running revision of a deployment in Before. It is
	// required from signing.RulesChanges on.
	ComposePaths func(deployment string) []string
	// Files applies FolderFiles to the new revision of a deployment. It is required from signing.RulesChanges on.
	Files func(deployment string) []string

	// declarers and restorers list the deployments in Before by the volume that they declare or take over, and
	// by their restore. Each list is sorted.
	declarers map[string][]string
	restorers map[restoreKey][]string
	harmless  map[string]bool // caches gainsNothing
}

// restoreKey identifies a restore by its Docker volume and the backup that it selects.
type restoreKey struct {
	into   string
	backup desired.BackupSelector
}

// Requirement returns the approvals that a deployment needs in order to take over a volume, and the
// approvals that it already has. It returns nil if the deployment already holds the volume, so that
// later changes need no further approval. Restoring a different backup of the source volume counts
// as a new takeover.
func (t TakeOver) Requirement(deployment string, unit signing.Unit, need desired.Need) *signing.Requirement {
	r, _ := t.requirement(deployment, unit, need)
	return r
}

// requirement implements Requirement. If no approvals can allow the takeover because it leaves the
// deployment's environment, it also returns the reason.
func (t TakeOver) requirement(deployment string, unit signing.Unit, need desired.Need) (r *signing.Requirement, refusal string) {
	impossible := &signing.Requirement{Need: 1, Paths: []string{need.File}}
	owner, holds := t.ownerOf(deployment, need)
	switch {
	case holds, need.Cluster != "" && len(t.Position.Environments) == 0:
		return nil, ""
	case need.Cluster != "":
		return impossible, "the backups of cluster " + need.Cluster + " may belong to another environment"
	}
	_, environment := t.Position.Locate(deployment)
	for _, name := range []string{owner, t.holderOf(need)} {
		if _, other := t.Position.Locate(name); name != "" && other != environment {
			return impossible, "the volume belongs to the environment " + other + ", and no approval moves data between environments"
		}
	}
	folder, _ := t.Position.Locate(owner)
	// The signers of the holder decide too. So do those of the folder that the volume is named after, unless
	// the holder uses the volume now. A past holder may only have claimed the name.
	trust, file := t.Trust.In(environment), "deployments/"+folder+"/compose.yaml"
	var others []string
	if t.Rules >= signing.RulesChanges {
		others = slices.Concat(t.guardsOf(owner), t.guardsOf(t.holderOf(need)))
		if !t.holds(owner, strings.TrimPrefix(need.Privilege, "volume:")) {
			others = append(others, t.guardsOf(need.From)...)
		}
	}
	if isReclaim(need) && t.gainsNothing(deployment, trust, append(t.guardsOf(owner), file)) {
		return nil, ""
	}
	require := func(file string) *signing.Requirement {
		needed := trust.AlsoApproves(file, need.File, unit, t.Now)
		if isReclaim(need) {
			needed.Have = needed.Eligible // no single file has the request, so only a rename consents
		}
		needed.Have = t.Consenting(deployment, need, needed.Have)
		return &needed
	}
	for _, other := range others {
		if !trust.Implies(file, other) {
			if r := require(other); !r.Met() {
				return r, ""
			}
		}
	}
	return require(file), ""
}

// gainsNothing reports whether everyone who may approve any file of a new revision may also approve the guards.
func (t TakeOver) gainsNothing(deployment string, trust *signing.Trust, guards []string) bool {
	key := deployment + " " + strings.Join(guards, " ")
	if _, known := t.harmless[key]; !known {
		t.harmless[key] = impliesAll(t.Files(deployment), trust, guards) && impliesAll(t.entryPoints(deployment), trust, guards)
	}
	return t.harmless[key]
}

// entryPoints returns the files that affect a deployment as soon as they exist, so that a signer could add them later.
func (t TakeOver) entryPoints(deployment string) (files []string) {
	folder, environment := t.Position.Locate(deployment)
	for _, name := range []string{"jaco.yaml", ".env", "compose.yaml", "compose.override.yaml", "compose.override.yml", "docker-compose.override.yaml", "docker-compose.override.yml"} {
		files = append(files, "deployments/"+folder+"/"+name)
		if environment != "" {
			files = append(files, "deployments/"+folder+"/"+desired.EnvironmentPath(environment, name))
		}
	}
	return files
}

func impliesAll(files []string, trust *signing.Trust, guards []string) bool {
	return len(files) > 0 && !slices.ContainsFunc(files, func(file string) bool {
		return slices.ContainsFunc(guards, func(guard string) bool { return !trust.Implies(file, guard) })
	})
}

// guardsOf returns the files whose rules guard a deployment's data. As for request tags, these are its compose
// files. If it no longer runs, they are the compose files that it may have had.
func (t TakeOver) guardsOf(deployment string) []string {
	if deployment == "" {
		return nil
	}
	folder, environment := t.Position.Locate(deployment)
	files := []string{"deployments/" + folder + "/compose.yaml"}
	switch {
	case t.Before[deployment] != nil:
		return append(files, t.ComposePaths(deployment)...)
	case environment != "":
		return append(files, "deployments/"+folder+"/"+desired.EnvironmentPath(environment, "compose.yaml"))
	}
	return files
}

// MayApprove reports whether any of the signers may approve a deployment.
func (t TakeOver) MayApprove(deployment string, signers []string) bool {
	folder, environment := t.Position.Locate(deployment)
	file := "deployments/" + folder + "/compose.yaml"
	return slices.ContainsFunc(t.Trust.In(environment).AlsoApproves(file, file, signing.Unit{}, t.Now).Eligible, func(name string) bool { return slices.Contains(signers, name) })
}

// holderOf returns the deployment that has taken over the volume of a need, or "".
func (t TakeOver) holderOf(need desired.Need) string {
	return t.Holders[desired.BaseVolume(strings.TrimPrefix(need.Privilege, "volume:"))]
}

// Consenting returns the signers, among the given ones, whose approval counts for a takeover.
func (t TakeOver) Consenting(deployment string, need desired.Need, signers []string) []string {
	if t.Rules < signing.RulesChanges {
		return signers
	}
	consent := t.Consent[deployment]
	restores := func(name string, sameBackup bool) bool {
		return t.Before[name] != nil && need.Into != "" && slices.ContainsFunc(t.Before[name].Needs, func(n desired.Need) bool {
			return n.Into != "" && n.Privilege == need.Privilege && n.Field == need.Field && (!sameBackup || n.Backup == need.Backup)
		})
	}
	var consenting []string
	// Anyone can push a commit that looks like a rename, and the signer of a tag sees only the new folder. That signer
	// therefore consents only to a line that names its source literally.
	switch {
	case consent.Renamed != t.Owner(deployment, need) && !restores(consent.Renamed, true):
	case len(consent.Renamers) > 0 && !isReclaim(need) && t.Adds(deployment, need, false):
		consenting = consent.Renamers
	case t.Gone[consent.Renamed] != nil:
		consenting = consent.Authors
	}
	if len(signers) > 0 && len(consent.Signers) > 0 && !isReclaim(need) && t.Adds(deployment, need, restores(deployment, false)) {
		consenting = slices.Concat(consenting, consent.Signers)
	}
	return slices.DeleteFunc(slices.Clone(signers), func(name string) bool { return !slices.Contains(consenting, name) })
}

// Owner returns the deployment whose data a need refers to.
func (t TakeOver) Owner(deployment string, need desired.Need) string {
	owner, _ := t.ownerOf(deployment, need)
	return owner
}

// ownerOf returns the deployment whose data a need refers to, and whether the given deployment already
// has that data.
func (t TakeOver) ownerOf(deployment string, need desired.Need) (owner string, holds bool) {
	switch {
	case need.Into != "" && t.Rules < signing.RulesChanges:
		return need.From, t.holds(deployment, need.Into)
	case need.Into != "":
		// A renamed deployment continues its restore. Its x-jaco-from is a need of its own.
		return need.From, len(t.restorers[restoreKey{need.Into, need.Backup}]) > 0
	}
	switch names := t.declarers[strings.TrimPrefix(need.Privilege, "volume:")]; {
	case slices.Contains(names, deployment):
		return deployment, true
	case len(names) > 0:
		return names[len(names)-1], false // the current holder, which may have taken the volume over itself
	}
	return cmp.Or(t.holderOf(need), need.From), false
}

// holds reports whether a deployment in t.Before declares a Docker volume, or takes it over.
func (t TakeOver) holds(deployment, engine string) bool {
	return slices.Contains(t.declarers[engine], deployment)
}

// WithHolders returns t with the last holders of volumes: those of View.Holders, and those in t.Before.
func (t TakeOver) WithHolders(replaced map[string]string) TakeOver {
	t.declarers, t.restorers, t.Holders = map[string][]string{}, map[restoreKey][]string{}, nil
	t.harmless = map[string]bool{}
	var running []*desired.Deployment
	for _, name := range slices.Sorted(maps.Keys(t.Before)) {
		d := t.Before[name]
		if d == nil {
			continue
		}
		running = append(running, d)
		for i := range d.Volumes {
			v := &d.Volumes[i]
			if v.Restores() {
				key := restoreKey{v.Engine, v.Restore.Selects()}
				t.restorers[key] = append(t.restorers[key], name)
			}
			for _, engine := range []string{v.EngineName(d.Name), v.FromEngine()} {
				if engine != "" && !v.External {
					t.declarers[engine] = append(t.declarers[engine], name)
				}
			}
		}
	}
	if t.Rules >= signing.RulesChanges {
		t.Holders = NextHolders(replaced, running...)
	}
	return t
}

// maxHolders limits how many volumes can have been taken over, because the nodes remember each of them for good.
const maxHolders = 10_000

// CheckHolders returns an error if a deployment takes a volume back without consent. It does so by declaring a
// volume that is named after it, and that another deployment has taken over since. No line shows whose data that is,
// so only a rename of the holder's folder is consent. None is needed if no signer gains access. The function missing is like
// TakeOver.Missing. CheckHolders also enforces maxHolders.
func (t TakeOver) CheckHolders(d *desired.Deployment, privileges []string, missing func(desired.Need) string) error {
	for i := range d.Volumes {
		v := &d.Volumes[i]
		engine := desired.BaseVolume(v.EngineName(d.Name))
		holder, problem := t.Holders[engine], ""
		switch takesOver := v.FromEngine() != "" && !strings.HasPrefix(v.From, d.Name+"/"); {
		case holder == d.Name || slices.Contains(privileges, "volume:"+engine):
		case takesOver && holder == "" && len(t.Holders) >= maxHolders:
			problem = fmt.Sprintf("%d volumes have been taken over, which is the limit; let a root signer grant the privilege volume:%s", len(t.Holders), engine)
		case !takesOver && holder != "":
			if missing(desired.Need{Privilege: "volume:" + engine, From: d.Name, File: d.Path() + "/compose.yaml", Field: reclaimField}) != "" {
				problem = ReclaimProblem(engine, holder+", which has other signers", "rename the volume")
			}
		}
		if problem != "" {
			return desired.Problems{{File: d.Path(), Field: "volumes." + v.Name, Message: "refused: " + problem}}
		}
	}
	return nil
}

// reclaimField is the Field of the needs that CheckHolders creates. A compiled need names a line's field instead.
const reclaimField = "volumes"

func isReclaim(need desired.Need) bool { return need.Field == reclaimField }

// Withheld returns the value of View.Withheld.
func (t TakeOver) Withheld() map[string]string {
	withheld := maps.Clone(t.Holders)
	maps.DeleteFunc(withheld, func(engine, holder string) bool {
		origin, _, _ := strings.Cut(desired.VolumeFrom(engine), "/")
		return holder == origin || slices.Contains(t.Trust.UnitPrivileges(t.Position, origin), "volume:"+engine)
	})
	return withheld
}

// ReclaimProblem explains why a deployment must not use a volume that is named after it.
func ReclaimProblem(engine, holder, remedy string) string {
	return fmt.Sprintf("%s holds the data of deployment %s; %s, or let a root signer grant the privilege volume:%[1]s", engine, holder, remedy)
}

// Missing describes the approvals that a takeover still needs, or returns "" if it needs none. It
// implements desired.Options.TakeOver.
func (t TakeOver) Missing(deployment string, unit signing.Unit, need desired.Need) string {
	r, refusal := t.requirement(deployment, unit, need)
	switch {
	case refusal != "":
		return refusal
	case r == nil || r.Met():
		return ""
	case len(r.Eligible) < r.Need:
		return "too few signers may approve both deployments"
	}
	return t.advice(r)
}

// advice explains how to get the missing approvals.
func (t TakeOver) advice(r *signing.Requirement) string {
	const withdraw = "push a valid revision without this line, such as a revert"
	switch who := strings.Join(r.Eligible, " or "); {
	case r.Need == 1 && t.Rules >= signing.RulesChanges:
		return withdraw + ", and then ask " + who + " to add the line"
	case r.Need == 1:
		return "ask " + who + " to sign a change of this file"
	}
	change := "change this file again"
	if t.Rules >= signing.RulesChanges {
		change = withdraw + ", then add the line again"
	}
	have := "none"
	if len(r.Have) > 0 {
		have = strings.Join(r.Have, ", ")
	}
	return fmt.Sprintf("%d of %s must approve (approvals so far: %s): %s, and push the commit together with all its approvals",
		r.Need, strings.Join(r.Eligible, ", "), have, change)
}
