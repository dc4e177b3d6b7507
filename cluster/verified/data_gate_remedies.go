package verified

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// maxSuggestions limits the released volumes that one verdict offers.
const maxSuggestions = 3

// caution returns the note of a remedy that gives the service s the data of its match. It is "" only if the same container
// has that data now. A remedy with a note is never the default of a patch.
func (g *DataGate) caution(m match, s *desired.Service) string {
	old := m.old.spec
	isSame := old != nil && m.evidence >= renamed
	switch {
	case isSame && old.Container.Image != s.Container.Image:
		return fmt.Sprintf("do that only if %s can read the files of %s", desired.ShortImage(s.Container.Image), desired.ShortImage(old.Container.Image))
	case isSame && (m.evidence == sameService || maps.Equal(old.Container.Environment, s.Container.Environment)):
		return ""
	}
	return fmt.Sprintf("do that only if this service continues %s/%s", g.view.DisplayName(m.old.Deployment), m.old.Service)
}

// candidateCaution is caution for the remedy that selects a candidate for the volume v of revision a.
func (g *DataGate) candidateCaution(a *Accepted, v *desired.Volume, c candidate) string {
	if sameFamily(c.DockerName, v.EngineName(a.Name)) || c.Deployment == a.Name && c.Name == v.Name {
		return ""
	}
	for _, m := range mountPoints(a.Desired) {
		if m.Name != v.Name || m.ReadOnly {
			continue
		}
		s := a.Desired.Service(m.service)
		matches := selectMatches(g.running(a.Name), a.Desired, s, g.allMatches)
		if c.writer = g.writerMatch(matches, c.DockerName); m.Path != g.targetOf(c) {
			continue
		}
		if c.Unnamed() && c.isAt(&m) && len(matches) == 1 { // the files do not list a volume of the image
			c.writer = matches[0]
		}
		c.writer.old.ServiceKey = c.lastWriter().ServiceKey
		return g.caution(c.writer, s)
	}
	return fmt.Sprintf("do that only if volume %s is meant to hold the files that %s/%s had in %s", v.Name, g.view.DisplayName(c.Deployment), c.Service, g.targetOf(c))
}

// verdict describes why the volume v of revision a is held. The parameter own is the volume's data, or nil.
func (g *DataGate) verdict(a *Accepted, v *desired.Volume, own *boundVolume, released []candidate) Verdict {
	verdict := Verdict{Code: WouldStartEmpty, Source: g.sourceName(a, released[0].Deployment)}
	isSpoiled := own != nil && own.Binding.State == cluster.BindingOrphan && v.Restores()
	switch {
	case isSpoiled:
		verdict.Code = WouldUseOldData
		verdict.Problem = "would start on " + own.describe() + ", where a revision that was rolled back has written since the restore"
	case own != nil:
		verdict.Code, verdict.Problem = WouldUseOldData, "would switch back to "+own.describe()
	case v.Restores():
		verdict.Code, verdict.Problem = WouldUseOldData, "would be restored again with an x-jaco-restore line that was already used"
	case g.byName[v.Engine] != nil:
		verdict.Problem = "would start on " + g.byName[v.Engine].describe()
	case v.Engine != "":
		verdict.Problem = fmt.Sprintf("would start empty, because %s exists on no node", v.Engine)
	default:
		verdict.Problem = "would start empty"
	}
	verdict.Problem = fmt.Sprintf("volume %s %s, and %s", v.Name, verdict.Problem, g.describeRelease(released[0]))
	for _, c := range released {
		if len(verdict.Remedies) == maxSuggestions || c.Empty || g.leadsProductionToTestData(a.Name, c.Deployment) {
			continue
		}
		r := g.continueWith(a, v, c)
		if r.Volume != "" && g.lastUse(released[0].boundVolume).After(g.lastUse(c.boundVolume)) {
			r.Note = cluster.JoinReasons(r.Note, released[0].DockerName+" was used later")
		}
		verdict.Remedies = append(verdict.Remedies, r)
	}
	if len(verdict.Remedies) > 1 {
		verdict.Problem += "; several volumes are released, so check which has this service's data"
	}
	if other := g.otherWaiting(a.Name, released[0]); other != "" {
		verdict.Problem += fmt.Sprintf("; %s also waits for that data, so check whose it is", g.view.DisplayName(other))
	}
	if isSpoiled {
		verdict.Remedies = append(verdict.Remedies, Remedy{Purpose: "to restore the backup again, run " + restoreCommand(g.view.DisplayName(a.Name), v)})
	}
	if len(verdict.Remedies) == 0 && released[0].Empty {
		verdict.Remedies = append(verdict.Remedies, revertRemedy())
	}
	leave := g.leave(a, v, own, released)
	returns := own != nil && v.Restore == nil
	switch {
	case returns && slices.Contains(g.view.PastChoices.Originals, own.DockerName):
		leave.Note = "a commit from before the recovery has asked for that, and it took effect unless it was rolled back"
		verdict.Remedies = slices.Insert(verdict.Remedies, 0, leave)
	case returns && g.beganEmptyInPlaceOf(a, released[0], own):
		leave.Note = cluster.JoinReasons(leave.Note, released[0].DockerName+" began empty, so it lacks that data")
		verdict.Remedies = slices.Insert(verdict.Remedies, 0, leave)
	default:
		verdict.Remedies = append(verdict.Remedies, leave)
	}
	return verdict
}

