package notify

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// fullInterval is how long after a partial evaluation the whole cluster is evaluated at the latest. That
// finds the facts that have changed only with time, or through another deployment.
const fullInterval = time.Minute

// scope is the set of deployments that an evaluation covers. A nil scope covers the whole cluster.
type scope map[string]bool

// units returns the units, such as deployments and cluster.yaml, about which a partial evaluation computes
// all facts. The unit "" stands for a commit as a whole.
func (s scope) units() []string {
	return slices.AppendSeq([]string{"", signing.ClusterUnit, signing.TrustUnit, signing.ReanchorUnit}, maps.Keys(s))
}

// scoper chooses the scope of each evaluation, so that a change to one deployment does not cost an
// evaluation of all. Its zero value chooses the whole cluster.
type scoper struct {
	snapshot *cluster.Snapshot // of the last evaluation
	view     *verified.View
	// logins lists the deployments that use an auth service in view, by the service's deployment.
	logins   map[string][]string
	fullAt   time.Time // when the next evaluation of the whole cluster is due; zero if none is needed
	draining bool      // the last evaluation of the whole cluster found an unfinished drain
}

// next returns the scope for a state and a view, which may be nil. The parameter due lists the
// deployments of the delayed facts that are due, with "" for a fact about no deployment.
func (s *scoper) next(snapshot *cluster.Snapshot, view *verified.View, due []string, now time.Time) scope {
	changed := s.changes(snapshot, view)
	if view != s.view {
		s.logins = loginUsers(view)
	}
	s.snapshot, s.view = snapshot, view
	if changed == nil || s.draining || slices.Contains(due, "") || !s.fullAt.IsZero() && !now.Before(s.fullAt) {
		s.fullAt = time.Time{}
		return nil
	}
	if soon := now.Add(fullInterval); s.fullAt.IsZero() || soon.Before(s.fullAt) {
		s.fullAt = soon
	}
	more := slices.Clone(due)
	for name := range changed {
		more = append(more, s.logins[name]...)
	}
	for _, name := range more {
		changed[name] = true
	}
	return changed
}

// loginUsers returns the value of scoper.logins. These deployments can fail while their own records stay
// the same.
func loginUsers(view *verified.View) map[string][]string {
	if view == nil {
		return nil
	}
	users := map[string][]string{}
	for name, a := range view.Deployments {
		for _, provider := range a.AuthDeployments() {
			users[provider] = append(users[provider], name)
		}
	}
	return users
}

// changes returns the deployments that have changed since the last evaluation, or nil if more has changed.
func (s *scoper) changes(snapshot *cluster.Snapshot, view *verified.View) scope {
	if s.view == nil || view == nil {
		return nil
	}
	changed := snapshot.ChangedDeployments(s.snapshot)
	if changed == nil || !snapshot.SameSharedRecords(s.snapshot) || view != s.view && !reflect.DeepEqual(&view.Cluster, &s.view.Cluster) {
		return nil
	}
	if view != s.view {
		for name, a := range view.Deployments {
			if s.view.Deployments[name] != a {
				changed[name] = true
			}
		}
		for name := range s.view.Deployments {
			if view.Deployments[name] == nil {
				changed[name] = true
			}
		}
	}
	if before, now := s.view.WaitingChanges(s.snapshot.Sync()), view.WaitingChanges(snapshot.Sync()); !reflect.DeepEqual(before, now) {
		for _, p := range slices.Concat(before, now) {
			changed[p.Unit] = true
		}
	}
	return changed
}

// status returns the status for a scope.
func (s *scoper) status(source Statuses, of scope, now time.Time) *status.Status {
	if of != nil {
		return source.StatusOf(slices.Collect(maps.Keys(of)))
	}
	all := source.Status()
	s.fullAt = all.NextExpiryWarning(now)
	s.draining = slices.ContainsFunc(all.Nodes, func(n status.Node) bool { return n.Drain != nil && !n.Drain.Done })
	return all
}
