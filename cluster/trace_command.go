package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"time"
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
	Request   RunRequest
	Approvals []RunRequest // oldest first
	Index     uint64       // the plan's raft index
	Time      time.Time    // the plan's time
}

// CommandRecord returns the tags for the replica of a one-off command. It reads the audit log,
// because the state drops old replicas and requests. The error wraps ErrNotFound if the log has no
// request for the replica.
func (s *Snapshot) CommandRecord(replica string) (*CommandRecord, error) {
	var record CommandRecord
	var request RunID
	for e, err := range s.AuditEntries(true) {
		if err != nil {
			return nil, err
		}
		switch c := e.Applied().(type) {
		case *ApplyPlan:
			if i := slices.IndexFunc(c.Create, func(r Replica) bool { return r.ID == replica }); i >= 0 && record.Index == 0 {
				request, record.Index, record.Time = c.Create[i].Request, e.Index, e.Time
			}
		case *RequestRun:
			switch q := c.Request; {
			case request == RunID{} || q.Refused != "":
			case q.ID == request:
				record.Request = q
				slices.Reverse(record.Approvals)
				return &record, nil
			case q.Approves == request:
				record.Approvals = append(record.Approvals, q)
			}
		}
	}
	return nil, fmt.Errorf("the request for replica %s: %w", replica, ErrNotFound)
}
