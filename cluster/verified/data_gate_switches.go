package verified

import (
	"maps"
	"slices"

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

// HasService reports whether the branch has a service.
func (v *View) HasService(key cluster.ServiceKey) bool {
	return v.Wants(key) && !v.Deployments[key.Deployment].Leaving
}

// Switches returns the switches by which the newest revision of a deployment leaves existing data. Unlike the function
// Switches, it knows the volumes of images, and follows services from one deployment to another.
func (g *DataGate) Switches(deployment string) (all []Switch) {
	a := g.view.Deployments[deployment]
	for i := range a.Desired.Services {
		matches := g.pathMatches(a, &a.Desired.Services[i])
		for _, m := range matches {
			found := m.switches(a.Desired)
			if m.evidence == sameService && !a.MayLeaveData() {
				found = append(found, g.imageVolumeSwitches(m, a.Desired)...)
			}
			all = append(all, slices.DeleteFunc(found, func(s Switch) bool { return !g.leavesData(&s, matches) })...)
		}
	}
	return all
}

// pathMatches returns the matches whose paths are compared with the service s of revision a. Once the service has been
// placed, it has passed the gate. Neither the records of its own rollout nor a later removal can then hold it.
func (g *DataGate) pathMatches(a *Accepted, s *desired.Service) []match {
	isPlaced := func(r cluster.Replica) bool {
		return r.Deployment == a.Name && r.Service == s.Name && r.SpecHash == s.SpecHash && !r.Phase.Final()
	}
	return slices.DeleteFunc(g.matches(a, s), func(m match) bool {
		return m.old.inOtherEnvironment || !m.isLocalUpdate() && slices.ContainsFunc(g.state.Replicas, isPlaced)
	})
}

// leavesData reports whether a switch leaves existing data that may be the service's. The matches are those of that service.
func (g *DataGate) leavesData(s *Switch, matches []match) bool {
	switch {
	case g.dataName(&s.From) == "":
		return false
	case s.MovedTo != "" || s.OnlyReadOnly():
		return true
	case s.match.evidence < renamed && g.isWritten(s.From.Storage):
		return false
	}
	own := DataMount{s.match.next.ServiceKey, s.From.Writer, s.To}
	hasOwnData := g.dataName(&own) != "" || s.To.HostPath != "" && g.writerMatch(matches, s.To.HostPath).evidence == sameStorage
	return s.match.isLocalUpdate() || !hasOwnData
}

// imageVolumeSwitches returns the switches by which a service of d mounts other storage in place of a VOLUME of its image.
func (g *DataGate) imageVolumeSwitches(m match, d *desired.Deployment) (found []Switch) {
	old, s, key := m.old.spec, d.Service(m.next.Service), m.next.ServiceKey
	for _, v := range g.all {
		isOwn := v.Unnamed() && v.Deployment == key.Deployment && v.Service == key.Service
		if !isOwn || mountAt(old, v.Target) != nil || mountAt(s, v.Target) == nil {
			continue
		}
		change, differs := m.switchAt(newDataMount(d, old, v.Target, Storage{UnnamedOf: key}), d)
		if differs && change.To.Volume != v.DockerName {
			found = append(found, change)
		}
	}
	return found
}

// dataName returns the Docker volume or the host path in which a mount has data, or "".
func (g *DataGate) dataName(m *DataMount) string {
	switch {
	case m.HostPath != "":
		if h := g.pathRecord(m); h != nil {
			return h.Path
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

// pathRecord returns the record of the host path in which a mount has data, or nil.
func (g *DataGate) pathRecord(m *DataMount) *cluster.HostPath {
	isWriter := func(h *cluster.HostPath, w cluster.PathWriter) bool {
		if isStopped(g.running(m.Deployment), m.Service) { // it may have got its name or path while it was stopped
			return w.Deployment == m.Deployment && w.Writer.Target == m.Target
		}
		return w.ServiceKey == m.ServiceKey && h.Path == m.HostPath
	}
	for i := range g.state.HostPaths {
		h := &g.state.HostPaths[i]
		for _, w := range h.Writers {
			if isWriter(h, w) && h.MayHaveDataOf(w.ServiceKey) && h.Content != cluster.PathSpecial {
				return h
			}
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
// checkVolume, and the content of a new host path to checkPathContent.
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
	case a.MayLeaveData() && (s.Covers || s.To.HostPath == "" || s.From.Volume == "" || g.isWritten(s.From.Storage)):
		return
	case s.Covers:
		if volume != nil && (volume.Engine != "" || volume.From != "") {
			return
		}
	case toPath:
		needsOnlyContent := s.From.HostPath != "" && s.To.HostPath != "" && !g.returnsToPath(a, s)
		if needsOnlyContent || g.mayBeCopied(s) {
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
	}
	hold.add(HoldCause{Service: s.Service.Name, Verdict: g.switchVerdict(a, s)}, g.dataName(&s.From))
}

// returnsToPath reports whether a switch leads back to a host path that an earlier release wrote to, and that lacks the writes since.
func (g *DataGate) returnsToPath(a *Accepted, s *Switch) bool {
	wrote := func(release signing.Hash) bool { return a.Find(release).writes(s.To) }
	return !a.mayReturnToOldData() && slices.ContainsFunc(g.status(a.Name).Releases, wrote)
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
	running := g.running(s.From.Deployment)
	if running == nil || g.written[s.From.Volume] {
		return false
	}
	old := (&Accepted{Desired: running}).VolumeOf(s.From.Volume)
	return old != nil && old.Prune
}

// mayBeCopied reports whether a service may switch to a host path, if its node finds content there. The service must
// have been stopped, which copying its data needs anyway.
func (g *DataGate) mayBeCopied(s *Switch) bool {
	isCheckable := s.To.HostPath != "" && g.view.Cluster.MayHoldData(s.To.HostPath)
	return isCheckable && isStopped(g.running(s.From.Deployment), s.From.Service)
}

// isConverted reports whether a volume of d continues a host path, which may be "".
func isConverted(d *desired.Deployment, hostPath string) bool {
	return hostPath != "" && slices.ContainsFunc(d.Volumes, func(v desired.Volume) bool { return v.ReplacesPath(d.Name, hostPath) })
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
