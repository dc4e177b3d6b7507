package verified

import (
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A deployment that was removed together with the addition of a volume or a similar service may have been renamed. It stays in the view, with
// Accepted.Removed set, so that it keeps running while the DataGate holds its successor.

// RunsOnData reports whether a deployment has services, and a volume or a host path with data. The lists may include the
// records of other deployments.
func RunsOnData(deployment string, services []cluster.Service, volumes []cluster.Volume, paths []cluster.HostPath) bool {
	isOwn := func(w cluster.PathWriter) bool { return w.Deployment == deployment }
	hasData := slices.ContainsFunc(volumes, func(v cluster.Volume) bool { return v.Deployment == deployment && v.HasData }) ||
		slices.ContainsFunc(paths, func(h cluster.HostPath) bool { return slices.ContainsFunc(h.Writers, isOwn) })
	return hasData && slices.ContainsFunc(services, func(s cluster.Service) bool { return s.Deployment == deployment })
}

// WithoutRemoved returns the view without the removed deployments for which keep returns false. The view may be nil.
func (v *View) WithoutRemoved(keep func(deployment string) bool) *View {
	if v == nil {
		return nil
	}
	out := v
	for _, l := range v.LeftVolumes {
		if a := out.Deployments[l.From]; a == nil || !a.Removed || keep(l.From) {
			continue
		}
		if out == v {
			out = new(*v)
			out.Deployments = maps.Clone(v.Deployments)
		}
		delete(out.Deployments, l.From)
	}
	return out
}

// IsPair reports whether the entry only pairs two deployments.
func (l LeftVolume) IsPair() bool { return l.Deployment != "" && l.DockerName == "" }

// WithoutReplaced returns the view without the removed deployments that have only a pair in LeftVolumes, and whose successors
// are not held. A successor then owns their volumes, backups and routes. The function newGate returns the gate for v.
func (v *View) WithoutReplaced(newGate func() *DataGate) *View {
	gate := sync.OnceValue(newGate)
	return v.WithoutRemoved(func(deployment string) bool {
		if slices.ContainsFunc(v.LeftVolumes, func(l LeftVolume) bool { return l.From == deployment && !l.IsPair() }) {
			return true
		}
		for name, a := range v.Deployments {
			if hold := gate().Check(name); hold != nil && !a.Removed && slices.Contains(hold.Sources, deployment) {
				return true
			}
		}
		return false
	})
}

// WithoutRetired returns the view without the removed deployments that the scheduler has stopped. The view may be nil.
func (v *View) WithoutRetired(s *cluster.Snapshot) *View {
	return v.WithoutRemoved(func(deployment string) bool { return len(s.ServicesOf(deployment)) > 0 })
}

// withRoutesOfRemoved returns a view in which no removed deployment shares a domain or a port with another deployment. The
// removed deployment keeps the routes that its possible successors declare, because they are held.
func (v *View) withRoutesOfRemoved() *View {
	out := v
	for _, l := range v.LeftVolumes {
		if a := v.Deployments[l.From]; a == nil || !a.Removed || a.Desired == nil {
			continue
		}
		if out == v {
			out = new(*v)
			out.Deployments = maps.Clone(v.Deployments)
		}
		for name, other := range v.Deployments {
			isSuccessor := slices.ContainsFunc(v.LeftVolumes, func(o LeftVolume) bool { return o.From == l.From && o.Deployment == name })
			switch {
			case other.Desired == nil || name == l.From:
			case isSuccessor:
				out.Deployments[name] = out.Deployments[name].withoutRoutes(v.Deployments[l.From].Desired.Routes)
			default:
				out.Deployments[l.From] = out.Deployments[l.From].withoutRoutes(other.Desired.Routes)
			}
		}
	}
	return out
}

// withoutRoutes returns the revision without the routes whose key is among the given routes.
func (a *Accepted) withoutRoutes(routes []desired.Route) *Accepted {
	isTaken := func(r desired.Route) bool {
		return slices.ContainsFunc(routes, func(o desired.Route) bool { return o.Key() == r.Key() })
	}
	if !slices.ContainsFunc(a.Desired.Routes, isTaken) {
		return a
	}
	adapted := new(*a)
	adapted.Desired = new(*a.Desired)
	adapted.Desired.Routes = slices.DeleteFunc(slices.Clone(a.Desired.Routes), isTaken)
	return adapted
}