// beganEmptyInPlaceOf reports whether a release of a has left the volume own, and has started empty on a candidate.
// A mistyped name is one cause.
func (g *DataGate) beganEmptyInPlaceOf(a *Accepted, c candidate, own *boundVolume) bool {
	beganEmpty := false
	for _, r := range a.releases(g.status(a.Name)) { // newest first
		v := r.VolumeOf(c.DockerName)
		if v == nil {
			return beganEmpty && !own.Empty && r.VolumeOf(own.DockerName) != nil
		}
		wasConfirmed := v.HasOwnName() && !v.External && slices.ContainsFunc(r.Desired.Services, leavesAnyData)
		beganEmpty = wasConfirmed || v.From == desired.FromNothing && !v.Restores()
	}
	return false
}

func leavesAnyData(s desired.Service) bool { return len(s.LeaveData) > 0 }

// otherWaiting returns the first other deployment that is held because of a candidate, or "".
func (g *DataGate) otherWaiting(deployment string, c candidate) (first string) {
	for name, s := range g.statuses {
		waits := name != deployment && name != c.Deployment && g.view.Deployments[name] != nil && slices.Contains(s.Hold.Awaits, c.DockerName)
		if waits && (first == "" || name < first) {
			first = name
		}
	}
	return first
}

// describe returns the volume's name and node, and its last use unless it is empty.
func (v *boundVolume) describe() string {
	text := v.DockerName
	if v.Node != "" {
		text += " on node " + v.Node
	}
	if v.Empty {
		return text + " (which is empty)"
	}
	if !v.inUse && !v.UsedAt.IsZero() {
		text += " (last used " + v.UsedAt.UTC().Format(time.DateTime) + " UTC)"
	}
	return text
}

func (g *DataGate) describeRelease(c candidate) string {
	if c.undecided {
		return fmt.Sprintf("the same commit has a change of %s that is not deployed yet, which may release %s", g.view.DisplayName(c.Deployment), c.describe())
	}
	if g.written[c.DockerName] {
		return "the service would no longer write to " + c.describe()
	}
	if g.declared[c.DockerName] {
		return "no service would write to " + c.describe()
	}
	return "no service would use the data in " + c.describe()
}

// leadsProductionToTestData reports whether a deployment of the cluster's first environment would take over the data of
// another environment.
func (g *DataGate) leadsProductionToTestData(deployment, other string) bool {
	folder, _ := signing.SplitUnitName(g.view.Environments, deployment)
	otherFolder, _ := signing.SplitUnitName(g.view.Environments, other)
	return folder == deployment && otherFolder != other
}

