package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// certificateDelay is how long a domain must lack a certificate before it is reported. The DNS
// record of a new route may not point to the cluster yet.
const certificateDelay = 5 * time.Minute

// fact is a statement about the current cluster state that can be sent to a receiver.
type fact struct {
	// subject identifies the object that the fact describes, and contains no spaces. The field
	// "value" is that object's current state.
	//
	// Both strings are keys, not display text. The audit log stores them, and a leader of any
	// version compares them to decide which facts were already sent. Build them from names, hashes
	// and enum values, and never change their spelling. TestStoredKeys pins the spelling.
	subject, value string
	// healthy marks a fact that reports a good state. If such a fact is already true when the
	// receiver starts, it is sent only when the subject has an earlier value.
	healthy bool
	// recoveryOnly marks a healthy fact that is sent only when the subject had a different value
	// before. It has no effect unless the field "healthy" is also set.
	recoveryOnly bool
	// delay is how long the value must stay the same before it is sent.
	delay time.Duration
	// keepLast means that the subject still exists but has no new state to report. The fact is not
	// sent, and the last sent value stays in place.
	keepLast bool
	// awaitsApproval marks the commit status of a change that awaits approval. If the same change
	// was already reported on another commit, the status stays on that commit. See
	// keepOnPendingCommit.
	awaitsApproval bool
	// content is an ID of the unit's files, or "" if the ID is unknown. If the same files awaited
	// approval at another commit, the status is written to that commit.
	content string
	// unsubscribed marks a kind of notice that the receiver has not subscribed to. The fact counts as
	// sent, but is not delivered.
	unsubscribed bool
	// isCovered marks a fact that another fact's notice reports. It counts as sent too.
	isCovered bool
	// fault is set in the alarm and the recovery for a fault. isConverged marks a recovery after which the
	// deployment is deployed and healthy.
	fault       status.FaultID
	isConverged bool
	notice      notice
	status      commitStatus
	previous    delivery // the subject's previous delivery
}

// notice is the content of a notification to a channel.
type notice struct {
	Kind       desired.NoticeKind
	Deployment string // a deployment or another approval unit, such as "cluster"; may be empty
	Node       string
	Revision   string
	Text       string // human-readable description
	Command    string // command that resolves the problem, or ""
	Purpose    string // of the command, such as "To roll back"; may be empty
}

// message returns the text, and the introduction of the command.
func (n *notice) message() string {
	if n.Purpose == "" {
		return n.Text
	}
	return n.Text + "\n" + n.Purpose + ", run:"
}

// input holds the cluster state from which facts are computed.
type input struct {
	scope  scope
	status *status.Status // only a part, unless the scope is nil
	view   *verified.View
	nodes  []cluster.Node
	drift  []cluster.RecordedEvent // drift corrections that are new to the receiver
	open   openFaults              // of the receiver
	gap    Gap                     // zero unless the cluster has just got a leader again
	// waiting groups the waiting changes. Unlike status, it includes previews, so that its commands approve them too.
	waiting []status.PendingGroup
	// undecided lists the waiting changes of new environments that may be previews. The status omits them.
	undecided []status.Pending
	// content returns an ID for a unit's content at the branch head, or "" if it is unknown.
	content func(unit string) string
}

// pendingID returns an ID for a change that awaits approval. The ID is derived from the unit's
// content if that is known, and is the commit hash otherwise. The content is preferred because
// every push changes the commit, even an unrelated push.
func (in *input) pendingID(p status.Pending) string {
	if in.content != nil {
		if id := in.content(p.Deployment); id != "" {
			return short(id)
		}
	}
	return p.Revision
}

