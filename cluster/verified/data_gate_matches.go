package verified

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// This file gives the matcher in successor.go the removed services of the whole cluster.

// matches returns the services whose data the service s of revision a may need.
func (g *DataGate) matches(a *Accepted, s *desired.Service) []match {
	found := selectMatches(g.running(a.Name), a.Desired, s, g.allMatches)
	return slices.DeleteFunc(found, func(m match) bool {
		return a.MayLeaveData() && !m.isLocalUpdate()
	})
}

// isLocalUpdate reports whether the earlier service is in the running revision of the same deployment.
func (m match) isLocalUpdate() bool {
	return m.old.spec != nil && m.old.Deployment == m.next.Deployment
}

// findAllMatches compares the new services of all deployments with the removed services.
func (g *DataGate) findAllMatches() (all []match) {
	former := g.formerServices()
	var waiting []match
	for _, name := range slices.Sorted(maps.Keys(g.view.Deployments)) {
		a := g.view.Deployments[name]
		isOpen := a.Desired != nil && !a.Leaving && g.status(name).Converged != a.Revision
		if !isOpen || a.Desired.IsPreview() {
			continue
		}
		_, environment := signing.SplitUnitName(g.view.Environments, name)
		var removed []formerService
		for _, old := range former {
			if !MayShareData(g.view.Environments, name, old.Deployment) {
				continue
			}
			_, oldEnvironment := signing.SplitUnitName(g.view.Environments, old.Deployment)
			old.inOtherEnvironment = oldEnvironment != environment
			old.sameChange = g.isRemovedWith(a, &old)
			if old.sameChange && old.spec != nil && g.view.Deployments[old.Deployment].Leaving {
				old.inRenamedFolder = MayContinue(g.running(old.Deployment), g.running(name), a.Desired)
			}
			isAwaited := g.hasDataIn(&old, g.status(name).Hold.Awaits...)
			isAwaited = isAwaited || old.sameChange && g.hasDataIn(&old, g.status(old.Deployment).Hold.Awaits...)
			isRecent := old.sameChange || isAwaited || g.releasedShortlyBefore(a, old.removedAt)
			if old.Deployment == name || isRecent && !g.view.HasService(old.ServiceKey) {
				removed = append(removed, old)
			}
			for i := range a.Desired.Services {
				if s := &a.Desired.Services[i]; isAwaited || g.hadPathOf(a, s, &old) {
					waiting = append(waiting, match{old, new(profileOf(a.Desired, s)), similar})
				}
			}
		}
		all = append(all, slices.DeleteFunc(findMatches(g.running(name), a.Desired, removed), g.takesExistingForNew)...)
	}
	// A hold does not end because a later commit removes the last resemblance.
	waiting = slices.DeleteFunc(waiting, func(w match) bool {
		return slices.ContainsFunc(all, func(m match) bool { return m.old.ServiceKey == w.old.ServiceKey })
	})
	// A service that is still on the branch has only itself as a successor.
	return slices.DeleteFunc(append(all, waiting...), func(m match) bool {
		return m.old.ServiceKey != m.next.ServiceKey && g.view.HasService(m.old.ServiceKey)
	})
}

// hadPathOf reports whether the service s of revision a has dropped a host path of a removed service, which it had in a
// revision that has not converged. For example, the rename of both was held for another service's volume.
func (g *DataGate) hadPathOf(a *Accepted, s *desired.Service, old *formerService) bool {
	isOldPath := func(m DataMount) bool { return m.HostPath != "" && slices.Contains(old.locations(), m.HostPath) }
	hasPath := func(r *Accepted) bool {
		return r.Desired != nil && slices.ContainsFunc(DataMounts(r.Desired, r.Desired.Service(s.Name)), isOldPath)
	}
	return !a.MayStartWithoutData() && !hasPath(a) && g.hasOpenRevision(a, hasPath)
}

