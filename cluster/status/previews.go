package status

import "slices"

// WithoutPreviews returns a copy of the status without the parts that concern only previews, because a broken pull
// request must raise no alarm. The function isAlsoPreview may be nil. It names further previews, such as an environment
// whose first revision still waits for approval.
func (s *Status) WithoutPreviews(isAlsoPreview func(deployment string) bool) *Status {
	previews := map[string]bool{}
	for i := range s.Deployments {
		previews[s.Deployments[i].Name] = s.Deployments[i].Preview != nil
	}
	isPreview := func(name string) bool { return previews[name] || isAlsoPreview != nil && isAlsoPreview(name) }
	onlyPreviews := map[string]bool{} // by domain
	for _, r := range s.Routes {
		if soFar, found := onlyPreviews[r.Domain]; soFar || !found {
			onlyPreviews[r.Domain] = isPreview(r.Deployment)
		}
	}
	rest := *s
	rest.Deployments = without(s.Deployments, func(d Deployment) bool { return isPreview(d.Name) })
	rest.Sync.Pending = without(s.Sync.Pending, func(p Pending) bool { return isPreview(p.Deployment) })
	rest.Sync.Releases = without(s.Sync.Releases, func(r ProposedRelease) bool { return isPreview(r.Deployment) })
	rest.Jobs = without(s.Jobs, func(j Job) bool { return isPreview(j.Deployment) })
	rest.Backups = without(s.Backups, func(b Backup) bool { return isPreview(b.Deployment) })
	rest.Volumes = without(s.Volumes, func(v Volume) bool { return isPreview(v.Deployment) })
	rest.Certificates = without(s.Certificates, func(c Certificate) bool { return onlyPreviews[c.Domain] })
	return &rest
}

func without[T any](items []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), drop)
}
