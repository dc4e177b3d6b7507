package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// A maintenance or scale tag needs no plan. Apply sets BeganAt as soon as enough signers have requested the same
// signing.Intervention, and sets EndedAt in the requests that it replaces. Each node then verifies the tags that are in
// force.

// The audit types of interventions.
const (
	KindRequestMaintenance CommandKind = "maintenance-requested"
	KindRequestScale       CommandKind = "scale-requested"
	KindRequestResume      CommandKind = "resume-requested"
)

// Intervention returns the content of a maintenance or scale tag, or the zero value.
func (q *TagRequest) Intervention() signing.Intervention { return signing.InterventionOf(q.Tag) }

// IsInterventionInForce reports whether q has begun maintenance or has set a replica count, and no tag has replaced it.
func (q *TagRequest) IsInterventionInForce() bool {
	return !q.BeganAt.IsZero() && q.EndedAt.IsZero() && q.Action().IsIntervention() && !q.Intervention().Ends
}

// WaitsWith reports whether q and the other request ask for the same intervention, and q can still take effect.
func (q *TagRequest) WaitsWith(other *TagRequest, now time.Time) bool {
	isSame := q.Deployment == other.Deployment && q.Intervention() == other.Intervention()
	return isSame && q.EndedAt.IsZero() && q.Waits(now)
}

// InterventionSigners returns the signers who wait for the same intervention as q, sorted and without duplicates.
func (q *TagRequest) InterventionSigners(all []TagRequest, now time.Time) (signers []string) {
	for i := range all {
		if all[i].WaitsWith(q, now) {
			signers = append(signers, all[i].Signer)
		}
	}
	slices.Sort(signers)
	return slices.Compact(signers)
}

// requestedAt returns the time by which interventions are ordered. The signer's clock may be ahead.
func (q *TagRequest) requestedAt() time.Time {
	return slices.MinFunc([]time.Time{q.SignedAt, q.CreatedAt.Truncate(time.Second)}, time.Time.Compare)
}

// settleIntervention puts the new request q in force if it has enough signers.
func (t *applier) settleIntervention(q *TagRequest) error {
	rivals := slices.DeleteFunc(tagRequests().list(t.tables, allRecords()), func(o TagRequest) bool {
		return o.Deployment != q.Deployment || o.Refused != "" || !o.Intervention().HasSubjectOf(q.Intervention())
	})
	// A git host could otherwise withhold a tag, and undo a later decision with it.
	isLater := func(o TagRequest) bool { return !o.BeganAt.IsZero() && o.requestedAt().After(q.requestedAt()) }
	if at := slices.IndexFunc(rivals, isLater); at >= 0 {
		q.Refused = fmt.Sprintf("the tag %s was signed later: check your clock, and push a new tag", rivals[at].Tag)
		q.Content = nil
		return tagRequests().put(t.tables, *q)
	}
	if len(q.InterventionSigners(rivals, t.now)) < max(q.Need, 1) {
		return nil
	}
	for _, o := range rivals {
		switch {
		case o.WaitsWith(q, t.now):
			o.BeganAt = t.now
		case o.EndedAt.IsZero():
			o.EndedAt = t.now
		default:
			continue
		}
		o.ModifyIndex = t.index
		if err := tagRequests().put(t.tables, o); err != nil {
			return err
		}
	}
	return nil
}

// endInterventions ends the interventions of a removed deployment, so that a new deployment of that name does not
// inherit them.
func (t *applier) endInterventions(deployment string) error {
	for _, q := range tagRequests().list(t.tables, allRecords()) {
		if q.Deployment != deployment || !q.IsInterventionInForce() {
			continue
		}
		q.EndedAt = t.now
		q.ModifyIndex = t.index
		if err := tagRequests().put(t.tables, q); err != nil {
			return err
		}
	}
	return nil
}

// Interventions reads the requests of a snapshot for which TagRequest.IsInterventionInForce holds.
type Interventions struct{ tables *tables }

// Interventions returns the maintenance and scale requests that are in force.
func (s *Snapshot) Interventions() Interventions { return Interventions{s.tables} }

// Version changes with every tag request, and therefore with the interventions.
func (in Interventions) Version() Version { return tagRequests().version(in.tables, allRecords()) }

// List returns the requests, oldest first.
func (in Interventions) List() (inForce []TagRequest) {
	tagRequests().walk(in.tables, func(q *TagRequest) bool {
		if q.IsInterventionInForce() {
			inForce = append(inForce, *q)
		}
		return true
	}, allRecords())
	slices.SortFunc(inForce, func(a, b TagRequest) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	return inForce
}

// HasNewerThan reports whether any of the requests took effect after a raft index.
func (in Interventions) HasNewerThan(index uint64) (found bool) {
	tagRequests().walk(in.tables, func(q *TagRequest) bool {
		found = q.ModifyIndex > index && q.IsInterventionInForce()
		return !found
	}, allRecords())
	return found
}

// describeIntervention returns the audit type of an accepted request, and what it asks for.
func (q *TagRequest) describeIntervention() (CommandKind, string) {
	switch o := q.Intervention(); {
	case o.Ends && o.Service == "":
		return KindRequestResume, "requested the end of the maintenance of " + q.Deployment
	case o.Ends:
		return KindRequestResume, "requested the declared number of replicas of " + q.Deployment + "/" + o.Service
	case o.Service == "":
		return KindRequestMaintenance, "requested maintenance of " + q.Deployment
	default:
		return KindRequestScale, fmt.Sprintf("requested that %s/%s is scaled to %d", q.Deployment, o.Service,
			o.Replicas)
	}
}
