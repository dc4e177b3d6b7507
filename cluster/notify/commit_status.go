package notify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// commitStatus is a commit status to write to the forge.
type commitStatus struct {
	unit        string // the deployment or other approval unit; "" if the status applies to the whole commit
	revision    string // full commit hash
	state       commitState
	description string
}

// commitState is the state of a commit status. The method forgeSender.stateName translates it to
// the name that each forge uses.
type commitState string

const (
	statePending  commitState = "pending"
	stateSuccess  commitState = "success"
	stateFailure  commitState = "failure"
	stateReplaced commitState = "replaced" // superseded by a later revision before it ran
)

// These constants are parts of the subject and value under which a commit status is stored in the
// audit log (see fact.subject). The subject is "status/<unit>/<revision>". The value is a
// commitState, optionally followed by a space and a detail.
const (
	statusPrefix = "status/"
	// approvalDetail precedes the ID of the change that awaits approval.
	approvalDetail = "approval "
	// approvedAtSuffix precedes the hash of the commit at which a change was approved. It is
	// appended to the value when the change's status is shown on an earlier commit; see
	// keepOnPendingCommit.
	approvedAtSuffix = " for "
)

// forgeFacts returns the commit statuses that the forge should show, sorted by subject. There is
// one fact for each unit (such as a deployment) and revision.
func forgeFacts(in input) []fact {
	var facts []fact
	add := func(unit, revision string, s commitState, detail, description string) *fact {
		if revision == "" {
			return nil
		}
		facts = append(facts, fact{
			subject: statusPrefix + unit + "/" + revision, value: strings.TrimSpace(string(s) + " " + detail), healthy: s == stateSuccess,
			status: commitStatus{unit: unit, revision: revision, state: s, description: description},
		})
		return &facts[len(facts)-1]
	}
	switch r := headRefusal(in.status); {
	case r == nil:
	case in.status.Sync.Accepted == r.Head:
		add("", badCommit(r), stateSuccess, "", "accepted")
	default:
		add("", badCommit(r), stateFailure, r.Code, fmt.Sprintf("refused (%s): %s", r.Code, r.Reason))
	}
	waiting := map[string]string{}
	for _, p := range in.status.Sync.Pending {
		if p.Invalid {
			add(p.Deployment, p.Revision, stateFailure, "invalid", p.Reason)
			continue
		}
		waiting[p.Deployment] = p.Revision
		if f := add(p.Deployment, p.Revision, statePending, approvalDetail+in.pendingID(p), "needs approval: "+describeApprovals(p)); f != nil {
			f.awaitsApproval = true
		}
	}
	for _, p := range in.undecided { // an earlier status must not count as superseded
		if f := add(p.Deployment, p.Revision, statePending, approvalDetail+in.pendingID(p), ""); f != nil {
			f.awaitsApproval, f.keepLast = true, true
		}
	}
	if invalid := in.status.Sync.Invalid; invalid != nil {
		add(signing.ClusterUnit, invalid.Revision, stateFailure, "invalid", invalid.Reason)
	}
	before := len(facts)
	for _, d := range in.status.Deployments {
		invalid := invalidOf(in.view, d.Name)
		if invalid != nil {
			add(d.Name, invalid.Revision.String(), stateFailure, "invalid", invalid.Reason)
		}
		if d.Target == waiting[d.Name] || invalid != nil && d.Target == invalid.Revision.String() {
			continue
		}
		switch o := &d.Outcome; {
		case isServing(&d):
			add(d.Name, d.Target, stateSuccess, "", "deployed and healthy")
		case o.State == status.OutcomeWithdrawn:
			add(d.Name, d.Target, stateFailure, "rolled back", o.Reason)
		case d.IsFailing() && !in.status.Sync.Verifying:
			detail := "degraded"
			reason := o.Reason
			if outage := d.Outage(); outage != nil && !o.IsStuck() {
				detail += " outage"
				reason = outage.Reason
			}
			if f := add(d.Name, d.Target, stateFailure, detail, "degraded: "+reason); f != nil {
				f.delay = degradedDelay
			}
		case d.Revision == d.Target, in.status.Sync.Verifying: // the state is about to change without help
			if f := add(d.Name, d.Target, stateSuccess, "", ""); f != nil {
				f.keepLast = true
			}
		default:
			description := "deploying"
			if d.Health == status.HealthProgressing && o.Reason != "" {
				description += ": " + o.Reason
			}
			add(d.Name, d.Target, statePending, "", description)
		}
	}
	for i := range facts[before:] {
		if f := &facts[before+i]; in.content != nil && waiting[f.status.unit] == "" {
			f.content = short(in.content(f.status.unit))
		}
	}
	slices.SortFunc(facts, func(a, b fact) int { return strings.Compare(a.subject, b.subject) })
	return facts
}

// approvalValue returns the value of a commit status whose content awaits approval.
func approvalValue(content string) string {
	return string(statePending) + " " + approvalDetail + content
}

// splitStatusSubject returns the parts of a commit status's subject. It returns false for other subjects.
func splitStatusSubject(subject string) (unit, revision string, ok bool) {
	rest, isStatus := strings.CutPrefix(subject, statusPrefix)
	unit, revision, hasRevision := strings.Cut(rest, "/")
	return unit, revision, isStatus && hasRevision
}

// replacedStatus returns the final status for a revision that was superseded before it ran, so that
// its commit does not stay pending forever. It returns nil unless the given subject and value
// describe a pending commit status.
func replacedStatus(subject, value string) *fact {
	unit, revision, isStatus := splitStatusSubject(subject)
	if !isStatus || !strings.HasPrefix(value, string(statePending)) {
		return nil
	}
	return &fact{subject: subject, value: string(stateReplaced), status: commitStatus{
		unit: unit, revision: revision, state: stateReplaced, description: "superseded by a later commit before it was deployed",
	}}
}
