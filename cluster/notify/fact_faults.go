package notify

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// degradedDelay is how long a fault must last before it is reported. A failed replica that is replaced immediately
	// needs no notification.
	degradedDelay = 3 * time.Second
	// routeFaultDelay replaces degradedDelay for a fault of the routes, which a rollout can cause for a moment.
	routeFaultDelay = 10 * time.Second
	// recoveryDelay is how long an outage or a fault of the routes must be absent before its end is reported. In that
	// time, a new leader gets its heartbeats, and the requests show whether a new release has repaired the service.
	recoveryDelay = 45 * time.Second
)

// noticeRecovered is the kind of the notification that a fault has ended. The subscribers of desired.NoticeDegraded
// get it.
const noticeRecovered desired.NoticeKind = "recovered"

// These constants are parts of the subject and value under which a fault is stored in the audit log (see fact.subject).
// The subject is "fault/<deployment>/<kind>/<object>". The value of a release's fault, or of an outage, also has
// the revision.
const (
	faultPrefix  = "fault/"
	faultOpen    = "open"
	faultPartial = "partial"
	faultEnded   = "ended"
)

// openFaults holds, by deployment, the last value of each fault that was reported to a receiver, and whose end was not.
type openFaults map[string]map[status.FaultID]string

// set records the value that was last sent for a subject. It ignores the subjects of other facts.
func (o openFaults) set(subject, value string) {
	rest, isFault := strings.CutPrefix(subject, faultPrefix)
	if !isFault {
		return
	}
	deployment, rest, _ := strings.Cut(rest, "/")
	kind, object, _ := strings.Cut(rest, "/")
	id := status.FaultID{Kind: status.FaultKind(kind), Object: object}
	if o[deployment] == nil {
		o[deployment] = map[status.FaultID]string{}
	}
	o[deployment][id] = value
	if value == faultEnded {
		delete(o[deployment], id)
	}
}

func faultSubject(deployment string, id status.FaultID) string {
	return faultPrefix + deployment + "/" + string(id.Kind) + "/" + id.Object
}

// faultFacts returns an alarm for each fault of a deployment, and a recovery for each reported fault that has ended.
func faultFacts(in *input) (facts []fact) {
	if in.status.Sync.Verifying { // the notifier asks again
		return nil
	}
	removed := maps.Clone(in.open)
	for i := range in.status.Deployments {
		d := &in.status.Deployments[i]
		delete(removed, d.Name)
		for _, fault := range d.Faults {
			facts = append(facts, alarmFact(d, fault, in.open[d.Name][fault.FaultID]))
		}
		for id := range in.open[d.Name] {
			if !d.MayHave(id) {
				facts = append(facts, recoveryFact(d, id))
			}
		}
	}
	for name, ids := range removed {
		if in.view == nil || in.scope != nil && !in.scope[name] {
			continue
		}
		for id := range ids {
			facts = append(facts, fact{subject: faultSubject(name, id), value: faultEnded, fault: id, notice: notice{
				Kind: noticeRecovered, Deployment: name,
				Text: fmt.Sprintf("deployment %s was removed, so %s has ended", in.status.Cluster.DisplayName(name), faultName(id)),
			}})
		}
	}
	return facts
}

// alarmFact takes the value that was last sent for the fault, or "".
func alarmFact(d *status.Deployment, fault status.Fault, sent string) fact {
	f := fact{subject: faultSubject(d.Name, fault.FaultID), value: faultOpen, fault: fault.FaultID, delay: degradedDelay}
	state := "is degraded"
	switch fault.Kind {
	case status.FaultOutage:
		f.delay = 0 // the outage has lasted already
		state += ", and clients are not served"
		if fault.Partial {
			f.value = faultPartial
			state = "is degraded, and some clients are not served"
		}
		// A new release can break a service before the end of its last outage was reported.
		_, revision, wasSent := strings.Cut(sent, " ")
		if !wasSent || fault.Release == d.Target {
			revision = d.Target
		}
		f.value += " " + revision
	case status.FaultRelease:
		f.value += " " + d.Target
	case status.FaultRoutes:
		f.delay = routeFaultDelay
	case status.FaultReplicas, status.FaultCertificate:
	}
	f.notice = notice{
		Kind: desired.NoticeDegraded, Deployment: d.Name, Revision: d.Target, Command: fault.Step.Command,
		Text: fmt.Sprintf("deployment %s at %s %s: %s", d.DisplayName(), revisionOfFault(d, fault.Kind), state, fault.Reason),
	}
	if fault.Step.Command != "" {
		f.notice.Purpose = fault.Step.Text
	}
	return f
}

