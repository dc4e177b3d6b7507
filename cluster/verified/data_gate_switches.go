package verified

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// This file has the part of the DataGate that follows each service to the paths at which it writes.

// dataMounts lists the data mounts of all deployments on the branch, sorted by deployment.
func (v *View) dataMounts() (all []DataMount) {
	for _, name := range slices.Sorted(maps.Keys(v.Deployments)) {
		a := v.Deployments[name]
		for i := 0; a.Desired != nil && !a.Leaving && i < len(a.Desired.Services); i++ {
			all = append(all, DataMounts(a.Desired, &a.Desired.Services[i])...)
		}
	}
	return all
}

// hasService reports whether the branch has a service.
func (v *View) hasService(key cluster.ServiceKey) bool {
	return v.Wants(key) && !v.Deployments[key.Deployment].Leaving
}

// Switches returns the switches by which the newest revision of a deployment leaves existing data. Unlike the function
// Switches, it knows the volumes of images, and follows services from one deployment to another.
func (g *DataGate) Switches(deployment string) (all []Switch) {
	a, running := g.view.Deployments[deployment], g.running(deployment)
	all = Switches(running, a.Desired)
	for i := 0; i < len(a.Desired.Services) && a.Rules >= signing.RulesRelease6; i++ {
		s := &a.Desired.Services[i]
		if running != nil && running.Service(s.Name) != nil {
			all = append(all, g.imageVolumeSwitches(running, a.Desired, s)...)
		} else {
			all = append(all, g.arrivalSwitches(a, s)...)
		}
	}
	return slices.DeleteFunc(all, func(s Switch) bool { return g.dataName(&s.From) == "" || g.isContinuedElsewhere(a, &s) })
}

// isContinuedElsewhere reports whether the removed service of a switch has a better successor: another new service with
// the same image repository and the same data.
func (g *DataGate) isContinuedElsewhere(a *Accepted, s *Switch) bool {
	key := cluster.ServiceKey{Deployment: a.Name, Service: s.Service.Name}
	return key != s.From.ServiceKey && !g.isMoved(a, s) && slices.ContainsFunc(g.mounts(), func(m DataMount) bool {
		if m.ServiceKey == key || m.Storage != s.From.Storage || m.Image != s.From.Image {
			return false
		}
		running := g.running(m.Deployment)
		return running == nil || running.Service(m.Service) == nil
	})
}

// isMoved reports whether the service of a switch continues a removed service with the same image repository, even if other
// deployments declare its data. It must mount that data elsewhere, have been renamed within its deployment, or have kept its
// name in a move.
func (g *DataGate) isMoved(a *Accepted, s *Switch) bool {
	switch {
	case s.From.Image != desired.ImageRepository(s.Service.Container.Image):
		return false
	case slices.ContainsFunc(DataMounts(a.Desired, s.Service), s.From.hasStorageOf):
		return true
	case s.From.Deployment == a.Name:
		return !a.writes(s.From.Storage)
	}
	return s.From.Service == s.Service.Name && g.changesWith(a, s.From.Deployment)
}

func (m *DataMount) hasStorageOf(other DataMount) bool { return m.Storage == other.Storage }

// imageVolumeSwitches returns the switches by which a service of d mounts other storage in place of a VOLUME of its image.
func (g *DataGate) imageVolumeSwitches(running, d *desired.Deployment, s *desired.Service) (found []Switch) {
	old, key := running.Service(s.Name), cluster.ServiceKey{Deployment: d.Name, Service: s.Name}
	for _, v := range g.all {
		isOwn := v.Unnamed() && v.Deployment == key.Deployment && v.Service == key.Service
		if !isOwn || mountAt(old, v.Target) != nil || mountAt(s, v.Target) == nil {
			continue
		}
		change, differs := switchAt(newDataMount(running, old, v.Target, Storage{UnnamedOf: key}), d, s)
		if differs && change.To.Volume != v.DockerName {
			found = append(found, change)
		}
	}
	return found
}

// formerMount is a data mount of a service that the branch no longer has, or that has returned and does not run yet.
type formerMount struct {
	DataMount
	releasedAt time.Time
}

