package verified

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// routeGate is the part of the DataGate that follows a route to another service. A copied folder starts on storage of
// its own without a hold, because the original keeps running. The data is missed only when the domain moves.
type routeGate struct {
	*DataGate
	owners func() map[string][]cluster.ServiceKey // caches findOwners
}

func newRouteGate(gate *DataGate) *routeGate {
	g := &routeGate{DataGate: gate}
	g.owners = sync.OnceValue(g.findOwners)
	return g
}

// SharesRoute reports whether two revisions have a route with the same domain and path, or the same TCP port.
func SharesRoute(a, b *desired.Deployment) bool {
	return slices.ContainsFunc(a.Routes, func(r desired.Route) bool {
		return slices.ContainsFunc(b.Routes, func(o desired.Route) bool { return o.Key() == r.Key() })
	})
}

// findOwners returns the services that had each route in a recent release, by desired.Route.Key.
func (g *routeGate) findOwners() map[string][]cluster.ServiceKey {
	owners := map[string][]cluster.ServiceKey{}
	for _, name := range slices.Sorted(maps.Keys(g.view.Deployments)) {
		for _, release := range g.view.Deployments[name].releases(g.status(name)) {
			if release.Desired == nil || release.Desired.IsPreview() {
				continue
			}
			for _, r := range release.Desired.Routes {
				key := cluster.ServiceKey{Deployment: name, Service: r.Service}
				if !slices.Contains(owners[r.Key()], key) {
					owners[r.Key()] = append(owners[r.Key()], key)
				}
			}
		}
	}
	return owners
}

// check adds a cause for each service of revision a that would serve the route of a similar service
// without its data. A service may return to a route that it had in a recent release.
func (g *routeGate) check(hold *DataHold, a *Accepted) {
	for _, r := range a.Desired.Routes {
		routed := a.Desired.Service(r.Service)
		owners := g.owners()[r.Key()]
		if routed == nil || slices.Contains(owners, cluster.ServiceKey{Deployment: a.Name, Service: r.Service}) {
			continue
		}
		var matches []match
		for _, owner := range owners {
			matches = append(matches, g.ownerMatches(a, routed, owner)...)
		}
		if len(owners) == 0 {
			matches = g.removedOriginals(a, routed)
		}
		for _, m := range matches {
			g.checkTakeover(hold, a, m, r.Key())
		}
	}
}

// ownerMatches compares a routed service of revision a with the route's earlier owner. If they have the same name or
// image, it also pairs the other services of their deployments, such as the databases.
func (g *routeGate) ownerMatches(a *Accepted, routed *desired.Service, owner cluster.ServiceKey) (found []match) {
	was := g.running(owner.Deployment)
	hasImage := func(x, y *desired.Service) bool {
		return desired.ImageRepository(x.Container.Image) == desired.ImageRepository(y.Container.Image)
	}
	if !hasService(was, owner.Service) || owner.Service != routed.Name && !hasImage(was.Service(owner.Service), routed) {
		return nil
	}
	for i := range was.Services {
		old := g.withImageVolumes(formerServiceOf(was, &was.Services[i]))
		for k := range a.Desired.Services {
			s := &a.Desired.Services[k]
			isRenamed := hasImage(old.spec, s) && !hasService(was, s.Name) && !hasService(a.Desired, old.Service)
			isSibling := was.Name != a.Name && (old.Service == s.Name || isRenamed)
			if isSibling || old.ServiceKey == owner && s == routed {
				next := new(profileOf(a.Desired, s))
				found = append(found, match{old, next, old.evidenceFor(next)})
			}
		}
	}
	return found
}

// withImageVolumes adds the volumes that only the image of a service declares.
func (g *routeGate) withImageVolumes(old formerService) formerService {
	for _, v := range g.all {
		isOwn := v.Unnamed() && v.Deployment == old.Deployment && v.Service == old.Service
		if isOwn && mountAt(old.spec, v.Target) == nil {
			old.mounts = append(old.mounts, v.lastWriter().mounts...)
		}
	}
	return old
}

