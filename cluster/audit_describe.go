package cluster

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// AuditRecord is the human-readable form of an audit entry. If the entry concerns several
// deployments, services, revisions or nodes, the field lists them sorted and comma-separated.
type AuditRecord struct {
	Number     uint64    `json:"number"`
	Index      uint64    `json:"index"`
	Time       time.Time `json:"time"`
	Type       string    `json:"type"` // a CommandKind, or the EventType if all events share one
	Actor      string    `json:"actor"`
	Signer     string    `json:"signer,omitempty"` // of a request tag
	Deployment string    `json:"deployment,omitempty"`
	Service    string    `json:"service,omitempty"`
	Revision   string    `json:"revision,omitempty"`
	Node       string    `json:"node,omitempty"`
	Message    string    `json:"message"`
	Outcome    string    `json:"outcome"` // "" if the command was applied

	// Events lists the types of the entry's events. AuditFilter.Type also matches them.
	Events []string `json:"-"`
	// Claim is set for an entry that proposes a claim.
	Claim *Claim `json:"-"`
}

// Deployments returns the names in Deployment, which is a list if the entry concerns several
// deployments.
func (r AuditRecord) Deployments() []string {
	if r.Deployment == "" {
		return nil
	}
	return strings.Split(r.Deployment, listSeparator)
}

// The record types for entries that this version cannot decode.
const (
	typeMalformed = "malformed"
	typeUnknown   = "unknown"
)

const listSeparator = ","

// Describe converts an audit entry to its human-readable form. If a newer version wrote the entry,
// Describe returns a partial record together with an error.
func Describe(e AuditEntry) (AuditRecord, error) {
	r := AuditRecord{Number: e.Number, Index: e.Index, Time: e.Time, Outcome: describeOutcome(e.Outcome)}
	entry, err := DecodeAudited(e.Received)
	switch {
	case Stops(err):
		r.Type, r.Message = typeUnknown, "written by a newer version of jacod"
		return r, fmt.Errorf("audit entry %d: %w", e.Number, err)
	case entry.Command == nil: // the entry was refused as malformed
		r.Type, r.Message = typeMalformed, fmt.Sprintf("a malformed entry of %d bytes", len(e.Received))
		return r, nil
	}
	r.Time, r.Actor = displayTime(e.Time, entry.Time), string(entry.Actor.Kind)+":"+entry.Actor.Name
	r.Type = string(entry.Command.Kind())
	r.Message = entry.Command.describe(&r)
	return r, nil
}

func (c *InitCluster) describe(r *AuditRecord) string {
	r.Node, r.Revision = c.Node.Name, RevisionText(c.Meta.Anchor)
	return fmt.Sprintf("cluster %s initialized on %s: %s, branch %s, anchored at %s",
		c.Meta.Name, c.Node.Name, c.Meta.Repo.URL, c.Meta.Repo.Branch, c.Meta.Anchor.Short())
}

func (c *UpdateNode) describe(r *AuditRecord) string {
	r.Node = c.Node.Name
	return WithReason(fmt.Sprintf("node %s at %s is %s", c.Node.Name, c.Node.Address, c.Node.State), c.Node.Reason)
}

func (c *AdvanceRevision) describe(r *AuditRecord) string {
	r.Revision, r.Claim = RevisionText(c.Claim.Commit), &c.Claim
	text := fmt.Sprintf("claim %d: from %s to %s", c.Claim.Number, c.Claim.From.Short(), c.Claim.Commit.Short())
	if len(c.Claim.Tags) > 0 {
		text += ", approved by " + ListNames(each(c.Claim.Tags, func(id signing.Hash) string { return "tag " + id.Short() }))
	}
	return text
}

func (c *SetSync) describe(r *AuditRecord) string {
	r.Revision = RevisionText(c.Head)
	return WithReason(fmt.Sprintf("repository is %s", c.State), c.Reason)
}

func (c *PutSealed) describe(*AuditRecord) string {
	items := make([]string, len(c.Items))
	for i, item := range c.Items {
		items[i] = fmt.Sprintf("%s for %s", item.Name, strings.Join(item.Recipients, " and "))
	}
	return "encrypted " + strings.Join(items, ", ")
}

