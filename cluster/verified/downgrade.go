package verified

import (
	"errors"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A rollback leaves a service on its new image once that image has used the service's data. A downgrade is a requested
// rollback that returns such a service anyway, if it has an HTTP route and the tag names it. The other services of the
// same image return with it, if they have no data or the tag names them too. The data stays as it is, so the scheduler
// undoes the downgrade if the old image does not start.

var errUnnamedDowngrade = errors.New("the tag names no service to downgrade; " +
	"with the newest jaco, run: jaco audit review DEPLOYMENT/SERVICE --rollback --downgrade --sign")

// checkNamed returns an error if the tag is a downgrade that must name its services, and does not.
func (r *Rollbacks) checkNamed() error {
	a := r.View.Deployments[r.Status.Name]
	isUnnamed := r.Options.Downgrade && len(r.Options.Services) == 0
	if isUnnamed && a != nil && !a.mayDowngradeUnnamed() {
		return errUnnamedDowngrade
	}
	return nil
}

// Downgrades returns the options of each downgrade that status offers. Each names a web service, followed by the
// services that write to its data with the same image.
func (r *Rollbacks) Downgrades() (all []signing.RollbackOptions) {
	if r.View.Deployments[r.Status.Name].mayDowngradeUnnamed() {
		all = append(all, signing.RollbackOptions{Downgrade: true})
	}
	d := r.running().Desired
	if d == nil || !r.View.hasNamedDowngrades() {
		return all
	}
	for i := range d.Services {
		web := &d.Services[i]
		if !hasHTTPRoute(d, web.Name) {
			continue
		}
		names := []string{web.Name}
		for k := range d.Services {
			if other := &d.Services[k]; other != web && sharesImageAndData(d, web, other) {
				names = append(names, other.Name)
			}
		}
		all = append(all, signing.RollbackOptions{Downgrade: true, Services: names})
	}
	return all
}

func sharesImageAndData(d *desired.Deployment, a, b *desired.Service) bool {
	return a.Container.Image == b.Container.Image && slices.ContainsFunc(DataMounts(d, a), func(m DataMount) bool {
		return slices.ContainsFunc(DataMounts(d, b), m.overlaps)
	})
}

// HasRoutedData reports whether a deployment has a service that only a downgrade can return to an old image.
func HasRoutedData(d *desired.Deployment) bool {
	return slices.ContainsFunc(d.Services, func(s desired.Service) bool {
		return hasHTTPRoute(d, s.Name) && len(DataMounts(d, &s)) > 0
	})
}

func hasHTTPRoute(d *desired.Deployment, service string) bool {
	return slices.ContainsFunc(d.Routes, func(r desired.Route) bool { return r.Service == service && r.Listen == 0 })
}

// downgraded returns the status of a rollback of the newest revision a, with the tag's downgrade. The revision
// "running" is in force now. The result is s if no service can be downgraded.
func (a *Accepted) downgraded(
	running *Accepted, s cluster.DeploymentStatus, tag signing.RollbackOptions,
) cluster.DeploymentStatus {
	if !tag.Downgrade {
		return s
	}
	target := a.LastConverged(s)
	next := s
	for _, k := range s.Kept {
		isWebService := hasHTTPRoute(target.Desired, k.Service) && hasHTTPRoute(running.Desired, k.Service)
		if isWebService && tag.Downgrades(k.Service) {
			next = a.withDowngradeOf(k, next, tag)
		}
	}
	// A service can also stay because it conflicts with another service that stays.
	back := a.RollbackTarget(next)
	stays := func(k cluster.KeptService) bool { return back.RevisionOf(k.Service) != target.Revision }
	if back == nil || slices.ContainsFunc(next.Downgrade.Services, stays) {
		return s
	}
	if len(next.Kept) == 0 {
		next.Kept = nil // as the log stores it
	}
	return next
}

// withDowngradeOf returns s with a downgrade of the kept service "routed", and of the other services of its image.
func (a *Accepted) withDowngradeOf(
	routed cluster.KeptService, s cluster.DeploymentStatus, tag signing.RollbackOptions,
) cluster.DeploymentStatus {
	target := a.LastConverged(s)
	change, ok := imagePairOf(target, a.Find(routed.Revision()), routed.Service)
	for i := 0; ok && i < len(target.Desired.Services); i++ {
		spec := &target.Desired.Services[i]
		entry := cluster.KeptService{Service: spec.Name, Healthy: routed.Healthy, Starting: routed.Starting}
		isOwn := func(k cluster.KeptService) bool { return k.Service == spec.Name }
		if at := slices.IndexFunc(s.Kept, isOwn); at >= 0 {
			if !tag.Downgrades(spec.Name) {
				continue
			}
			entry = s.Kept[at]
		}
		own, hasSameStorage := imagePairOf(target, a.Find(entry.Revision()), spec.Name)
		hasSameImage := hasSameStorage && own == change
		if hasSameImage && !spec.Job && !s.Downgrade.Includes(spec.Name) {
			s.Kept = slices.DeleteFunc(slices.Clone(s.Kept), isOwn)
			s.Downgrade.Services = append(slices.Clip(s.Downgrade.Services), entry)
		}
	}
	return s
}

// imagePair holds the images of a service in two revisions.
type imagePair struct{ old, new string }

// imagePairOf returns the images of a service in two revisions. It reports false unless both revisions have the
// service, and give it the same storage at the same paths. The newer revision may be nil.
func imagePairOf(older, newer *Accepted, service string) (_ imagePair, ok bool) {
	if newer == nil {
		return imagePair{}, false
	}
	was := older.Desired.Service(service)
	is := newer.Desired.Service(service)
	if was == nil || is == nil {
		return imagePair{}, false
	}
	samePlace := func(a, b DataMount) bool { return a.Target == b.Target && a.Storage == b.Storage }
	ok = slices.EqualFunc(DataMounts(older.Desired, was), DataMounts(newer.Desired, is), samePlace)
	return imagePair{old: was.Container.Image, new: is.Container.Image}, ok
}