// findFormerMounts lists the former mounts, from the revisions that still run and from the records.
func (g *DataGate) findFormerMounts() (all []formerMount) {
	seen := map[DataMount]bool{}
	add := func(m DataMount, releasedAt time.Time) {
		if m.Image != "" && !seen[m] && (!g.view.hasService(m.ServiceKey) || g.hasReturned(m.ServiceKey)) {
			seen[m] = true
			all = append(all, formerMount{m, cmp.Or(releasedAt, g.now)})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(g.view.Deployments)) {
		d := g.running(name)
		for i := 0; d != nil && i < len(d.Services); i++ {
			for _, m := range DataMounts(d, &d.Services[i]) {
				add(m, g.now)
			}
		}
	}
	for _, v := range g.all {
		m := DataMount{cluster.ServiceKey{Deployment: v.Deployment, Service: v.Service}, v.Binding.Writer, Storage{Volume: v.DockerName}}
		if v.Unnamed() {
			m.Storage = Storage{UnnamedOf: m.ServiceKey}
		}
		isAddedAgain := g.hasReturned(m.ServiceKey) || g.view.Deployments[v.Deployment] != nil && g.running(v.Deployment) == nil
		if v.Binding.State == cluster.BindingCurrent && v.Backing.Device == "" && (!g.onBranch(v) || isAddedAgain) {
			add(m, v.Binding.ReleasedAt)
		}
	}
	for _, h := range g.state.HostPaths {
		for _, w := range h.Writers {
			add(DataMount{w.ServiceKey, w.Writer, Storage{HostPath: h.Path}}, w.ReleasedAt)
		}
	}
	return all
}

// hasReturned reports whether the branch has a service that the running revision of its deployment lacks.
func (g *DataGate) hasReturned(key cluster.ServiceKey) bool {
	running := g.running(key.Deployment)
	return g.view.hasService(key) && (running == nil || running.Service(key.Service) == nil)
}

// arrivalSwitches compares a service that is new to revision a with the removed services that it may continue.
//
// A removed service with the same image repository is treated as the same service, if it had the same name or may have been
// renamed. All its paths are compared. A service that only resembles s matches if s would use other storage at any of those paths.
func (g *DataGate) arrivalSwitches(a *Accepted, s *desired.Service) (found []Switch) {
	key := cluster.ServiceKey{Deployment: a.Name, Service: s.Name}
	image := desired.ImageRepository(s.Container.Image)
	_, environment := signing.SplitUnitName(g.view.Environments, a.Name)
	for _, old := range g.former() {
		_, itsEnvironment := signing.SplitUnitName(g.view.Environments, old.Deployment)
		isOwn := old.Deployment == a.Name
		if old.ServiceKey != key && g.view.hasService(old.ServiceKey) {
			continue
		}
		if itsEnvironment != environment || !isOwn && !g.releasedShortlyBefore(a, old.releasedAt) {
			continue
		}
		change, differs := switchAt(old.DataMount, a.Desired, s)
		if change.Mount == nil && old.UnnamedOf != (cluster.ServiceKey{}) { // the image declares the volume
			change.To, differs = Storage{UnnamedOf: key}, old.UnnamedOf != key
		}
		isSame := old.ServiceKey == key || old.Image == image && (old.Service == s.Name || g.mayBeRenamed(a, &old.DataMount))
		startsInItsPlace := change.Mount != nil && !change.Mount.ReadOnly && change.To != Storage{} && !g.isWritten(old.Storage)
		hasOwnData := g.dataName(&DataMount{key, old.Writer, change.To}) != "" && change.To != old.Storage
		if differs && (isSame || startsInItsPlace) && !hasOwnData {
			found = append(found, change)
		}
	}
	hasStarted := func(r cluster.Replica) bool {
		return r.Deployment == a.Name && r.Service == s.Name && !r.StartedAt.IsZero() && !r.Phase.Final()
	}
	if len(found) > 0 && slices.ContainsFunc(g.state.Replicas, hasStarted) { // the other service was removed later
		return nil
	}
	return found
}

// mayBeRenamed reports whether revision a may continue a removed service under another name. That is so if the service was in
// the same deployment, was removed in the same change, or still runs for a hold.
func (g *DataGate) mayBeRenamed(a *Accepted, old *DataMount) bool {
	if a.Desired.Service(old.Service) != nil {
		return false
	}
	other := g.view.Deployments[old.Deployment]
	runsForHold := other != nil && other.Leaving || len(g.status(old.Deployment).Hold.Awaits) > 0
	isAwaited := slices.Contains(g.status(a.Name).Hold.Awaits, g.dataName(old))
	return old.Deployment == a.Name || runsForHold || isAwaited || g.changesWith(a, old.Deployment)
}

// dataName returns the Docker volume or the host path in which a mount has data, or "".
func (g *DataGate) dataName(m *DataMount) string {
	switch {
	case m.HostPath != "":
		if g.pathRecord(m) != nil {
			return m.HostPath
		}
	case m.Volume != "":
		if g.byName[m.Volume] != nil {
			return m.Volume
		}
	default:
		for _, v := range g.all {
			isOfService := m.UnnamedOf == cluster.ServiceKey{Deployment: v.Deployment, Service: v.Service}
			if isOfService && v.Unnamed() && desired.PathWithin(m.Target, v.Target) && !g.written[v.DockerName] {
				return v.DockerName
			}
		}
	}
	return ""
}

// HasWritten reports whether a service has ever been placed with write access to a host path.
func (g *DataGate) HasWritten(key cluster.ServiceKey, path string) bool {
	return g.finder().hasWritten(key, path)
}

// pathRecord returns the record of the host path in which a mount has data, or nil.
func (g *DataGate) pathRecord(m *DataMount) *cluster.HostPath {
	for i := range g.state.HostPaths {
		if h := &g.state.HostPaths[i]; h.Path == m.HostPath && h.MayHaveDataOf(m.ServiceKey) && h.Content != cluster.PathSpecial {
			return h
		}
	}
	return nil
}

// isWritten reports whether a service of the branch writes to the storage.
func (g *DataGate) isWritten(s Storage) bool {
	if s.Volume != "" {
		return g.written[s.Volume]
	}
	return slices.ContainsFunc(g.mounts(), func(m DataMount) bool { return m.Storage == s })
}

// keepsWriter reports whether another service writes to the storage of a mount once revision a runs. A service that has been
// waiting as a second writer does not count.
func (g *DataGate) keepsWriter(a *Accepted, from *DataMount) bool {
	if from.Volume != "" {
		return g.isWritten(from.Storage)
	}
	return slices.ContainsFunc(g.mounts(), func(m DataMount) bool {
		if m.Storage != from.Storage {
			return false
		}
		other := g.view.Deployments[m.Deployment]
		arrivesTogether := g.hasOpenRevision(a, func(own *Accepted) bool { return own.Claim == g.firstClaim(&m) })
		return other == a || arrivesTogether || other.AlreadyWrites(g.status(other.Name), &m)
	})
}

// checkSwitch adds a cause to the hold if a switch of revision a lacks a request. It leaves a switch to a new volume to
// checkVolume, and a switch between host paths to checkPathContent.
func (g *DataGate) checkSwitch(hold *DataHold, a *Accepted, s *Switch) {
	running := g.running(a.Name)
	var volume *desired.Volume
	if s.Mount != nil {
		volume = a.Desired.Volume(s.Mount.Volume)
	}
	isWritable := s.Mount != nil && !s.Mount.ReadOnly
	toPath := isWritable && (s.To.HostPath != "" || volume != nil && volume.Options["device"] != "")
	isNewVolume := volume != nil && s.To.Volume != s.From.Volume && !(&cluster.Volume{DockerName: s.To.Volume}).DeclaredBy(running)
	switch {
	case leavesOnRequest(running, s.Service, s.From.Target), g.isDisposable(s):
		return
	case a.Rules < signing.RulesRelease6 && (s.Covers || s.To.HostPath == "" || s.From.Volume == "" || g.isWritten(s.From.Storage)):
		return
	case s.Covers:
		if volume != nil && (volume.Engine != "" || volume.From != "") {
			return
		}
	case toPath:
		if s.From.HostPath != "" && s.To.HostPath != "" || g.wasCopiedManually(s) {
			return
		}
	case isWritable && isNewVolume:
		if !g.returnsToVolume(a, s, volume) {
			return
		}
	case s.OnlyReadOnly():
		if g.keepsWriter(a, &s.From) || isConverted(a.Desired, s.From.HostPath) {
			return
		}
	case s.Copies(a.Desired):
		return
	case s.From.Service != s.Service.Name || s.From.Deployment != a.Name:
		// The service may be unrelated. For example, it shares its image with a removed service whose data stays in use.
		isSameImage := s.From.Image == desired.ImageRepository(s.Service.Container.Image)
		keepsData := slices.ContainsFunc(DataMounts(a.Desired, s.Service), s.From.hasStorageOf)
		if !keepsData && !g.isMoved(a, s) && (!isSameImage || g.isWritten(s.From.Storage)) {
			return
		}
	}
	hold.add(HoldCause{Service: s.Service.Name, Verdict: g.switchVerdict(a, s)}, g.dataName(&s.From))
	g.addSource(hold, a, s.From.Deployment)
}

// returnsToVolume reports whether a switch leads from a host path back to the volume v, which has older data. The scheduler
// refuses that itself for a volume that copies the path.
func (g *DataGate) returnsToVolume(a *Accepted, s *Switch, v *desired.Volume) bool {
	own := g.byName[s.To.Volume]
	if s.From.HostPath == "" || own == nil || own.Found() || own.inUse || v.CopiesPath() {
		return false
	}
	return !slices.ContainsFunc(g.state.Replicas, func(r cluster.Replica) bool {
		return r.Deployment == a.Name && r.Service == s.Service.Name && r.Revision == a.Revision
	})
}

// leavesOnRequest reports whether x-jaco-leave-data of a service has a path that it lacks in the running revision,
// which may be nil.
func leavesOnRequest(running *desired.Deployment, s *desired.Service, target string) bool {
	return slices.Contains(s.LeaveData, target) && !hadLeaveData(running, s, target)
}

func hadLeaveData(running *desired.Deployment, s *desired.Service, target string) bool {
	return running != nil && running.Service(s.Name) != nil && slices.Contains(running.Service(s.Name).LeaveData, target)
}

// isDisposable reports whether the compose files show that a path needs no data: a tmpfs replaces the mount, or the service
// no longer mounts a volume that had x-jaco-prune.
func (g *DataGate) isDisposable(s *Switch) bool {
	if s.Mount != nil {
		return s.Mount.Kind == desired.TmpfsMount
	}
	old := g.earlierVolume(&s.From)
	return old != nil && old.Prune && !g.written[s.From.Volume]
}

// wasCopiedManually reports whether a service may leave a volume for a host path or a device. That is so if the service was
// stopped, which copying its data needs anyway, or if the volume had a device too.
func (g *DataGate) wasCopiedManually(s *Switch) bool {
	if old := g.earlierVolume(&s.From); old != nil && old.Options["device"] != "" {
		return true
	}
	running := g.running(s.From.Deployment)
	if running == nil {
		return false
	}
	old := running.Service(s.From.Service)
	return old != nil && old.Mode != desired.Global && old.Replicas == 0
}

// earlierVolume returns the declaration of a mount's volume in the revision that runs, or nil.
func (g *DataGate) earlierVolume(m *DataMount) *desired.Volume {
	if running := g.running(m.Deployment); running != nil && m.Volume != "" {
		return (&Accepted{Desired: running}).VolumeOf(m.Volume)
	}
	return nil
}

// isConverted reports whether a volume of d continues a host path, which may be "".
func isConverted(d *desired.Deployment, hostPath string) bool {
	return hostPath != "" && slices.ContainsFunc(d.Volumes, func(v desired.Volume) bool { return v.ReplacesPath(d.Name, hostPath) })
}

// changesWith reports whether another deployment is changed or removed together with revision a, and still runs.
func (g *DataGate) changesWith(a *Accepted, deployment string) bool {
	other, status := g.view.Deployments[deployment], g.status(deployment)
	if other == nil || deployment == a.Name {
		return false
	}
	isTogether := status.Converged != other.Revision && g.hasOpenRevision(a, func(own *Accepted) bool { return own.Claim == other.Claim })
	isPaired := slices.ContainsFunc(g.view.LeftVolumes, func(l LeftVolume) bool { return l.Deployment == a.Name && l.From == deployment })
	isKeptRunning := slices.ContainsFunc(status.Hold.Awaits, func(name string) bool { return slices.Contains(g.status(a.Name).Hold.Awaits, name) })
	return isTogether || isPaired || isKeptRunning
}

// addSource lets a deployment keep running during the hold, if it gives up its data together with revision a.
func (g *DataGate) addSource(hold *DataHold, a *Accepted, deployment string) {
	if g.changesWith(a, deployment) {
		hold.Sources = append(hold.Sources, deployment)
	}
}

// checkReaders adds a cause for each service of revision a that would keep reading a host path which its writer leaves.
func (g *DataGate) checkReaders(hold *DataHold, a *Accepted, switches []Switch) {
	running := g.running(a.Name)
	for _, s := range switches {
		isMoved := s.From.HostPath != "" && s.To != Storage{} && !s.Covers && !s.OnlyReadOnly()
		if !isMoved || running == nil || g.isWritten(s.From.Storage) || hold.Holds(s.To.Volume) && s.To.Volume != "" {
			continue
		}
		for i := range a.Desired.Services {
			reader := &a.Desired.Services[i]
			for _, m := range reader.Container.Mounts {
				source, old := a.Desired.HostSource(&m), running.Service(reader.Name)
				stays := m.ReadOnly && source != "" && desired.PathWithin(source, s.From.HostPath) && old != nil && mountAt(old, m.Target) != nil
				if stays && !leavesOnRequest(running, reader, m.Target) {
					hold.add(HoldCause{Service: reader.Name, Verdict: g.readerVerdict(a, &s, reader, &m)}, s.From.HostPath)
				}
			}
		}
	}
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

// switchVerdict describes why a switch of revision a is held.
func (g *DataGate) switchVerdict(a *Accepted, s *Switch) Verdict {
	name, target, data := s.Service.Name, s.From.Target, g.describeData(&s.From)
	verdict := Verdict{Code: WouldStartEmpty, Source: g.sourceName(a, s.From.Deployment)}
	keep := Remedy{Purpose: "to keep the data, " + g.earlierMount(a, &s.From)}
	if unnamed := g.dataName(&s.From); s.From.UnnamedOf != (cluster.ServiceKey{}) {
		keep.Purpose = fmt.Sprintf("to keep the data, mount a new volume with `%s` at %s", a.Desired.TakeOverLine(unnamed), target)
	} else if verdict.Source != "" && s.From.Volume != "" && !g.written[s.From.Volume] {
		keep.Purpose = fmt.Sprintf("to keep the data, mount a new volume with `%s` at %s", a.Desired.TakeOverLine(s.From.Volume), target)
	}
	purpose := "continue without that data"
	switch {
	case s.Covers:
		verdict.Problem = fmt.Sprintf("the new mount at %s of service %s would hide the files that %s may have there", target, name, data)
		keep.Purpose = "to keep those files, first push the service with `replicas: 0` and copy them, or remove the new mount"
		purpose = "use the new mount"
	case s.OnlyReadOnly():
		verdict.Problem = fmt.Sprintf("service %s would only read %s, and no service would write to %s", name, target, data)
		keep.Purpose, purpose = "to keep writing, make the mount writable again", "only read it"
	case s.To == Storage{}:
		verdict.Problem = fmt.Sprintf("service %s would no longer find the data in %s at %s, and later writes to that path could be lost", name, data, target)
	default:
		verdict.Code = WouldUseOldData
		verdict.Problem = fmt.Sprintf("service %s would start on %s at %s, in place of the data in %s", name, s.To, target, data)
	}
	leave := g.leaveData(a, s.Service, target, purpose)
	verdict.Remedies = []Remedy{keep, leave}
	isTaken := slices.ContainsFunc(g.mounts(), func(m DataMount) bool { return m.Deployment != a.Name && overlap(&m, &DataMount{Storage: s.To}) })
	if s.To.HostPath != "" && !s.Covers && !s.OnlyReadOnly() && verdict.Source == "" && !isTaken {
		manual := Remedy{Purpose: "to take the data along, first push the service with its volume and `replicas: 0`, and copy the data to the path"}
		verdict.Remedies = []Remedy{keep, manual, leave}
	}
	return verdict
}

// earlierMount advises revision a to return to a mount, in the syntax of a compose file where that is possible.
func (g *DataGate) earlierMount(a *Accepted, m *DataMount) string {
	source := m.HostPath
	if v := g.earlierVolume(m); v != nil && m.Deployment == a.Name && m.Subpath == "" {
		source = v.Name
	}
	if source == "" {
		return fmt.Sprintf("mount %s at %s", m.Storage, m.Target)
	}
	return fmt.Sprintf("mount `%s:%s` as before", source, m.Target)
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
		return fmt.Sprintf("host path %s on node %s", m.HostPath, g.pathRecord(m).Node)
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
	copyPath := Remedy{Purpose: "copy the path into the volume"}.Edit(a.Desired, v.Name, []Setting{{KeyFrom, s.From.HostPath}}, nil)
	isMounted := func(other desired.Service) bool {
		return slices.ContainsFunc(other.Container.Mounts, func(m desired.Mount) bool { return m.Kind == desired.BindMount && m.Source == s.From.HostPath })
	}
	if slices.ContainsFunc(a.Desired.Services, isMounted) {
		copyPath.Replaces = s.From.HostPath
	}
	source := g.sourceName(a, s.From.Deployment)
	if source != "" && s.From.Service != s.Service.Name {
		copyPath.Note = fmt.Sprintf(otherDataNote, source, s.From.Service)
	}
	return Verdict{
		Code:    WouldStartEmpty,
		Problem: fmt.Sprintf("volume %s would start empty in place of the %s", v.Name, g.describeData(&s.From)),
		Source:  source,
		Remedies: []Remedy{
			copyPath,
			Remedy{Purpose: "start empty", HidesWrites: true}.Edit(a.Desired, v.Name, []Setting{{KeyFrom, desired.FromNothing}}, nil),
		},
	}
}
