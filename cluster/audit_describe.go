package cluster

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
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
	Deployment string    `json:"deployment,omitempty"`
	Service    string    `json:"service,omitempty"`
	Revision   string    `json:"revision,omitempty"`
	Node       string    `json:"node,omitempty"`
	Message    string    `json:"message"`
	Outcome    string    `json:"outcome"` // "" if the command was applied

	// Events lists the types of the entry's events. AuditFilter.Type also matches them.
	Events []string `json:"-"`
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
	r.Actor = string(entry.Actor.Kind) + ":" + entry.Actor.Name
	r.Type = string(entry.Command.Kind())
	r.describe(entry.Command)
	return r, nil
}

// describe sets the record's message and the objects that the command concerns.
func (r *AuditRecord) describe(c Command) {
	switch c := c.(type) {
	case *InitCluster:
		r.Node, r.Revision = c.Node.Name, RevisionText(c.Meta.Anchor)
		r.Message = fmt.Sprintf("cluster %s initialized on %s: %s, branch %s, anchored at %s",
			c.Meta.Name, c.Node.Name, c.Meta.Repo.URL, c.Meta.Repo.Branch, c.Meta.Anchor.Short())
	case *UpdateNode:
		r.Node = c.Node.Name
		r.Message = WithReason(fmt.Sprintf("node %s at %s is %s", c.Node.Name, c.Node.Address, c.Node.State), c.Node.Reason)
	case *objectDigests:
		r.describeObjects(c)
	case *AdvanceRevision:
		r.Revision = RevisionText(c.Claim.Commit)
		r.Message = fmt.Sprintf("claim %d: from %s to %s", c.Claim.Number, c.Claim.From.Short(), c.Claim.Commit.Short())
		if len(c.Claim.Tags) > 0 {
			r.Message += ", approved by " + ListNames(each(c.Claim.Tags, func(id signing.Hash) string { return "tag " + id.Short() }))
		}
	case *RecordRefusal:
		r.describeRefusal(c.Refusal)
	case *SetSync:
		r.Revision = RevisionText(c.Head)
		r.Message = WithReason(fmt.Sprintf("repository is %s", c.State), c.Reason)
	case *ApplyPlan:
		r.describePlan(c)
	case *ReportReplicas:
		r.describeReport(c)
	case *RecordEvents:
		r.describeEvents(c.Events)
	case *PutSealed:
		items := make([]string, len(c.Items))
		for i, item := range c.Items {
			items[i] = fmt.Sprintf("%s for %s", item.Name, strings.Join(item.Recipients, " and "))
		}
		r.Message = "encrypted " + strings.Join(items, ", ")
	case *PutToken:
		r.Node, r.Message = c.Token.Node, c.describe()
	case *RevokeToken:
		r.Message = fmt.Sprintf("token %s (%s) revoked: %s", c.Name, c.ID, c.Reason)
	case *AdmitNode:
		r.Node = c.Node.Name
		r.Message = fmt.Sprintf("node %s joined at %s with token %s", c.Node.Name, c.Node.Address, c.Token)
	case *RemoveNode:
		r.Node = c.Name
		r.Message = WithReason(fmt.Sprintf("node %s removed", c.Name), c.Reason)
	case *ReportMesh:
		r.describeMesh(c)
	case *SetFormat:
		r.Message = fmt.Sprintf("raft log format raised to %d", c.Format)
	case *ReportVolumes, *ReportCopy, *ReportFencing, *ReportBackup, *ReportBackupResult, *ReportBackupList, *ReportBackupChoice:
		r.describeVolumes(c)
	case *RetireEvidence:
		r.Message = c.describe()
	case *MoveRepo:
		r.Message = c.describe()
	case keyringCommand:
		r.Node, r.Message = c.describe()
	case *RequestRun:
		r.describeRequest(&c.Request)
	case *certificateDigests:
		r.describeCertificates(c)
	case *LockCertificates:
		r.describeLocks(c)
	}
}

func (r *AuditRecord) describeMesh(c *ReportMesh) {
	r.Node = c.Node
	r.Message = fmt.Sprintf("node %s runs WireGuard in %s mode on port %d with public key %s",
		c.Node, c.Mode, c.Port, base64.StdEncoding.EncodeToString(c.PublicKey[:]))
	if c.Clean > 0 {
		r.Message += fmt.Sprintf(", and has removed the containers of replicas that were lost up to raft index %d", c.Clean)
	}
}

