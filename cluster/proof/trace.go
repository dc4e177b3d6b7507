package proof

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// FactSource identifies the evidence for a fact in a trace.
type FactSource string

// The sources of facts.
const (
	FactSigned   FactSource = "signed"   // follows from verified, signed commits
	FactReported FactSource = "reported" // reported by a node or a leader, without proof
)

// ProofSource identifies how a node established that a revision is approved.
type ProofSource string

// The sources of proofs.
const (
	// ProofTrustStore is the node's record of the approval. The node verified the approval when it
	// accepted the revision, or received it with the checkpoint of its join token.
	ProofTrustStore ProofSource = "trust-store"
	// ProofAnchor is a new verification of all claims from the anchor to the approval.
	ProofAnchor ProofSource = "anchor"
)

// Fact is one named value in a trace, with its source. The names follow the JSON fields of
// TraceReport.
type Fact struct {
	Name   string     `json:"name"`
	Value  string     `json:"value"`
	Source FactSource `json:"source"`
}

// TraceReport links a container to the signers who approved what it runs.
type TraceReport struct {
	Container  string        `json:"container"`
	Replica    string        `json:"replica"`
	Node       string        `json:"node"`
	Deployment string        `json:"deployment"`
	Service    string        `json:"service"`
	Slot       int           `json:"slot"`
	Phase      cluster.Phase `json:"phase"`
	Image      string        `json:"image"` // digest or id of the running image
	SpecHash   string        `json:"spec_hash"`
	Revision   signing.Hash  `json:"revision"`
	Claim      TraceClaim    `json:"claim"`
	// Signers and PolicyVersion are empty until Prove fills them in.
	Signers       []signing.Approval `json:"signers"`
	PolicyVersion int                `json:"policy_version"`
	// Proof is how the signers were established, or "" if they were not. The caller of Prove sets it
	// first.
	Proof ProofSource `json:"proof,omitempty"`
	// Promotion is set if the revision was approved under a verified_in rule. The caller of Prove
	// sets it first.
	Promotion *signing.Promotion `json:"promotion,omitempty"`
	// Command is set if the replica runs a one-off command.
	Command   *TraceCommand `json:"command,omitempty"`
	CreatedAt time.Time     `json:"created_at"`
	// Forgotten is true if the replica is no longer in the state and was reconstructed from the
	// audit log.
	Forgotten bool `json:"forgotten"`
	// Facts lists the values above with their sources.
	Facts []Fact `json:"facts"`
}

// TraceClaim is the claim that introduced a revision. It is zero if that claim is unknown.
type TraceClaim struct {
	Number    uint64       `json:"number"`
	Commit    signing.Hash `json:"commit"`
	Index     uint64       `json:"index"` // raft index
	Time      time.Time    `json:"time"`
	Entry     uint64       `json:"entry"`      // number of the audit entry
	EntryHash string       `json:"entry_hash"` // hash of the audit entry, in hexadecimal
}

// Trace finds a replica and the claim that introduced its revision. id is a replica id, a container
// id, or a prefix of a container id. Removed replicas are looked up in the audit log. All facts in
// the report are FactReported until Prove is called.
//
// The view is used to distinguish a completed job from a service that exited. It may be nil.
func Trace(s *cluster.Snapshot, view *verified.View, id string) (*TraceReport, error) {
	r, forgotten, err := findReplica(s, id)
	if err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	claim, err := claimOfReplica(s.Evidence(), view, &r)
	if err != nil {
		return nil, fmt.Errorf("trace replica %s: %w", r.ID, err)
	}
	spec, _ := view.Spec(r.Deployment, r.Service, r.SpecHash)
	t := &TraceReport{
		Container: r.ContainerID, Replica: r.ID, Node: r.Node, Deployment: r.Deployment, Service: r.Service,
		Slot: r.Slot, Phase: r.ShownPhase(spec), Image: r.ImageDigest, SpecHash: r.SpecHash, Revision: r.Revision,
		CreatedAt: r.CreatedAt, Forgotten: forgotten, Claim: claim, Signers: []signing.Approval{},
	}
	t.listFacts(FactReported)
	return t, nil
}