// takesExistingForNew reports whether a match gives another service's data to a service that has already converged. Every
// service looks new if the converged revision may not run again, for example because it is below a rollback floor.
func (g *DataGate) takesExistingForNew(m match) bool {
	name := m.next.Deployment
	if m.old.ServiceKey == m.next.ServiceKey || g.running(name) != nil {
		return false
	}
	return hasService(g.converged(g.view.Deployments[name]).Desired, m.next.Service)
}

// isRemovedWith reports whether a service is removed together with a revision of a that has not converged.
func (g *DataGate) isRemovedWith(a *Accepted, old *formerService) bool {
	if old.spec != nil {
		return old.Deployment == a.Name || g.changesWith(a, old.Deployment)
	}
	return !old.removedAt.Before(g.pushedAt(a)) || slices.ContainsFunc(old.mounts, func(m DataMount) bool {
		return m.Volume != "" && old.Deployment != a.Name && g.sameChange(a, g.byName[m.Volume])
	})
}

// formerServices lists the services with data that the branch no longer has, or that have returned and do not run yet.
func (g *DataGate) formerServices() (all []formerService) {
	index := map[cluster.ServiceKey]int{}
	for _, name := range slices.Sorted(maps.Keys(g.view.Deployments)) {
		d := g.running(name)
		for i := 0; d != nil && !d.IsPreview() && i < len(d.Services); i++ {
			s := &d.Services[i]
			if key := (cluster.ServiceKey{Deployment: name, Service: s.Name}); !g.view.HasService(key) {
				index[key] = len(all)
				all = append(all, formerService{profile: profileOf(d, s), spec: s, removedAt: g.now})
			}
		}
	}
	add := func(p profile, releasedAt time.Time) {
		if p.image == "" || g.view.HasService(p.ServiceKey) && hasService(g.running(p.Deployment), p.Service) {
			return
		}
		if _, isKnown := index[p.ServiceKey]; !isKnown {
			index[p.ServiceKey] = len(all)
			all = append(all, formerService{profile: profile{ServiceKey: p.ServiceKey, image: p.image}})
		}
		all[index[p.ServiceKey]].addRecord(p, cmp.Or(releasedAt, g.now))
	}
	for _, v := range g.all {
		isContinued := v.inUse && g.onBranch(v) && g.running(v.Deployment) != nil
		if v.Binding.State == cluster.BindingCurrent && !g.bindsHostPath(v) && !isContinued {
			add(v.lastWriter(), v.Binding.ReleasedAt)
		}
	}
	for _, h := range g.state.HostPaths {
		for _, w := range h.Writers {
			mount := DataMount{w.ServiceKey, w.Writer, Storage{HostPath: h.Path}}
			add(profile{ServiceKey: w.ServiceKey, image: w.Writer.Image, mounts: []DataMount{mount}}, w.ReleasedAt)
		}
	}
	return slices.DeleteFunc(all, func(old formerService) bool { return len(old.mounts) == 0 })
}

// addRecord adds the one mount of a recorded writer. If the service's spec is known, only the volumes of its image are missing.
func (old *formerService) addRecord(writer profile, releasedAt time.Time) {
	m := writer.mounts[0]
	if old.spec != nil && m.Location() != "" || slices.Contains(old.mounts, m) {
		return
	}
	old.mounts = append(old.mounts, m)
	old.volumes = append(old.volumes, writer.volumes...)
	if releasedAt.After(old.removedAt) {
		old.removedAt, old.image = releasedAt, writer.image
	}
}

// lastWriter returns the volume's service, as far as the volume's record describes it.
func (v *boundVolume) lastWriter() profile {
	m := DataMount{cluster.ServiceKey{Deployment: v.Deployment, Service: v.Service}, v.Binding.Writer, Storage{Volume: v.DockerName}}
	m.Target = cmp.Or(m.Target, v.mountPath())
	if v.Unnamed() {
		m.Storage = Storage{UnnamedOf: m.ServiceKey}
	}
	return profile{ServiceKey: m.ServiceKey, image: m.Image, mounts: []DataMount{m}, volumes: []string{v.Name}}
}