// removedOriginals returns the matches for a service of revision a that gets its first route shortly after another
// deployment was removed. The routes of that deployment are no longer known, so the names and the images must be equal.
func (g *routeGate) removedOriginals(a *Accepted, routed *desired.Service) (found []match) {
	running := g.running(a.Name)
	isOwn := func(r desired.Route) bool { return r.Service == routed.Name }
	if running == nil || slices.ContainsFunc(running.Routes, isOwn) {
		return nil
	}
	for _, old := range g.formerServices() {
		isRecent := old.removedAt.Before(g.pushedAt(a)) && g.releasedShortlyBefore(a, old.removedAt)
		if !isRecent || g.view.Deployments[old.Deployment] != nil || !hasService(a.Desired, old.Service) {
			continue
		}
		if next := new(profileOf(a.Desired, a.Desired.Service(old.Service))); next.image == old.image {
			found = append(found, match{old, next, similar})
		}
	}
	return found
}

// checkTakeover adds a cause for each path at which the new service of a match lacks the data of the earlier service.
// The parameter route is the route's key.
func (g *routeGate) checkTakeover(hold *DataHold, a *Accepted, m match, route string) {
	source := m.old.Deployment
	_, environment := g.view.Locate(a.Name)
	_, sourceEnvironment := g.view.Locate(source)
	isChecked := slices.ContainsFunc(g.matches(a, a.Desired.Service(m.next.Service)), func(o match) bool {
		return o.old.ServiceKey == m.old.ServiceKey // the other rules compare these services
	})
	if isChecked || environment != sourceEnvironment {
		return
	}
	for _, s := range m.switches(a.Desired) {
		data := g.dataName(&s.From)
		keepsData := s.Covers || s.MovedTo != "" || s.OnlyReadOnly()
		if data == "" || keepsData || g.confirmsTakeover(a, &s) {
			continue
		}
		hold.add(HoldCause{Service: s.Service.Name, Verdict: g.takeoverVerdict(a, &s, route)}, data)
		if m.old.spec != nil && source != a.Name && g.changesWith(a, source) {
			hold.Sources = append(hold.Sources, source)
		}
	}
}

// confirmsTakeover reports whether the files of revision a select the data that replaces the data of a switch. A line
// that the earlier service has too was only copied.
func (g *routeGate) confirmsTakeover(a *Accepted, s *Switch) bool {
	old := s.match.old.spec
	target := s.From.Target
	hasOldEntry := old != nil && slices.Contains(old.LeaveData, target)
	isCopiedEntry := hasOldEntry && hadLeaveData(g.running(a.Name), s.Service, target)
	if slices.Contains(s.Service.LeaveData, target) && !isCopiedEntry || g.isDisposable(s) {
		return true
	}
	if s.To.Volume == "" {
		return false
	}
	v := a.Desired.Volume(s.Mount.Volume)
	hasOwnFrom := v.From != "" && v.From != g.Of(s.From.Volume).From
	return v.External || v.Restores() || hasOwnFrom
}

// takeoverVerdict describes why a service of revision a may not serve a route after a switch.
func (g *routeGate) takeoverVerdict(a *Accepted, s *Switch, route string) Verdict {
	const purpose = "serve it without that data"
	name := s.Service.Name
	source := g.view.DisplayName(s.From.Deployment) + "/" + s.From.Service
	use := Remedy{
		Purpose: fmt.Sprintf("to use that data, mount %s at %s", s.From.Storage, s.From.Target),
		Note:    "do that only if this service continues " + source,
	}
	confirm := g.leaveData(a, s.Service, s.From.Target, purpose)
	old := g.byName[g.dataName(&s.From)]
	if old != nil {
		use.Purpose = fmt.Sprintf("to use that data, mount a volume with `%s` at %s",
			a.Desired.TakeOverLine(old.DockerName), s.From.Target)
	}
	if s.To.Volume != "" {
		v := a.Desired.Volume(s.Mount.Volume)
		if old != nil {
			use = g.continueWith(a, v, candidate{boundVolume: old})
		}
		if v.From == "" && !v.HasOwnName() && g.Of(s.From.Volume).From != desired.FromNothing {
			confirm = g.startEmpty(a, v)
			confirm.Purpose = purpose
		}
	}
	return Verdict{
		Code:   WouldStartEmpty,
		Source: g.sourceName(a, s.From.Deployment),
		Problem: fmt.Sprintf("%s would be served without the data that %s has in %s, because service %s uses %s at %s",
			route, source, g.describeData(&s.From), name, s.To, s.From.Target),
		Remedies: []Remedy{use, confirm},
	}
}