// listFacts fills in t.Facts. The argument is the source to record for the facts about the desired
// state: the deployment, service, spec hash and revision.
func (t *TraceReport) listFacts(desired FactSource) {
	t.Facts = nil
	add := func(source FactSource, name, value string) {
		if value != "" {
			t.Facts = append(t.Facts, Fact{Name: name, Value: value, Source: source})
		}
	}
	add(FactReported, "container", t.Container)
	add(FactReported, "image", t.Image)
	add(FactReported, "phase", string(t.Phase))
	add(FactReported, "replica", t.Replica)
	add(FactReported, "slot", strconv.Itoa(t.Slot))
	add(FactReported, "node", t.Node)
	add(desired, "deployment", t.Deployment)
	add(desired, "service", t.Service)
	add(desired, "spec_hash", t.SpecHash)
	add(desired, "revision", cluster.RevisionText(t.Revision))
	if t.Claim.Number > 0 {
		add(FactReported, "claim", strconv.FormatUint(t.Claim.Number, 10))
		add(FactReported, "index", strconv.FormatUint(t.Claim.Index, 10))
		add(FactReported, "entry", strconv.FormatUint(t.Claim.Entry, 10))
		add(FactReported, "entry_hash", t.Claim.EntryHash)
	}
	for _, a := range t.Signers {
		add(FactSigned, "signer", fmt.Sprintf("%s with %s in %s", a.Signer, a.Key, a.Commit))
	}
	if t.Promotion != nil {
		for _, line := range t.Promotion.Describe() {
			add(FactSigned, "promotion", line)
		}
	}
	if t.PolicyVersion > 0 {
		add(FactSigned, "policy_version", strconv.Itoa(t.PolicyVersion))
	}
	add(FactSigned, "proof", string(t.Proof))
	if t.Command != nil {
		t.Command.addFacts(add)
	}
}

// findReplica looks up a replica in the state, and then in the audit log.
func findReplica(s *cluster.Snapshot, id string) (r cluster.Replica, forgotten bool, err error) {
	if r, ok := s.Replica(id); ok {
		return r, false, nil
	}
	r, err = s.ReplicaByContainer(id)
	if !errors.Is(err, cluster.ErrNotFound) || id == "" {
		return r, false, err
	}
	r, err = forgottenReplica(s, id)
	return r, true, err
}

// forgottenReplica reconstructs a removed replica from the audit log. It reads backwards through
// the node's reports until it reaches the plan that created the replica.
func forgottenReplica(s *cluster.Snapshot, id string) (cluster.Replica, error) {
	if !cluster.ValidReplicaID(id) {
		var err error
		if id, err = replicaOfContainer(s, id); err != nil {
			return cluster.Replica{}, err
		}
	}
	var said cluster.ReplicaReport // the merge of all reports seen so far
	for e, err := range s.SearchAudit(cluster.AuditSearch{Replica: id, NewestFirst: true}) {
		if err != nil {
			return cluster.Replica{}, err
		}
		switch c := e.Applied().(type) {
		case *cluster.ReportReplicas:
			for _, report := range c.Reports {
				if report.ID == id {
					said = said.Over(report)
				}
			}
		case *cluster.ApplyPlan:
			for _, created := range c.Create {
				if created.ID == id {
					created.CreatedAt = e.ProposedAt()
					return cluster.WithReport(created, said, time.Time{}), nil
				}
			}
		}
	}
	return cluster.Replica{}, fmt.Errorf("replica %s: %w", id, cluster.ErrNotFound)
}

// replicaOfContainer searches the audit log for the replica that last reported a container id with
// the given prefix.
func replicaOfContainer(s *cluster.Snapshot, container string) (string, error) {
	for e, err := range s.SearchAudit(cluster.AuditSearch{Container: container, NewestFirst: true}) {
		if err != nil {
			return "", err
		}
		c, ok := e.Applied().(*cluster.ReportReplicas)
		if !ok {
			continue
		}
		for _, report := range c.Reports {
			if strings.HasPrefix(report.ContainerID, container) {
				return report.ID, nil
			}
		}
	}
	return "", fmt.Errorf("container or replica %q: %w", container, cluster.ErrNotFound)
}

// Prove adds the signers who approved the replica's revision and the version of the trust policy,
// and marks the facts about the desired state as FactSigned. The arguments must come from
// verifier.Prove.
func (t *TraceReport) Prove(signers []signing.Approval, policyVersion int) {
	t.Signers = slices.Clone(signers)
	t.PolicyVersion = policyVersion
	t.listFacts(FactSigned)
}