func recoveryFact(d *status.Deployment, id status.FaultID) fact {
	f := fact{subject: faultSubject(d.Name, id), value: faultEnded, fault: id}
	text := faultName(id) + " has ended"
	if id.Kind == status.FaultOutage || id.Kind == status.FaultRoutes {
		f.delay = recoveryDelay
	}
	isQuiet := func(s status.Service) bool { return s.Name == id.Object && s.LastFailure != nil }
	switch quiet := slices.IndexFunc(d.Services, isQuiet); {
	case id.Kind == status.FaultOutage && quiet >= 0:
		text = id.Object + ": " + cluster.QuietNote(*d.Services[quiet].LastFailure)
	case len(d.Faults) > 0:
		text += ", but another fault remains: " + faultName(d.Faults[0].FaultID)
	default:
		f.isConverged = isServing(d)
	}
	f.notice = notice{
		Kind: noticeRecovered, Deployment: d.Name, Revision: d.Target,
		Text: fmt.Sprintf("deployment %s at %s: %s", d.DisplayName(), revisionOfFault(d, id.Kind), text),
	}
	return f
}

// revisionOfFault returns the revision that a message about a fault names. After a rollback, only the release's own
// fault is about the newest revision.
func revisionOfFault(d *status.Deployment, kind status.FaultKind) string {
	if d.Outcome.IsRolledBack() && kind != status.FaultRelease {
		return short(d.Revision)
	}
	return short(d.Target)
}

// faultName describes a fault without its reason, which is gone once the fault has ended.
func faultName(id status.FaultID) string {
	switch {
	case id.Kind == status.FaultOutage:
		return "the outage of " + id.Object
	case id.Kind == status.FaultRelease:
		return "the fault of the rollout"
	case id.Kind == status.FaultRoutes:
		return "the fault of the routes (" + id.Object + ")"
	case id.Kind == status.FaultCertificate:
		return "the fault of the certificate for " + id.Object
	case id.Object != "":
		return "the fault of the replicas of " + id.Object
	}
	return "the fault of the replicas"
}

// missingURLFacts returns an alarm for each service of a deployment that has missing URLs, and a recovery once they are
// served again. A warning that expires is not reported, because that does not show that the data is back.
func missingURLFacts(d *status.Deployment) (facts []fact) {
	for i := range d.Services {
		service, m := d.Services[i].Name, d.Services[i].MissingURLs
		if m == nil {
			continue
		}
		f := fact{
			subject: "missing-urls/" + d.Name + "/" + service,
			value:   fmt.Sprintf("%d%% since %s", m.Percent, m.Since.UTC().Format(time.RFC3339)),
			notice: notice{
				Kind: desired.NoticeDegraded, Deployment: d.Name, Revision: d.Revision,
				Text:    fmt.Sprintf("deployment %s %s: %s: %s", d.DisplayName(), m.Summary(), service, m.Reason),
				Purpose: "To see the paths", Command: "jaco status " + d.DisplayName(),
			},
		}
		switch {
		case m.Percent == 0:
			f.healthy = true
			f.recoveryOnly = true
			f.notice = notice{
				Kind: noticeRecovered, Deployment: d.Name, Revision: d.Revision,
				Text: fmt.Sprintf("deployment %s: %s: %s", d.DisplayName(), service, m.Reason),
			}
		case m.Rollback != nil && m.Rollback.Command != "":
			f.notice.Text += "\nIf a rollback does not bring the pages back, their data may have been deleted."
			f.notice.Purpose = m.Rollback.Text
			f.notice.Command = m.Rollback.Command
		}
		facts = append(facts, f)
	}
	return facts
}

// Gap is a time in which the cluster had no leader, and so could report nothing.
type Gap struct{ From, Until time.Time }

// gapFact returns the notification that the cluster has a leader again.
func gapFact(g Gap) fact {
	text := fmt.Sprintf("the cluster was down or had no leader for about %s, from %s until %s. "+
		"It could report no outage in that time",
		g.Until.Sub(g.From).Round(time.Second), traffic.TimeText(g.From), traffic.TimeText(g.Until))
	return fact{subject: "leader", value: "absent " + g.From.UTC().Format(time.RFC3339), notice: notice{
		Kind: desired.NoticeDegraded, Text: text, Purpose: "To see what happened", Command: "jaco status events",
	}}
}
