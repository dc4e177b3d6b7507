package verified

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Rollbacks decides to which releases a tag can roll one deployment back.
type Rollbacks struct {
	View   *View // as the node accepted it
	Status cluster.DeploymentStatus
	Nodes  []cluster.Node
	// Volumes and HostPaths must include the records of the deployment's data.
	Volumes   []cluster.Volume
	HostPaths []cluster.HostPath
	// Options holds the tag's choices.
	Options signing.RollbackOptions
}

// ErrNoRelease is returned for a deployment that has no release to return to.
var ErrNoRelease = errors.New("no earlier revision with other images or settings has run")

// Releases returns the releases that a tag may name, newest first. The first is the default.
//
// After an automatic rollback, the first is the release that runs. A tag then keeps new images from
// retrying the failed settings.
func (r *Rollbacks) Releases() []signing.Hash {
	a, s := r.View.Deployments[r.Status.Name], r.Status
	if a == nil || a.Desired == nil {
		return nil
	}
	moving := slices.ContainsFunc(r.Volumes, func(c cluster.Volume) bool { return c.Deployment == a.Name && c.IsFollowing() })
	return commitsOf(slices.DeleteFunc(a.releases(s), func(release *Accepted) bool {
		isLast := release.Revision == s.Converged
		requested := isLast && a.HasRequestedRollback(s) && !r.downgradesMore()
		cancelsMove := isLast && moving
		return release == a || requested || !cancelsMove && RunsTheSame(release.Desired, a.Desired)
	}))
}

// downgradesMore reports whether the tag would downgrade a service that the rollback in force has kept.
func (r *Rollbacks) downgradesMore() bool {
	a := r.View.Deployments[r.Status.Name]
	return len(a.downgraded(r.running(), r.Status, r.Options).Kept) < len(r.Status.Kept)
}

// running returns the revision in force.
func (r *Rollbacks) running() *Accepted {
	a := r.View.Deployments[r.Status.Name]
	if a.RunsEarlierRevision(r.Status) {
		return a.RollbackTarget(r.Status)
	}
	return a
}

// To returns the status with which the deployment returns to a release, or an error that explains why it
// cannot. In the result, Converged is that release.
func (r *Rollbacks) To(release signing.Hash) (cluster.DeploymentStatus, error) {
	a, s := r.View.Deployments[r.Status.Name], r.Status
	if err := cmp.Or(r.checkNamed(), r.checkListed(release)); err != nil {
		return s, err
	}
	if r.CrossesRestore(release) && !a.mayRollBackAcrossRestore() {
		return s, ErrAcrossRestore
	}
	target := a.Previous.Find(release)
	if err := target.checkReturn(); err != nil {
		return s, err
	}
	s.Kept = r.keptOnRequest()
	s.Downgrade = cluster.Downgrade{}
	running := a
	if release != s.Converged {
		if target.BelowFloor != "" {
			return s, fmt.Errorf("revision %s may not run again: %s", release.Short(), target.BelowFloor)
		}
		running = r.running()
		all := a.releases(s)
		at := slices.Index(commitsOf(all), release)
		s.Converged, s.Releases, s.Kept = release, commitsOf(all[at+1:]), r.keptSince(target, all[:at])
	}
	// If a held revision replaced the withdrawn revision here, a revert of the held revision would end the rollback.
	if !a.isHeld(s) || !a.HasRequestedRollback(r.Status) {
		s.RolledBack, s.OnRequest, s.Hold = a.Revision, true, cluster.Hold{}
	}
	s.Failure, s.FailedService, s.FailedReplica, s.PullCredentials = "", "", "", ""
	s = a.downgraded(running, s, r.Options)
	back := a.RollbackTarget(s)
	switch {
	case back == nil:
		return s, errors.New("a service with data has run on a revision that may no longer start")
	case release == r.Status.Converged && a.RunsEarlierRevision(r.Status):
		return s, nil // the release already runs
	}
	return s, r.checkChange(running, back)
}

