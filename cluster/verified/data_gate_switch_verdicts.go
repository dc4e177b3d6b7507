package verified

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// revertRemedy undoes a held change. No remedy undoes only a mount, because the same commit may change where the service
// keeps its data.
func revertRemedy() Remedy {
	return Remedy{Purpose: "to leave everything as it is, revert the whole change"}
}

// switchVerdict describes why a switch of revision a is held.
func (g *DataGate) switchVerdict(a *Accepted, s *Switch) Verdict {
	name, target, data := s.Service.Name, s.From.Target, g.describeData(&s.From)
	verdict := Verdict{Code: WouldStartEmpty, Source: g.sourceName(a, s.From.Deployment)}
	var confirm Remedy
	switch {
	case s.Covers:
		verdict.Problem = fmt.Sprintf("the new mount at %s of service %s would hide the files that %s may have there", target, name, data)
		if !slices.Contains(s.match.old.locations(), s.To.Location()) {
			verdict.Remedies = manualStep("to take those files along, first deploy the new mount at another path, and copy them into it")
		}
		confirm = g.leaveData(a, s.Service, target, "use the new mount as it is")
	case s.OnlyReadOnly():
		verdict.Problem = fmt.Sprintf("service %s would only read %s, and no service would write to %s", name, target, data)
		confirm = g.leaveData(a, s.Service, target, "only read it")
	case s.MovedTo != "" && s.Mount == nil:
		verdict.Problem = fmt.Sprintf("service %s would mount %s at %s instead of %s", name, data, s.MovedTo, target)
		confirm = g.leaveData(a, s.Service, target, "confirm the new path")
		confirm.HidesWrites = false
		confirm.Note = fmt.Sprintf("do that only if %s looks for the same files in %s", desired.ShortImage(s.Service.Container.Image), s.MovedTo)
	case s.To == Storage{}:
		verdict.Problem = fmt.Sprintf("service %s would no longer find the data in %s at %s, and later writes to that path could be lost", name, data, target)
		verdict.Remedies = g.carryData(a, s)
		confirm = g.leaveData(a, s.Service, target, "confirm that it needs no data at "+target)
	default:
		verdict.Code = WouldUseOldData
		verdict.Problem = fmt.Sprintf("service %s would start on %s at %s, in place of the data in %s", name, s.To, target, data)
		verdict.Remedies = g.carryData(a, s)
		confirm = g.leaveData(a, s.Service, target, "switch to "+s.To.String())
	}
	verdict.Remedies = append(verdict.Remedies, revertRemedy())
	if g.undoesMountChange(a, s) {
		verdict.Remedies = slices.Insert(verdict.Remedies, 0, confirm)
	} else {
		verdict.Remedies = append(verdict.Remedies, confirm)
	}
	return verdict
}

// undoesMountChange reports whether a switch of revision a returns to the mount of an earlier release, which a later
// release has left with x-jaco-leave-data. The switch may correct a typo, and the later storage lacks the earlier data.
func (g *DataGate) undoesMountChange(a *Accepted, s *Switch) bool {
	target := s.From.Target
	storage := s.To
	if s.Mount == nil {
		target = s.MovedTo
		storage = s.From.Storage
	}
	isEarlierMount := func(m DataMount) bool { return m.Target == target && m.Storage == storage }
	wasLeft := false
	for _, r := range a.releases(g.status(a.Name)) { // newest first
		old := r.Desired.Service(s.Service.Name)
		if slices.ContainsFunc(DataMounts(r.Desired, old), isEarlierMount) {
			return wasLeft
		}
		wasLeft = hadLeaveData(r.Desired, s.Service, target)
	}
	return false
}

// carryData returns the steps with which the service of a switch gets its earlier data, if a revert is not the only way.
func (g *DataGate) carryData(a *Accepted, s *Switch) []Remedy {
	isTaken := slices.ContainsFunc(g.mounts(), func(m DataMount) bool { return m.Deployment != a.Name && overlap(&m, &DataMount{Storage: s.To}) })
	source := s.From.String()
	switch volume := g.byName[g.dataName(&s.From)]; {
	case volume != nil && volume.Empty:
		return nil
	case s.From.Location() == "", s.From.Deployment != a.Name && s.From.Volume != "" && !g.written[s.From.Volume]:
		source = fmt.Sprintf("a volume with `%s`", a.Desired.TakeOverLine(g.dataName(&s.From)))
	case s.To.HostPath != "" && s.From.Deployment == a.Name && !isTaken:
		return manualStep("to take the data along, first deploy the earlier files with `replicas: 0`, copy the data to the path, and push the change again")
	case s.match.isLocalUpdate():
		return nil
	}
	purpose := fmt.Sprintf("to use that data, mount %s where the service keeps its files", source)
	return []Remedy{{Purpose: purpose, Note: g.caution(s.match, s.Service)}}
}

