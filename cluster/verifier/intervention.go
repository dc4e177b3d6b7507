package verifier

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// addInterventions adds the interventions of the cluster state to a new view, if their tags are valid under the
// record's trust policy. An intervention therefore ends when that policy no longer accepts its signers, for example
// after a key was revoked.
func (v *Verifier) addInterventions(view *verified.View, record *Record, snapshot *cluster.Snapshot) {
	v.interventionsOf = snapshot.TagRequestsVersion()
	v.interventionTags = snapshot.InterventionsInForce()
	view.InterventionsIndex = snapshot.Index()
	if len(v.interventionTags) == 0 {
		return
	}
	check, err := v.requestCheck(record, cluster.ClockTolerance)
	if err != nil { // View.TrustUnreadable reports that
		return
	}
	interventions := map[string][]verified.Intervention{}
	for i := range v.interventionTags {
		q := &v.interventionTags[i]
		isKnown := func(o verified.Intervention) bool { return o.HasSubjectOf(q.Intervention()) }
		if slices.ContainsFunc(interventions[q.Deployment], isKnown) || view.Deployments[q.Deployment] == nil {
			continue
		}
		if o, isValid := v.verifyIntervention(*check, q); isValid {
			interventions[q.Deployment] = append(interventions[q.Deployment], o)
		}
	}
	for name, list := range interventions {
		for a := view.Deployments[name]; a != nil; a = a.Previous {
			a.Interventions = list
		}
	}
	view.Intervened = slices.Sorted(maps.Keys(interventions))
}

// verifyIntervention reports whether enough signers have valid tags for the intervention that q requests.
func (v *Verifier) verifyIntervention(
	check claimcheck.RequestCheck, q *cluster.TagRequest,
) (verified.Intervention, bool) {
	o := verified.Intervention{Intervention: q.Intervention(), Since: q.BeganAt}
	need := 1
	for i := range v.interventionTags {
		other := &v.interventionTags[i]
		if other.Deployment != q.Deployment || other.Intervention() != o.Intervention {
			continue
		}
		check.Time = other.CreatedAt // the intervention lasts longer than its tags are valid
		tag, needed, err := check.VerifyRecord(other)
		if err == nil && v.config.Now().Sub(other.CreatedAt) < cluster.RunRequestAge {
			err = checkTaggedCommit(&check, other.Deployment, tag.Commit) // later, that commit may no longer be known
		}
		if err != nil {
			v.config.Logger.Warn("a tag does not count", "tag", other.Tag, "reason", err)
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

// followInterventions publishes a new view if the interventions in the state differ from those that addInterventions
// has last read. It writes nothing, so it also works while the node cannot accept claims.
func (v *Verifier) followInterventions() error {
	snapshot := v.config.State.Read()
	version := snapshot.TagRequestsVersion()
	if v.View() == nil || version == v.interventionsOf {
		return nil
	}
	isSame := func(a, b cluster.TagRequest) bool { return a.ID == b.ID && a.ModifyIndex == b.ModifyIndex }
	if slices.EqualFunc(snapshot.InterventionsInForce(), v.interventionTags, isSame) {
		v.interventionsOf = version
		return nil
	}
	return v.publish(v.Record(), nil)
}