// checkListed returns an error unless a commit is among the results of Releases.
func (r *Rollbacks) checkListed(commit signing.Hash) error {
	a, releases := r.View.Deployments[r.Status.Name], r.Releases()
	switch {
	case slices.Contains(releases, commit):
		return nil
	case commit == r.Status.Converged && a.RunsEarlierRevision(r.Status):
		return fmt.Errorf("revision %s is already rolled back, and %s runs", a.Revision.Short(), commit.Short())
	case len(releases) == 0:
		return ErrNoRelease
	}
	var names []string
	for _, release := range releases {
		names = append(names, release.Short())
	}
	return fmt.Errorf("the tag must point to an earlier release (%s), and not to commit %s", strings.Join(names, ", "), commit.Short())
}

// keptOnRequest returns the recorded exemptions that also apply to a requested rollback. Such a rollback cancels an
// old revision's unfinished update of an image on a host path; see ChangesImageOnHostPath.
func (r *Rollbacks) keptOnRequest() (kept []cluster.KeptService) {
	a := r.View.Deployments[r.Status.Name]
	for _, k := range r.Status.WithoutDowngrade().Kept {
		base := a.Find(cmp.Or(k.Healthy, r.Status.Converged))
		if source := a.Find(k.Starting); source != nil && !ChangesData(base, source, k.Service, r.unnamedVolumes(k.Service)) {
			k.Starting = signing.Hash{}
		}
		if !k.Revision().IsZero() {
			kept = append(kept, k)
		}
	}
	return kept
}

// keptSince lists the services that must not return to the release target, sorted by name. The parameter
// later lists the releases after target, newest first. A service's data was last used by the newest
// release that has the service.
func (r *Rollbacks) keptSince(target *Accepted, later []*Accepted) []cluster.KeptService {
	kept, seen := r.keptOnRequest(), map[string]bool{}
	for _, release := range later {
		for i := range release.Desired.Services {
			name := release.Desired.Services[i].Name
			staysRemoved := release != later[0] && target.Desired.Service(name) == nil
			if !seen[name] && !staysRemoved && ChangesData(target, release, name, r.unnamedVolumes(name)) {
				kept = withHealthy(kept, name, release.Revision)
			}
			seen[name] = true
		}
	}
	return kept
}

// withHealthy records in a sorted list that a service was healthy at a revision, unless the list has a
// later revision.
func withHealthy(kept []cluster.KeptService, service string, revision signing.Hash) []cluster.KeptService {
	at, found := slices.BinarySearchFunc(kept, service, func(k cluster.KeptService, name string) int { return strings.Compare(k.Service, name) })
	if !found {
		kept = slices.Insert(kept, at, cluster.KeptService{Service: service})
	}
	if kept[at].Healthy.IsZero() {
		kept[at].Healthy = revision
	}
	return kept
}

func (r *Rollbacks) unnamedVolumes(service string) (unnamed []cluster.Volume) {
	for _, c := range r.Volumes {
		if c.Deployment == r.Status.Name && c.Service == service && c.Unnamed() && c.PinsService() {
			unnamed = append(unnamed, c)
		}
	}
	return unnamed
}

// checkChange returns an error if a rollback from the revision running to the revision back would fail,
// endanger data, bypass a restricted route or change nothing.
func (r *Rollbacks) checkChange(running, back *Accepted) error {
	switch {
	case r.View.KeyRequests.Secret > back.ClaimIndex && !isSubset(back.Desired.EncryptedFiles(), running.Desired.EncryptedFiles()):
		return fmt.Errorf("the secrets of revision %s were encrypted before the cluster secret was rotated", back.Revision.Short())
	case len(back.Kept) > 0 && RunsTheSame(running.Desired, back.Desired):
		return errors.New("every changed service has used its data with a new image, volume or name, which the old version may be unable to read")
	}
	if err := checkReturningVolumes(running.Desired, back.Desired, r.Volumes); err != nil {
		return err
	}
	if r.checksReturningPorts() {
		if err := checkReturningPorts(r.View.Deployments[r.Status.Name], running, back); err != nil {
			return err
		}
	}
	for i := range back.Desired.Services {
		spec := &back.Desired.Services[i]
		if err := cmp.Or(r.checkPlacement(back, spec, running.Desired.Service(spec.Name)), r.checkMovedService(running, back, spec)); err != nil {
			return err
		}
	}
	return nil
}