// channelFacts returns the notifications for webhooks and chat channels that the cluster state
// calls for, sorted by subject.
func channelFacts(in input) []fact {
	var facts []fact
	add := func(subject, value string, n notice) {
		facts = append(facts, fact{subject: subject, value: value, notice: n})
	}
	if r := headRefusal(in.status); r != nil && in.status.Sync.Accepted != r.Head {
		bad := badCommit(r)
		add("repository", "refused "+r.Code+" "+r.Head, notice{
			Kind: desired.NoticeRefused, Revision: bad, Command: r.Advice,
			Text: fmt.Sprintf("commit %s was refused (%s): %s", short(bad), r.Code, r.Reason),
		})
	}
	for _, p := range in.status.Sync.Pending {
		if p.Invalid {
			add("invalid/"+p.Deployment, "invalid "+p.Revision, notice{
				Kind: desired.NoticeRefused, Revision: p.Revision, Command: p.NextStep(),
				Text: fmt.Sprintf("%s at %s is not in force: %s", unitName(p.Deployment), short(p.Revision), p.Reason),
			})
			continue
		}
		facts = append(facts, pendingFact(&in, p))
	}
	for _, r := range in.status.Sync.Releases {
		if r.Unfit != "" {
			continue
		}
		add("release/"+r.Deployment, "proposed "+r.Revision, notice{
			Kind: desired.NoticeAwaiting, Deployment: r.Deployment, Revision: r.Revision, Command: status.ReviewCommand,
			Text: fmt.Sprintf("deployment %s: %s", in.status.Cluster.DisplayName(r.Deployment), r),
		})
	}
	if invalid := in.status.Sync.Invalid; invalid != nil {
		add("invalid/"+signing.ClusterUnit, "invalid "+invalid.Revision, notice{
			Kind: desired.NoticeRefused, Revision: invalid.Revision,
			Text: fmt.Sprintf("cluster.yaml at %s is invalid, so the last valid version stays in effect: %s", short(invalid.Revision), invalid.Reason),
		})
	}
	for i := range in.status.Deployments {
		facts = append(facts, deploymentFacts(&in, &in.status.Deployments[i])...)
		facts = append(facts, interventionFacts(&in.status.Deployments[i])...)
		facts = append(facts, missingURLFacts(&in.status.Deployments[i])...)
	}
	facts = append(facts, faultFacts(&in)...)
	if !in.gap.From.IsZero() {
		facts = append(facts, gapFact(in.gap))
	}
	if f, found := repositoryFact(in.status); found {
		facts = append(facts, f)
	}
	facts = append(facts, nodeFacts(&in)...)
	for i := range in.status.Certificates {
		if f, found := certificateFact(&in.status.Certificates[i]); found {
			facts = append(facts, f)
		}
	}
	for i := range in.status.Jobs {
		if f, found := jobFact(&in.status.Cluster, &in.status.Jobs[i]); found {
			facts = append(facts, f)
		}
	}
	for i := range in.status.Backups {
		if f, found := backupFact(&in.status.Cluster, &in.status.Backups[i]); found {
			facts = append(facts, f)
		}
	}
	for i := range in.status.Volumes {
		if f, found := failoverFact(&in.status.Cluster, &in.status.Volumes[i]); found {
			facts = append(facts, f)
		}
	}
	for _, e := range in.status.Expiries {
		if e.Warning != "" {
			add("expiry/"+string(e.Kind)+"/"+cmp.Or(e.ID, e.Name), e.At.Format(time.RFC3339), notice{Kind: desired.NoticeExpiring, Text: e.Warning})
		}
	}
	if len(in.drift) > 0 {
		facts = append(facts, driftFact(in.drift))
	}
	slices.SortFunc(facts, func(a, b fact) int { return strings.Compare(a.subject, b.subject) })
	return facts
}

// deploymentPrefix starts the subject of the fact that a deployment is healthy.
const deploymentPrefix = "deployment/"

