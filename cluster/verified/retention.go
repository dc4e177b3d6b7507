package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// A node retains the newest revisions of a deployment, and the older revisions that are still in use
// (guarantee G12). The list that Accepted.Previous links can therefore have gaps.
const (
	// RecentRevisions is the number of newest revisions that a node always retains.
	RecentRevisions = 4
	// maxRevisionsInUse limits the other revisions, because the leader writes the records that name them.
	maxRevisionsInUse = 16
)

// Usage holds the records of one deployment that refer to its revisions.
type Usage struct {
	Status   cluster.DeploymentStatus
	Services []cluster.Service
	Replicas []cluster.Replica
}

// UsageOf returns the records that refer to the revisions of a deployment.
func UsageOf(s *cluster.Snapshot, deployment string) Usage {
	status, _ := s.DeploymentStatus(deployment)
	return Usage{Status: status, Services: s.ServicesOf(deployment), Replicas: s.ReplicasOf(deployment)}
}

// InUse returns the revisions, among a and its predecessors, that a node must retain when a newer
// revision arrives. The most important revision is first.
func (a *Accepted) InUse(u Usage) []signing.Hash {
	var used []*Accepted
	add := func(r *Accepted) {
		if r != nil && !slices.Contains(used, r) && len(used) < maxRevisionsInUse {
			used = append(used, r)
		}
	}
	add(a.Find(u.Status.Converged))
	add(a.withdrawn(u.Status))
	add(a.lastRolledOut(deployedSpecs(u.Services)))
	for _, k := range u.Status.WithoutDowngrade().Kept {
		add(a.Find(k.Healthy))
		add(a.Find(k.Starting))
	}
	for _, release := range u.Status.Releases {
		add(a.Find(release))
	}
	// A replica needs only its spec. An unchanged database must not retain the revision that created it.
	for i := range u.Replicas {
		r := &u.Replicas[i]
		service := cluster.DeclaredService(r.Service)
		for _, hash := range []string{r.SpecHash, r.ContainerSpec()} {
			if !r.Phase.Final() && !slices.ContainsFunc(used, func(o *Accepted) bool { return o.HasSpec(service, hash) }) {
				add(a.WithSpec(service, hash))
			}
		}
	}
	return commitsOf(used)
}

// lastRolledOut returns the newest revision whose services have all begun their rollout, or nil. That
// revision runs while later revisions wait for a backup.
func (a *Accepted) lastRolledOut(deployed map[cluster.ServiceKey]string) *Accepted {
	for a != nil && (a.Desired == nil || len(changedServices(a, deployed)) > 0) {
		a = a.Previous
	}
	return a
}

func commitsOf(revisions []*Accepted) (commits []signing.Hash) {
	for _, r := range revisions {
		commits = append(commits, r.Revision)
	}
	return commits
}