func (c *RevokeToken) describe(*AuditRecord) string {
	return fmt.Sprintf("token %s (%s) revoked: %s", c.Name, c.ID, c.Reason)
}

func (c *AdmitNode) describe(r *AuditRecord) string {
	r.Node = c.Node.Name
	return fmt.Sprintf("node %s joined at %s with token %s", c.Node.Name, c.Node.Address, c.Token)
}

func (c *RemoveNode) describe(r *AuditRecord) string {
	r.Node = c.Name
	return WithReason(fmt.Sprintf("node %s removed", c.Name), c.Reason)
}

func (c *SetFormat) describe(*AuditRecord) string {
	return fmt.Sprintf("raft log format raised to %d", c.Format)
}

func (c *PutObjects) describe(r *AuditRecord) string { return c.digests().describe(r) }

func (c *WriteCertificates) describe(r *AuditRecord) string { return c.digests().describe(r) }

func (c *ReportMesh) describe(r *AuditRecord) string {
	r.Node = c.Node
	text := fmt.Sprintf("node %s runs WireGuard in %s mode on port %d with public key %s",
		c.Node, c.Mode, c.Port, base64.StdEncoding.EncodeToString(c.PublicKey[:]))
	if c.Clean > 0 {
		text += fmt.Sprintf(", and has removed the containers of replicas that were lost up to raft index %d", c.Clean)
	}
	return text
}

func (c *objectDigests) describe(r *AuditRecord) string {
	size := uint64(0)
	for _, o := range c.Objects {
		size += o.Size
	}
	return fmt.Sprintf("git objects stored: %d (%d bytes)", len(c.Objects), size)
}

func (c *RecordRefusal) describe(r *AuditRecord) string {
	f := c.Refusal
	bad := f.Commit
	if bad.IsZero() {
		bad = f.Head
	}
	r.Revision = RevisionText(bad)
	return WithReason(fmt.Sprintf("commit %s refused as %s", bad.Short(), f.Reason), f.Detail)
}

func (c *ApplyPlan) describe(r *AuditRecord) string {
	var names, serviceNames, nodeNames, revisions NameSet
	for _, c := range c.Create {
		names.Add(c.Deployment)
		serviceNames.Add(c.Service)
		nodeNames.Add(c.Node)
		revisions.Add(RevisionText(c.Revision))
	}
	for _, s := range c.Services {
		names.Add(s.Deployment)
		serviceNames.Add(s.Name)
		revisions.Add(RevisionText(s.Rollout.Revision))
	}
	for _, k := range c.DropService {
		names.Add(k.Deployment)
		serviceNames.Add(k.Service)
	}
	for _, d := range c.Deployments {
		names.Add(d.Name)
		revisions.Add(RevisionText(d.Converged))
	}
	for _, name := range c.DropDeployments {
		names.Add(name)
	}
	for _, b := range c.Blocks {
		nodeNames.Add(b.Node)
	}
	for i := range c.Volumes {
		nodeNames.Add(c.Volumes[i].Node)
	}
	for _, s := range c.Slices {
		nodeNames.Add(s.Node)
	}
	for _, k := range c.DropSlices {
		nodeNames.Add(k.Node)
	}
	r.Deployment, r.Service, r.Node, r.Revision = names.Join(), serviceNames.Join(), nodeNames.Join(), revisions.Join()
	var parts []string
	for _, part := range []struct {
		what  string
		names []string
	}{
		{"replicas to start", each(c.Create, func(c Replica) string { return fmt.Sprintf("%s.%d on %s", c.Service, c.Slot, c.Node) })},
		{"lost", c.Lose},
		{"to stop", c.Stop},
		{"healthchecks changed", each(c.Checks, func(c CheckChange) string { return c.Replica })},
		{"records to remove", c.Remove},
		{"services updated", each(c.Services, func(s Service) string { return s.Name })},
		{"services dropped", each(c.DropService, func(k ServiceKey) string { return k.Service })},
		{"deployments updated", each(c.Deployments, func(d DeploymentStatus) string { return d.Name })},
		{"deployments dropped", c.DropDeployments},
		{"address blocks", each(c.Blocks, func(b NodeBlock) string { return fmt.Sprintf("%s for %s", b.Prefix, b.Node) })},
		{"slices", each(c.Slices, func(s Slice) string { return s.String() })},
		{"slices released", each(c.DropSlices, func(k SliceKey) string { return fmt.Sprintf("%s on %s", SliceNetwork(k.Network, k.Serial), k.Node) })},
		{"volumes", each(c.Volumes, func(v Volume) string { return v.DockerName + " on " + v.Node })},
		{"host paths", each(c.HostPaths, func(h HostPath) string { return h.Path + " on " + h.Node })},
	} {
		if len(part.names) > 0 {
			parts = append(parts, part.what+": "+ListNames(part.names))
		}
	}
	return cmp.Or(strings.Join(parts, "; "), "no changes")
}