// deploymentFacts returns the notifications about one deployment, except for its faults.
func deploymentFacts(in *input, d *status.Deployment) (facts []fact) {
	add := func(subject, value string, n notice) *fact {
		facts = append(facts, fact{subject: subject, value: value, notice: n})
		return &facts[len(facts)-1]
	}
	if invalid := invalidOf(in.view, d.Name); invalid != nil {
		add("invalid/"+d.Name, "invalid "+invalid.Revision.String(), notice{
			Kind: desired.NoticeRefused, Deployment: d.Name, Revision: invalid.Revision.String(),
			Text: fmt.Sprintf("deployment %s at %s is invalid and was not deployed: %s", d.DisplayName(), invalid.Revision.Short(), invalid.Reason),
		})
	}
	if d.Sync == status.AxisPolicyOutdated || d.Sync == status.AxisSuspect {
		add("policy/"+d.Name, string(d.Sync)+" "+d.Target, notice{
			Kind: desired.NoticeAwaiting, Deployment: d.Name, Revision: d.Target, Command: reapprovalCommand(in.status, d.Name),
			Text: fmt.Sprintf("deployment %s at %s keeps running, but needs a new approval (%s): %s", d.DisplayName(), short(d.Target), d.Sync, d.Reason),
		})
	}
	for _, a := range d.Actions {
		if a.AwaitsApproval() { // omit a.Command, whose arguments can be as sensitive as a log
			add("request/"+a.Tag, "awaiting", notice{
				Kind: desired.NoticeAwaiting, Deployment: d.Name, Revision: a.Revision, Command: a.NextStep(),
				Text: fmt.Sprintf("deployment %s: tag %s needs approval: %s", d.DisplayName(), a.Tag, a.Reason),
			})
		}
	}
	if d.Outcome.State == status.OutcomeWithdrawn {
		add("rollback/"+d.Name, "requested "+d.Target, notice{
			Kind: desired.NoticeDegraded, Deployment: d.Name, Revision: d.Target,
			Text: fmt.Sprintf("deployment %s was rolled back on request: %s", d.DisplayName(), d.Outcome.Reason),
		})
	}
	switch {
	case in.status.Sync.Verifying: // the notifier asks again
	case isServing(d):
		result := "is fully deployed and healthy"
		if d.Health == status.HealthSuspended {
			result = "is deployed, and runs no replica"
		}
		add(deploymentPrefix+d.Name, "converged "+d.Target, notice{
			Kind: desired.NoticeConverged, Deployment: d.Name, Revision: d.Target,
			Text: fmt.Sprintf("deployment %s at %s %s", d.DisplayName(), short(d.Target), result),
		}).healthy = true
	case d.Outcome.State == status.OutcomeWithdrawn && d.IsHealthy():
		f := add(deploymentPrefix+d.Name, "withdrawn "+d.Target, notice{
			Kind: desired.NoticeConverged, Deployment: d.Name, Revision: d.Revision,
			Text: fmt.Sprintf("deployment %s is healthy after its rollback", d.DisplayName()),
		})
		f.healthy, f.recoveryOnly = true, true
	}
	return facts
}

// pendingFact returns the notification that a change waits. If its commit waits in several environments, the first of
// them reports it for all.
func pendingFact(in *input, p status.Pending) fact {
	f := fact{subject: "pending/" + p.Deployment, value: "awaiting " + in.pendingID(p)}
	group := status.PendingGroup{Changes: []status.Pending{p}}
	for _, g := range in.waiting {
		if slices.ContainsFunc(g.Changes, func(other status.Pending) bool { return other.Deployment == p.Deployment }) {
			group = g
		}
	}
	same := without(group.Changes, func(other status.Pending) bool {
		return other.Revision != p.Revision || in.status.Sync.PendingOf(other.Deployment) == nil
	})
	f.isCovered = same[0].Deployment != p.Deployment
	f.notice = notice{
		Kind: desired.NoticeAwaiting, Deployment: p.Deployment, Revision: p.Revision, Command: group.NextStep(),
		Text: fmt.Sprintf("%s at %s needs approval: %s", unitName(in.status.Cluster.DisplayName(p.Deployment)), short(p.Revision), describeApprovals(p)),
	}
	for _, other := range same[1:] {
		f.notice.Text += fmt.Sprintf("\nIt also waits in %s: %s", in.status.Cluster.DisplayName(other.Deployment), describeApprovals(other))
	}
	return f
}

// reapprovalCommand returns the command that approves a deployment's running revision again, or ""
// if no approval can do that.
func reapprovalCommand(s *status.Status, deployment string) string {
	for _, o := range s.Sync.Outdated {
		if o.Deployment == deployment {
			return o.NamedStep()
		}
	}
	return ""
}