// describeVolumes describes a node's report on its volumes or their backups.
func (r *AuditRecord) describeVolumes(c Command) {
	switch c := c.(type) {
	case *ReportBackupResult:
		r.describeBackupResult(&c.Result)
	case *ReportBackup:
		r.Deployment, r.Node, r.Message = c.Backup.Deployment, c.Node, c.describe()
	case *ReportBackupList:
		r.Deployment, r.Node, r.Message = c.Name.Deployment, c.Node, c.describe()
	case *ReportBackupChoice:
		r.Deployment, _, _ = strings.Cut(desired.VolumeFrom(c.Engine), "/")
		r.Node, r.Message = c.Node, c.describe()
	case *ReportVolumes:
		r.Node, r.Message = c.Node, c.describe()
	case *ReportCopy:
		r.Node, r.Message = c.Node, c.describe()
	case *ReportFencing:
		r.Node, r.Message = c.Node, c.describe()
	}
}

func (r *AuditRecord) describeObjects(c *objectDigests) {
	size := uint64(0)
	for _, o := range c.Objects {
		size += o.Size
	}
	r.Message = fmt.Sprintf("git objects stored: %d (%d bytes)", len(c.Objects), size)
}

func (r *AuditRecord) describeRefusal(f Refusal) {
	bad := f.Commit
	if bad.IsZero() {
		bad = f.Head
	}
	r.Revision = RevisionText(bad)
	r.Message = WithReason(fmt.Sprintf("commit %s refused as %s", bad.Short(), f.Reason), f.Detail)
}

func (r *AuditRecord) describePlan(p *ApplyPlan) {
	var names, serviceNames, nodeNames, revisions NameSet
	for _, c := range p.Create {
		names.Add(c.Deployment)
		serviceNames.Add(c.Service)
		nodeNames.Add(c.Node)
		revisions.Add(RevisionText(c.Revision))
	}
	for _, s := range p.Services {
		names.Add(s.Deployment)
		serviceNames.Add(s.Name)
		revisions.Add(RevisionText(s.Rollout.Revision))
	}
	for _, k := range p.DropService {
		names.Add(k.Deployment)
		serviceNames.Add(k.Service)
	}
	for _, d := range p.Deployments {
		names.Add(d.Name)
		revisions.Add(RevisionText(d.Converged))
	}
	for _, name := range p.DropDeployments {
		names.Add(name)
	}
	for _, b := range p.Blocks {
		nodeNames.Add(b.Node)
	}
	for i := range p.Volumes {
		nodeNames.Add(p.Volumes[i].Node)
	}
	for _, s := range p.Slices {
		nodeNames.Add(s.Node)
	}
	for _, k := range p.DropSlices {
		nodeNames.Add(k.Node)
	}
	r.Deployment, r.Service, r.Node, r.Revision = names.Join(), serviceNames.Join(), nodeNames.Join(), revisions.Join()
	var parts []string
	for _, part := range []struct {
		what  string
		names []string
	}{
		{"replicas to start", each(p.Create, func(c Replica) string { return fmt.Sprintf("%s.%d on %s", c.Service, c.Slot, c.Node) })},
		{"lost", p.Lose},
		{"to stop", p.Stop},
		{"records to remove", p.Remove},
		{"services updated", each(p.Services, func(s Service) string { return s.Name })},
		{"services dropped", each(p.DropService, func(k ServiceKey) string { return k.Service })},
		{"deployments updated", each(p.Deployments, func(d DeploymentStatus) string { return d.Name })},
		{"deployments dropped", p.DropDeployments},
		{"address blocks", each(p.Blocks, func(b NodeBlock) string { return fmt.Sprintf("%s for %s", b.Prefix, b.Node) })},
		{"slices", each(p.Slices, func(s Slice) string { return s.String() })},
		{"slices released", each(p.DropSlices, func(k SliceKey) string { return fmt.Sprintf("%s on %s", SliceNetwork(k.Network, k.Serial), k.Node) })},
		{"volumes", each(p.Volumes, func(v Volume) string { return v.DockerName + " on " + v.Node })},
		{"host paths", each(p.HostPaths, func(h HostPath) string { return h.Path + " on " + h.Node })},
	} {
		if len(part.names) > 0 {
			parts = append(parts, part.what+": "+ListNames(part.names))
		}
	}
	if r.Message = strings.Join(parts, "; "); r.Message == "" {
		r.Message = "no changes"
	}
}

func (r *AuditRecord) describeReport(c *ReportReplicas) {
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
	r.Message = c.Node + " reports " + ListNames(parts)
}

func (r *AuditRecord) describeEvents(events []Event) {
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
	r.Message = strings.Join(parts, "; ")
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
	case n != Notification{}:
		return fmt.Sprintf("notified %s: %s %s", n.Receiver, n.Subject, n.Value)
	}
	return cmp.Or(e.Message, string(e.Type))
}