// continueWith returns the remedy with which the volume v of revision a continues the data of a candidate.
func (g *DataGate) continueWith(a *Accepted, v *desired.Volume, c candidate) Remedy {
	r := Remedy{Purpose: "continue with the data in " + c.DockerName}
	set, remove := selecting(a.Desired, v, c.DockerName)
	if v.Restore != nil {
		remove = append(remove, KeyRestore)
	}
	hasCopy := func(o cluster.Volume) bool {
		return o.DockerName == c.DockerName && o.Node == v.Home && o.PinsService()
	}
	if v.Home != "" && !slices.ContainsFunc(g.witness.Volumes, hasCopy) {
		remove = append(remove, KeyHome)
	}
	_, environment := g.view.Locate(a.Name)
	if _, its := g.view.Locate(c.Deployment); its != environment {
		r.Note = "the data of another environment needs a privilege first, and " + a.Desired.VolumeGrantAdvice(a.Privileges, c.DockerName)
	}
	r.Note = cluster.JoinReasons(r.Note, g.candidateCaution(a, v, c))
	if g.declared[c.DockerName] && c.Deployment == a.Name {
		return revertRemedy()
	}
	if g.declared[c.DockerName] {
		r.Note = fmt.Sprintf("in the same commit, move the other services of %s that mount the volume here too, or remove their mounts",
			g.view.DisplayName(c.Deployment))
	}
	if c.undecided {
		r.Note = fmt.Sprintf("that works once %s no longer declares the volume", g.view.DisplayName(c.Deployment))
	}
	return r.Edit(a.Desired, v.Name, set, remove)
}

// selecting returns the edit after which a volume of d has the given Docker name, apart from x-jaco-restore.
func selecting(d *desired.Deployment, v *desired.Volume, engine string) (set []Setting, remove []string) {
	if engine != (&desired.Volume{Name: v.Name}).EngineName(d.Name) {
		key, value, _ := strings.Cut(d.TakeOverLine(engine), ": ")
		set = []Setting{{key, value}}
	}
	sets := func(key string) bool { return len(set) > 0 && set[0].Key == key }
	if v.From != "" && !sets(KeyFrom) {
		remove = append(remove, KeyFrom)
	}
	if !sets("name") {
		remove = append(remove, nameKeys(v)...)
	}
	return set, remove
}

// leave returns the remedy that confirms the switch of the volume v. The parameter own is the volume's data, or nil.
func (g *DataGate) leave(a *Accepted, v *desired.Volume, own *boundVolume, released []candidate) Remedy {
	r, line, repeated := Remedy{HidesWrites: true}, Setting{KeyFrom, desired.FromNothing}, v.From == desired.FromNothing
	var set []Setting
	var remove []string
	switch {
	case own != nil:
		r.Purpose, line, repeated = "return to the older data", Setting{KeyRestore, "none"}, restoresNone(v)
		if v.Restores() {
			set, remove = selecting(a.Desired, v, own.DockerName)
			r.Note = "to restore again, write the time of a backup from jaco status backups " + g.view.DisplayName(a.Name)
		}
	case v.Restores() && sameFamily(released[0].DockerName, v.Engine):
		return Remedy{Purpose: "to restore again, run jaco bootstrap restore volume " + g.view.DisplayName(a.Name) + "/" + v.Name, HidesWrites: true}
	case v.Restores():
		r.Purpose = "restore the backup"
	case !repeated:
		return g.startEmpty(a, v)
	default:
		r.Purpose = "start empty"
	}
	if repeated {
		r.Note = fmt.Sprintf("push that, and then write `%s: none` again, because the line was used before", line.Key)
		return r.Edit(a.Desired, v.Name, nil, []string{line.Key})
	}
	return r.Edit(a.Desired, v.Name, append(set, line), remove)
}
