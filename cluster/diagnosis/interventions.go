package diagnosis

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// interventionStatuses describes the interventions of the revision that runs.
func interventionStatuses(view *verified.View, running *verified.Accepted) (all []status.Intervention) {
	for _, o := range running.Interventions {
		s := status.Intervention{
			Action: o.Action, Service: o.Service, Replicas: o.Replicas, Tag: o.Tag, Signers: o.Signers, Since: o.Since,
			Resume: verified.InterventionCommand(view.DisplayName(running.Name), o.End()),
		}
		if o.Action == signing.ActionScale {
			if err := verified.CheckScale(running.Desired, o.Service, o.Replicas); err != nil {
				s.Ignored = err.Error()
			} else {
				s.Declared = running.Desired.Service(o.Service).Replicas
			}
		}
		all = append(all, s)
	}
	return all
}

// setIntervention describes the progress of an accepted maintenance or scale tag.
func setIntervention(a *status.Action, in Input, q *cluster.TagRequest, all []cluster.TagRequest) {
	o := q.Intervention()
	a.State = status.TagPending
	switch {
	case !q.EndedAt.IsZero():
		a.State = status.TagDone
		a.Reason = "a later tag has replaced it"
	case q.BeganAt.IsZero() && !q.Waits(in.Now):
		a.State = status.TagFailed
		a.Reason = fmt.Sprintf("the tag did not get enough approvals within %s: push a new tag", cluster.RunRequestAge)
	case q.BeganAt.IsZero():
		a.Reason = describeApprovals("the request", q.InterventionSigners(all, in.Now), q)
		a.Approve = verified.InterventionCommand(in.View.DisplayName(q.Deployment), o)
	default:
		a.State, a.Reason = interventionState(in.View, q)
	}
}

// interventionState returns the state of the newest tag that has taken effect for its subject.
func interventionState(view *verified.View, q *cluster.TagRequest) (status.TagState, string) {
	wanted := q.Intervention()
	name := view.DisplayName(q.Deployment)
	a := view.Deployments[q.Deployment]
	if a == nil {
		return status.TagFailed, "the deployment was removed"
	}
	inForce := wanted.End()
	hasSameSubject := func(o verified.Intervention) bool { return o.HasSubjectOf(wanted) }
	if at := slices.IndexFunc(a.Interventions, hasSameSubject); at >= 0 {
		inForce = a.Interventions[at].Intervention
	}
	switch {
	case inForce != wanted && q.ModifyIndex > view.Intervened.Index:
		return status.TagPending, "the tag is being verified"
	case inForce != wanted:
		return status.TagFailed, "the trust policy no longer accepts the signers of this request: push a new tag"
	case wanted.Action == signing.ActionMaintenance && wanted.Ends:
		return status.TagDone, "the maintenance of " + name + " has ended"
	case wanted.Action == signing.ActionMaintenance:
		return status.TagDone, name + " is in maintenance"
	case wanted.Ends:
		return status.TagDone, fmt.Sprintf("%s/%s returns to its declared number of replicas", name, q.Service)
	}
	return status.TagDone, fmt.Sprintf("%s/%s is scaled to %d", name, q.Service, wanted.Replicas)
}

// emergencyWarning offers emergency_approvals if the policy does not say who may act in an emergency. It returns "" if
// the policy does, or if the view is nil.
func emergencyWarning(v *verified.View) string {
	if v == nil || len(v.EmergenciesNeedTeam) == 0 {
		return ""
	}
	var names []string
	for _, name := range v.EmergenciesNeedTeam {
		names = append(names, v.DisplayName(name))
	}
	return "the person on call needs a colleague for some emergency actions in " + cluster.ListNames(names) + "\n" +
		"To keep that rule and end this warning, set emergency_approvals in trust.yaml " +
		"to the number of signers that you want.\n" +
		"To let one person start maintenance, scale and roll back, run in a clone: jaco status trust --patch"
}