// checkPlacement returns an error if spec, a service of the revision back, could no longer be placed. The
// parameter now is the spec that runs, or nil.
func (r *Rollbacks) checkPlacement(back *Accepted, spec, now *desired.Service) error {
	if spec.Mode == desired.Global || spec.Replicas == 0 {
		return nil
	}
	nodes, why := r.dataNodes(back.Desired, spec), "a rollback does not move data"
	if len(nodes) == 0 {
		why = "the cluster has no other node"
		for i := range r.Nodes {
			nodes = append(nodes, r.Nodes[i].Name)
		}
	}
	fits := func(s *desired.Service) bool {
		return slices.ContainsFunc(nodes, func(node string) bool { return s.Placement.Allows(node, r.View.Cluster.Nodes[node].Labels) })
	}
	// A service that cannot be placed now either must not block the rollback of the others.
	if fits(spec) || now != nil && !fits(now) {
		return nil
	}
	return fmt.Errorf("revision %s does not allow service %s on %s, and %s", back.Revision.Short(), spec.Name, cluster.ListNames(nodes), why)
}

// checkMovedService returns an error if a volume of spec, a service of the revision back, has moved since that revision, and
// spec needs something on the new node that the running revision does not. The move has not checked that requirement.
func (r *Rollbacks) checkMovedService(running, back *Accepted, spec *desired.Service) error {
	now := running.Desired.Service(spec.Name)
	for _, u := range VolumesOf(back.Desired, spec) {
		live := cluster.LiveCopy(r.Volumes, u.DockerName)
		if now == nil || live == nil || live.Origin != cluster.OriginMove || !live.AsOf.After(back.RequestedAt) || u.Node == live.Node {
			continue
		}
		met := r.View.Requirements(MovingService{running, now})
		for _, needed := range r.View.Requirements(MovingService{back, spec}) {
			if !slices.Contains(met, needed) {
				return fmt.Errorf("service %s of revision %s needs %s, which may not exist on %s, and a rollback does not move data",
					spec.Name, back.Revision.Short(), needed.Subject(), live.Node)
			}
		}
	}
	return nil
}

// dataNodes returns the nodes that have the volumes or host paths to which a service of d writes, sorted.
func (r *Rollbacks) dataNodes(d *desired.Deployment, spec *desired.Service) (nodes []string) {
	for _, u := range WrittenVolumes(d, spec) {
		for i := range r.Volumes {
			if c := &r.Volumes[i]; c.DockerName == u.DockerName && c.PinsService() {
				nodes = append(nodes, c.Node)
			}
		}
	}
	writes := func(w cluster.PathWriter) bool { return w.Deployment == r.Status.Name && w.Service == spec.Name }
	for _, path := range d.HostPaths(spec, &r.View.Cluster) {
		for i := range r.HostPaths {
			if h := &r.HostPaths[i]; h.Path == path.Path && h.Content != cluster.PathNetwork && slices.ContainsFunc(h.Writers, writes) {
				nodes = append(nodes, h.Node)
			}
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// checkReturningVolumes returns an error if a rollback would bring back a volume whose data may be
// deleted, or may have been copied to a newer volume.
func checkReturningVolumes(now, back *desired.Deployment, volumes []cluster.Volume) error {
	missing := func(from, in *desired.Deployment) []desired.Volume {
		return slices.DeleteFunc(slices.Clone(from.Volumes), func(v desired.Volume) bool {
			return slices.ContainsFunc(in.Volumes, func(o desired.Volume) bool { return in.EngineVolume(o.Name) == from.EngineVolume(v.Name) })
		})
	}
	for _, v := range missing(back, now) {
		if added := missing(now, back); len(added) > 0 {
			return fmt.Errorf("a rollback would use volume %s again and hide the data in volume %s", v.Name, added[0].Name)
		}
		if v.Prune || cluster.LiveCopy(volumes, back.EngineVolume(v.Name)) == nil {
			return fmt.Errorf("a rollback would use volume %s again, whose data may have been deleted", v.Name)
		}
	}
	return nil
}

func isSubset(some, all []desired.EncryptedFile) bool {
	for _, file := range some {
		isSame := func(other desired.EncryptedFile) bool { return other.Path == file.Path && other.Data == file.Data }
		if !slices.ContainsFunc(all, isSame) {
			return false
		}
	}
	return true
}