// MayNeed reports whether a service of d would match the last writer of a Docker volume, if that writer had just been removed.
// It is also true if the writer is unknown.
func (g *DataGate) MayNeed(d *desired.Deployment, service, engine string) bool {
	v := g.byName[engine]
	if v == nil || v.mountPath() == "" || !hasService(d, service) {
		return true
	}
	old := formerService{profile: v.lastWriter()}
	return old.evidenceFor(new(profileOf(d, d.Service(service)))) != unrelated
}

// writerMatch returns the strongest match whose earlier service has written to a Docker volume or a host path. Its evidence
// is unrelated if there is none.
func (g *DataGate) writerMatch(matches []match, data string) (best match) {
	for _, m := range matches {
		if m.evidence > best.evidence && (g.hasDataIn(&m.old, data) || g.hasSwitchedTo(&m.old, data)) {
			best = m
		}
	}
	return best
}

// hasSwitchedTo reports whether a Docker volume has replaced a mount of a running service, in a rollout that has not
// converged. For example, a restore has just completed.
func (g *DataGate) hasSwitchedTo(old *formerService, engine string) bool {
	v := g.byName[engine]
	if v == nil || old.spec == nil || v.Binding.State != cluster.BindingCurrent {
		return false
	}
	now := v.lastWriter().mounts[0]
	return slices.ContainsFunc(old.mounts, func(m DataMount) bool { return m.ServiceKey == now.ServiceKey && m.Target == now.Target })
}

// hasDataIn reports whether a service has data in one of the given Docker volumes and host paths.
func (g *DataGate) hasDataIn(old *formerService, names ...string) bool {
	return len(names) > 0 && intersect(g.dataOf(old), names)
}

// dataOf returns the dataName of each mount of a service.
func (g *DataGate) dataOf(old *formerService) (names []string) {
	for i := range old.mounts {
		names = append(names, g.dataName(&old.mounts[i]))
	}
	return names
}

// changesWith reports whether another deployment is changed or removed together with revision a, and still runs.
func (g *DataGate) changesWith(a *Accepted, deployment string) bool {
	other, status := g.view.Deployments[deployment], g.status(deployment)
	if other == nil || deployment == a.Name {
		return false
	}
	isTogether := g.hasOpenRevision(other, func(its *Accepted) bool {
		return g.hasOpenRevision(a, func(own *Accepted) bool { return own.Claim == its.Claim || own.Revision == its.Revision })
	})
	isPaired := slices.ContainsFunc(g.view.LeftVolumes, func(l LeftVolume) bool { return l.Deployment == a.Name && l.From == deployment })
	return isTogether || isPaired || intersect(status.Hold.Awaits, g.status(a.Name).Hold.Awaits)
}

// keepPredecessors lets the services that the held revision a would replace keep running. A service that waits as
// the second writer of its predecessor's data does not replace it: the first writer does.
func (g *DataGate) keepPredecessors(hold *DataHold, a *Accepted) {
	hold.Predecessors = map[cluster.ServiceKey][]string{}
	isSecondWriter := slices.ContainsFunc(hold.Causes, func(c HoldCause) bool { return c.Verdict.Code == WouldShareData })
	for i := range a.Desired.Services {
		for _, m := range g.matches(a, &a.Desired.Services[i]) {
			if isSecondWriter && m.evidence == sameStorage && g.hasDataIn(&m.old, hold.Awaits...) {
				continue
			}
			if m.old.Deployment != a.Name && (m.old.spec != nil || g.changesWith(a, m.old.Deployment)) {
				hold.Predecessors[m.old.ServiceKey] = g.dataOf(&m.old)
				hold.Sources = append(hold.Sources, m.old.Deployment)
			}
		}
	}
}