func (c *ReportReplicas) describe(r *AuditRecord) string {
	r.Node = c.Node
	parts := make([]string, len(c.Reports))
	for i, p := range c.Reports {
		phase := string(p.Phase)
		switch {
		case phase == "":
			phase = "updated"
		case p.Phase == Failed && p.ExitCode == 0 && !p.StartedAt.IsZero() && !p.Drift:
			phase = string(Complete)
		}
		parts[i] = WithReason(p.ID+" "+phase, p.Reason)
	}
	return c.Node + " reports " + ListNames(parts)
}

func (c *RecordEvents) describe(r *AuditRecord) string {
	events := c.Events
	var types, names, serviceNames, nodeNames, revisions NameSet
	parts := make([]string, len(events))
	for i, e := range events {
		types.Add(string(e.Type))
		names.Add(e.Deployment)
		serviceNames.Add(e.Service)
		nodeNames.Add(e.Node)
		revisions.Add(RevisionText(e.Revision))
		parts[i] = describeEvent(e.WithLegacyFields())
	}
	if r.Events = types; len(types) == 1 {
		r.Type = types.Join()
	}
	r.Deployment, r.Service, r.Node, r.Revision = names.Join(), serviceNames.Join(), nodeNames.Join(), revisions.Join()
	return strings.Join(parts, "; ")
}

// describeEvent returns the text that is shown for an event. Typed fields take priority over the
// free-text message. Bundle verification acts on Event.Timing, so a forged message must not hide
// that field from the reader.
func describeEvent(e Event) string {
	switch t, n := e.Timing, e.Notification; {
	case t.Timely:
		return fmt.Sprintf("refusal of claim %d withdrawn, because its timestamp was correct: %s", t.Claim, t.Detail)
	case t != ClaimTiming{}:
		return t.Message()
	case e.Type == EventNotified && n != Notification{}:
		return fmt.Sprintf("notified %s: %s %s", n.Receiver, n.Subject, n.Value)
	}
	return cmp.Or(e.Message, string(e.Type))
}

// describe describes which keys a node wrote or deleted. It never includes their
// values.
func (c *certificateDigests) describe(r *AuditRecord) string {
	r.Node = c.Node
	verb := "stored"
	if c.Reseal {
		verb = "re-encrypted"
	}
	var parts []string
	if len(c.Put) > 0 {
		parts = append(parts, verb+" "+ListNames(each(c.Put, func(d certificateDigest) string { return d.Key })))
	}
	if len(c.Delete) > 0 {
		parts = append(parts, "deleted "+ListNames(c.Delete))
	}
	return c.Node + " " + strings.Join(parts, " and ")
}

func (c *LockCertificates) describe(r *AuditRecord) string {
	r.Node = c.Node
	name := func(f CertificateFence) string { return f.Lock }
	var parts []string
	for _, part := range []struct {
		what  string
		names []string
	}{
		{"released", each(c.Release, name)}, {"renewed", each(c.Renew, name)}, {"acquired", []string{c.Acquire}},
	} {
		if len(part.names) > 0 && part.names[0] != "" {
			parts = append(parts, part.what+" the lock "+ListNames(part.names))
		}
	}
	return c.Node + " " + strings.Join(parts, " and ")
}