// certificateFact returns the notification that a certificate cannot be obtained, is expiring, has
// expired, or is valid again. It returns false while the certificate is being ordered.
func certificateFact(c *status.Certificate) (fact, bool) {
	f := fact{subject: "certificate/" + c.Domain, value: c.State, notice: notice{Kind: desired.NoticeCertificate}}
	until := ""
	if c.NotAfter != nil {
		until = c.NotAfter.UTC().Format(time.RFC3339)
		f.value += " " + until
	}
	switch c.State {
	case status.CertificateFailing:
		f.delay = certificateDelay
		f.notice.Text = fmt.Sprintf("cannot obtain a certificate for %s: %s", c.Domain, c.Reason)
	case status.CertificateExpiring:
		f.notice.Text = fmt.Sprintf("the certificate for %s expires at %s: %s", c.Domain, until, c.Reason)
	case status.CertificateExpired:
		f.notice.Text = fmt.Sprintf("the certificate for %s expired at %s: %s", c.Domain, until, c.Reason)
	case status.CertificateValid:
		f.value, f.healthy, f.recoveryOnly = c.State, true, true // issuance and routine renewals are not reported
		f.notice.Text = fmt.Sprintf("%s now has a certificate that is valid until %s", c.Domain, until)
	case status.CertificateOwn:
		f.healthy, f.recoveryOnly = true, true
		f.notice.Text = fmt.Sprintf("%s now uses a certificate that you supplied, and it is not close to expiry", c.Domain)
	default:
		return fact{}, false
	}
	return f, true
}

// headRefusal returns the newest record that the current branch head failed verification, or nil if
// no such record exists. The head may have been accepted since then, after a later approval.
func headRefusal(s *status.Status) *status.Refusal {
	for i := range s.Sync.Refused {
		if r := &s.Sync.Refused[i]; r.Head == s.Sync.Head {
			return r
		}
	}
	return nil
}

// badCommit returns the refused commit, or the branch head if the refusal names no single commit.
func badCommit(r *status.Refusal) string { return cmp.Or(r.Revision, r.Head) }

// driftSubject is the subject of all drift notifications. The value of a drift fact is the number
// of the newest audit entry that was reported. The next scan of the audit log starts after that
// entry.
const driftSubject = "drift"

// driftFact summarizes drift corrections in one fact. The list of events must not be empty.
func driftFact(events []cluster.RecordedEvent) fact {
	const most = 5
	var texts []string
	deployments := map[string]bool{}
	for _, e := range events {
		deployments[e.Deployment] = true
		if len(texts) < most {
			// Newer agents start the message with the service's name. Show the name only once.
			service := e.Deployment + "/" + e.Service
			texts = append(texts, fmt.Sprintf("%s on %s: %s", service, e.Node, strings.TrimPrefix(e.Message, service+": ")))
		}
	}
	if more := len(events) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	last := events[len(events)-1]
	n := notice{Kind: desired.NoticeDrift, Text: "corrected changes that were made outside JACO: " + strings.Join(texts, "; ")}
	if len(deployments) == 1 {
		n.Deployment = last.Deployment
	}
	return fact{subject: driftSubject, value: strconv.FormatUint(last.Number, 10), notice: n}
}

// isServing reports whether a deployment's accepted revision is deployed and healthy.
func isServing(d *status.Deployment) bool {
	return d.Outcome.State == status.OutcomeDeployed && d.IsHealthy()
}

// describeApprovals describes what a pending change lacks, in the words of the status. A signer in p.Have may have
// approved only a part, so the count cannot be derived from that list.
func describeApprovals(p status.Pending) string {
	text := p.Reason
	for i, commit := range p.Unsigned {
		if i == 0 {
			text += "; covers unsigned commit"
		}
		text += " " + short(commit)
	}
	return text
}

// unitName describes a unit in a notice.
func unitName(unit string) string {
	switch unit {
	case signing.ClusterUnit:
		return "cluster.yaml"
	case signing.TrustUnit:
		return "the trust policy"
	case signing.ReanchorUnit:
		return "the reanchor request"
	}
	return "deployment " + unit
}

// invalidOf returns the reason why a deployment's newest revision is invalid, such as a compile
// failure. It returns nil if the revision is valid.
func invalidOf(view *verified.View, name string) *verified.Invalid {
	if view == nil || view.Deployments[name] == nil {
		return nil
	}
	return view.Deployments[name].Invalid
}

// short abbreviates a commit hash.
func short(revision string) string {
	const digits = 12
	return revision[:min(digits, len(revision))]
}
