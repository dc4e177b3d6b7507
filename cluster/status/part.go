package status

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// BuildPart computes the status of some deployments. The state and the view of the input may be a
// verified.Subset for those deployments, and whole is then the view from which it was made.
//
// The result has the deployments' routes, volumes, jobs and tags. It omits warnings, certificates,
// backups, host paths, tokens and keys, and the nodes' replica counts and drains.
func BuildPart(in Input, whole *verified.View, deployments []string) *Status {
	in.Drains, in.partial = nil, true
	s := Build(in)
	s.Sync.Pending, s.Sync.Outdated = reviewStatuses(whole, in.Snapshot.Sync())
	s.Sync.Releases = ProposedReleases(whole, in.Snapshot.Sync().Releases)
	s.Cluster.Warnings, s.Cluster.WarningDetails = nil, nil
	for i := range s.Nodes {
		s.Nodes[i].Replicas = 0
	}
	s.Deployments = only(deployments, s.Deployments, func(d *Deployment) string { return d.Name })
	dropTraefikNotes(whole, s.Deployments)
	s.Routes = only(deployments, s.Routes, func(r *Route) string { return r.Deployment })
	s.Volumes = only(deployments, s.Volumes, func(v *Volume) string { return v.Deployment })
	s.Jobs = only(deployments, s.Jobs, func(j *Job) string { return j.Deployment })
	s.Sync.Tags = only(deployments, s.Sync.Tags, func(t *Tag) string { return t.Deployment })
	return s
}

// only removes the items that belong to none of the deployments.
func only[T any](deployments []string, items []T, deploymentOf func(*T) string) []T {
	return slices.DeleteFunc(items, func(item T) bool { return !slices.Contains(deployments, deploymentOf(&item)) })
}
