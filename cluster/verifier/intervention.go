package verifier

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// interventionVerifier verifies the maintenance and scale tags that the cluster state has in force. It does so for each
// new view, under the trust policy of that view. An intervention therefore lasts only while the policy accepts its
// signers.
type interventionVerifier struct {
	now    func() time.Time
	logger *slog.Logger

	// tags holds the unverified requests that were in force at the given version of the state.
	tags    []cluster.TagRequest
	version cluster.Version
}

// hasChanged reports whether the interventions in the state have changed since the last call of addTo.
func (iv *interventionVerifier) hasChanged(snapshot *cluster.Snapshot) bool {
	current := snapshot.Interventions()
	if current.Version() == iv.version {
		return false
	}
	isSame := func(a, b cluster.TagRequest) bool { return a.ID == b.ID && a.ModifyIndex == b.ModifyIndex }
	if !slices.EqualFunc(current.List(), iv.tags, isSame) {
		return true
	}
	iv.version = current.Version()
	return false
}

// addTo adds the valid interventions to a new view. It calls newCheck only if the state has an intervention.
func (iv *interventionVerifier) addTo(
	view *verified.View, snapshot *cluster.Snapshot, newCheck func() (*claimcheck.RequestCheck, error),
) {
	iv.version = snapshot.Interventions().Version()
	iv.tags = snapshot.Interventions().List()
	view.Intervened.Index = snapshot.Index()
	if len(iv.tags) == 0 {
		return
	}
	check, err := newCheck()
	if err != nil { // View.TrustUnreadable reports that
		return
	}
	valid := map[string]verified.Interventions{}
	for i := range iv.tags {
		q := &iv.tags[i]
		isKnown := func(o verified.Intervention) bool { return o.HasSubjectOf(q.Intervention()) }
		if slices.ContainsFunc(valid[q.Deployment], isKnown) || view.Deployments[q.Deployment] == nil {
			continue
		}
		if o, isValid := iv.verify(*check, q); isValid {
			valid[q.Deployment] = append(valid[q.Deployment], o)
		}
	}
	for name, list := range valid {
		for a := view.Deployments[name]; a != nil; a = a.Previous {
			a.Interventions = list
		}
	}
	view.Intervened.Deployments = slices.Sorted(maps.Keys(valid))
}

// verify reports whether enough signers have valid tags for the intervention that q requests.
func (iv *interventionVerifier) verify(
	check claimcheck.RequestCheck, q *cluster.TagRequest,
) (verified.Intervention, bool) {
	o := verified.Intervention{Intervention: q.Intervention(), Since: q.BeganAt}
	need := 1
	for i := range iv.tags {
		other := &iv.tags[i]
		if other.Deployment != q.Deployment || other.Intervention() != o.Intervention {
			continue
		}
		check.Time = other.CreatedAt // the intervention lasts longer than its tags are valid
		tag, needed, err := check.VerifyRecord(other)
		if err == nil && iv.now().Sub(other.CreatedAt) < cluster.RunRequestAge {
			err = checkTaggedCommit(&check, other.Deployment, tag.Commit) // later, that commit may no longer be known
		}
		if err != nil {
			iv.logger.Warn("a tag does not count", "tag", other.Tag, "reason", err)
			continue
		}
		need = max(need, needed)
		o.Tag = other.Tag
		o.Signers = append(o.Signers, other.Signer)
	}
	slices.Sort(o.Signers)
	o.Signers = slices.Compact(o.Signers)
	return o, len(o.Signers) >= need
}