// readerVerdict describes why the mount m of a reader may not stay on the host path that a switch leaves.
func (g *DataGate) readerVerdict(a *Accepted, s *Switch, reader *desired.Service, m *desired.Mount) Verdict {
	follow := Remedy{Purpose: fmt.Sprintf("to read the current data, mount %s at %s in service %s", s.To, m.Target, reader.Name)}
	if m.Source == s.From.HostPath && s.To.Volume != "" {
		follow = Remedy{Purpose: "read the current data"}.replacing(a.Desired, s.From.HostPath, s.Mount.Volume)
	}
	return Verdict{
		Code:     WouldUseOldData,
		Problem:  fmt.Sprintf("service %s would keep reading %s, although service %s moves that data to %s", reader.Name, s.From.Storage, s.Service.Name, s.To),
		Remedies: []Remedy{follow, g.leaveData(a, reader, m.Target, "read the old files")},
	}
}

// leaveData returns the remedy that adds a path to x-jaco-leave-data of a service of revision a.
func (g *DataGate) leaveData(a *Accepted, s *desired.Service, target, purpose string) Remedy {
	if hadLeaveData(g.running(a.Name), s, target) {
		return Remedy{HidesWrites: true, Purpose: fmt.Sprintf(
			"to %s, first push the earlier mounts without %s in %s of service %s, because that entry was used before", purpose, target, desired.LeaveDataField, s.Name)}
	}
	file := a.Desired.SettingsFile()
	return Remedy{Purpose: purpose, File: file.Path, Overlay: file.Overlay, Files: file.Files, Service: s.Name, LeaveData: target, HidesWrites: true}
}

// describeData names the data of a mount, and its node.
func (g *DataGate) describeData(m *DataMount) string {
	if m.HostPath != "" {
		return fmt.Sprintf("host path %s on node %s", g.dataName(m), g.pathRecord(m).Node)
	}
	return g.byName[g.dataName(m)].describe()
}

// sourceName returns the value of Verdict.Source for data of a deployment.
func (g *DataGate) sourceName(a *Accepted, deployment string) string {
	if deployment == a.Name || deployment == "" {
		return ""
	}
	return g.view.DisplayName(deployment)
}

// pathVerdict describes why the new volume v of revision a may not replace a host path.
func (g *DataGate) pathVerdict(a *Accepted, v *desired.Volume, s *Switch) Verdict {
	copyPath := Remedy{Purpose: "copy the path into the volume", Note: g.caution(s.match, s.Service)}
	copyPath = copyPath.Edit(a.Desired, v.Name, []Setting{{KeyFrom, s.From.HostPath}}, nameKeys(v))
	isMounted := func(other desired.Service) bool {
		return slices.ContainsFunc(other.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.BindMount && m.Source == s.From.HostPath })
	}
	if slices.ContainsFunc(a.Desired.Services, isMounted) {
		copyPath.Replaces = s.From.HostPath
	}
	return Verdict{
		Code:    WouldStartEmpty,
		Problem: fmt.Sprintf("volume %s would start empty in place of the %s", v.Name, g.describeData(&s.From)),
		Source:  g.sourceName(a, s.From.Deployment),
		Remedies: []Remedy{
			copyPath,
			g.startEmpty(a, v),
		},
	}
}

// startEmpty returns the remedy that lets the volume v start empty. A volume with a name cannot have x-jaco-from.
func (g *DataGate) startEmpty(a *Accepted, v *desired.Volume) Remedy {
	for _, m := range mountPoints(a.Desired) {
		if m.Name == v.Name && !m.ReadOnly && v.HasOwnName() {
			return g.leaveData(a, a.Desired.Service(m.service), m.Path, "start empty")
		}
	}
	r := Remedy{Purpose: "start empty", HidesWrites: true}
	return r.Edit(a.Desired, v.Name, []Setting{{KeyFrom, desired.FromNothing}}, nameKeys(v))
}

// nameKeys returns the keys that give a volume its own Docker name.
func nameKeys(v *desired.Volume) (keys []string) {
	if v.HasOwnName() {
		keys = append(keys, "name")
	}
	if v.External {
		keys = append(keys, "external")
	}
	return keys
}
