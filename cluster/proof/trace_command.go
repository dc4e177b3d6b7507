package proof

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TraceCommand describes the one-off command that a traced container runs.
type TraceCommand struct {
	Line string `json:"line"`
	// Verified is true if enough signers signed the command. Otherwise Line is only reported, Tags is
	// empty, and Problem is the reason.
	Verified bool   `json:"verified"`
	Problem  string `json:"problem,omitempty"`
	// Tags lists the request, followed by its valid approvals.
	Tags []TraceTag `json:"tags"`
	// PolicyVersion is the version of the trust policy that the tags were verified under.
	PolicyVersion int `json:"policy_version"`
}

// TraceTag is a verified tag that requests or approves a command.
type TraceTag struct {
	Tag    string `json:"tag"`
	Signer string `json:"signer"`
}

// addFacts passes the facts about the command to add.
func (c *TraceCommand) addFacts(add func(source FactSource, name, value string)) {
	if !c.Verified {
		add(FactReported, "command", c.Line)
		add(FactReported, "command_problem", c.Problem)
		return
	}
	add(FactSigned, "command", c.Line)
	for _, tag := range c.Tags {
		add(FactSigned, "command_signer", tag.Signer+" in "+tag.Tag)
	}
	add(FactSigned, "command_policy_version", strconv.Itoa(c.PolicyVersion))
}

// SetCommand adds a one-off command to the report. Call it before Prove.
func (t *TraceReport) SetCommand(c *TraceCommand) {
	t.Command = c
	t.listFacts(FactReported)
}

// CommandRecord holds the unverified tags of a one-off command, as of the plan that assigned the
// command to a node.
type CommandRecord struct {
	Request   cluster.TagRequest
	Approvals []cluster.TagRequest // oldest first
	Index     uint64               // the plan's raft index
	Time      time.Time            // the plan's time
}

// FindCommand returns the tags for the replica of a one-off command. It reads the audit log,
// because the state drops old replicas and requests. The error wraps ErrNotFound if the log has no
// request for the replica.
func FindCommand(s *cluster.Snapshot, replica string) (*CommandRecord, error) {
	plan, request, err := assignmentOf(s, replica)
	if err != nil {
		return nil, err
	}
	record := CommandRecord{Index: plan.Index, Time: plan.Time}
	for e, err := range s.SearchAudit(cluster.AuditSearch{Before: plan.Number, NewestFirst: true}) {
		if err != nil {
			return nil, err
		}
		c, ok := e.Applied().(*cluster.RequestRun)
		switch {
		case !ok || c.Request.Refused != "":
		case c.Request.ID == request:
			record.Request = c.Request
			slices.Reverse(record.Approvals)
			return &record, nil
		case c.Request.Approves == request:
			record.Approvals = append(record.Approvals, c.Request)
		}
	}
	return nil, fmt.Errorf("the request for replica %s: %w", replica, cluster.ErrNotFound)
}

// assignmentOf returns the audit entry of the plan that created a replica, and the replica's request.
// The error wraps ErrNotFound if either is missing.
func assignmentOf(s *cluster.Snapshot, replica string) (cluster.AuditEntry, cluster.RunID, error) {
	for e, err := range s.SearchAudit(cluster.AuditSearch{Replica: replica, NewestFirst: true}) {
		if err != nil {
			return cluster.AuditEntry{}, cluster.RunID{}, err
		}
		if c, ok := e.Applied().(*cluster.ApplyPlan); ok {
			if i := slices.IndexFunc(c.Create, func(r cluster.Replica) bool { return r.ID == replica && r.Request != cluster.RunID{} }); i >= 0 {
				return e, c.Create[i].Request, nil
			}
		}
	}
	return cluster.AuditEntry{}, cluster.RunID{}, fmt.Errorf("the request for replica %s: %w", replica, cluster.ErrNotFound)
}
