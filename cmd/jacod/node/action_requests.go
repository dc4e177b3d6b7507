package node

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// errPredates is the reason to refuse a tag that may have taken effect without a record in this
// cluster's state.
var errPredates = errors.New("the tag predates the cluster's creation, upgrade, recovery or restore")

// requestAction is RequestRun for an exec, restart or retry tag.
func (l *syncLog) requestAction(ctx context.Context, tag gitsync.RunTag) (bool, error) {
	m, snapshot := l.member, l.member.state.Read()
	if m.verifier.IsForeign(strings.Split(tag.Name, "/")[1]) {
		return true, nil
	}
	request, err := m.actionRequestOf(tag, snapshot)
	_, known := snapshot.RunRequest(request.ID)
	expired := !request.SignedAt.IsZero() && m.clock().Sub(request.SignedAt) > cluster.RunRequestAge
	if known || tag.Earlier && (expired || errors.Is(err, errPredates)) {
		return true, nil
	}
	if err != nil {
		request.Refused = err.Error()
		m.logger.Warn("a tag was refused", "tag", tag.Name, "reason", request.Refused)
		if !l.refusals.AllowN(m.clock(), 1) {
			return true, nil
		}
		if snapshot.Format() < cluster.FormatDelivery {
			request.ActionDetails = cluster.ActionDetails{}
		}
	}
	err = m.propose(ctx, &cluster.RequestRun{Request: request})
	if errors.Is(err, cluster.ErrInvalid) || errors.Is(err, rpc.ErrForbidden) { // must not block other tags
		m.logger.Warn("the leader rejected a tag", "tag", tag.Name, "error", err)
		return false, nil
	}
	return err == nil, err
}

// actionRequestOf builds the request for an exec, restart or retry tag. A non-nil error is the reason
// to refuse the request.
func (m *member) actionRequestOf(ref gitsync.RunTag, snapshot *cluster.Snapshot) (cluster.RunRequest, error) {
	identity := ref.ID.String()
	if ref.ID.IsZero() { // a lasting problem is recorded once a day
		identity = m.clock().UTC().Format(time.DateOnly)
	}
	request := cluster.RunRequest{ID: sha256.Sum256([]byte(identity + " " + ref.Name)), Tag: ref.Name}
	if parts := strings.Split(ref.Name, "/"); len(parts) > 2 { // so that status shows a refusal with its deployment
		folder, environment := signing.SplitQualifiedName(parts[1])
		request.Deployment = signing.UnitName(m.verifier.Record().Position.Environments, folder, environment)
		if len(parts) > 3 && signing.ActionOf(ref.Name) != signing.ActionRetry {
			request.Service = parts[2]
		}
	}
	if ref.Problem != "" {
		return request, errors.New(ref.Problem)
	}
	tag, err := signing.ReadActionTag(ref.Content)
	if err != nil {
		return request, err
	}
	request.ID, request.SignedAt = tag.ID, tag.Time
	if err := checkActionTime(snapshot, tag.Time, m.clock(), ref.Earlier); err != nil {
		return request, err
	}
	verified, err := m.verifier.VerifyAction(tag, 0)
	if errors.Is(err, verifier.ErrTooEarly) { // an action must not take effect unexpectedly later
		err = fmt.Errorf("%w (%s): correct the clock, and push a new tag", verifier.ErrTooEarly, tag.Time.Format(time.RFC3339))
	}
	if err != nil {
		return request, err
	}
	request = verified.Request
	if tag.Approves != "" {
		request.Approves, request.Revision, err = approvedRequest(snapshot, tag, verified.Tagged)
	} else {
		request.Revision, err = snapshot.ActionRevision(m.verifier.View(), &request, verified.Tagged)
	}
	if err == nil {
		request.Content = ref.Content
	}
	return request, err
}

// checkActionTime returns an error unless the state would have a record of the tag if the tag had
// already taken effect. A tag that existed before this node began to poll (earlier) may be older
// than its date, because the signer's clock may have been ahead.
func checkActionTime(snapshot *cluster.Snapshot, signed, now time.Time, earlier bool) error {
	from := snapshot.Meta().ActionsValidFrom()
	switch {
	case snapshot.Format() < cluster.FormatDelivery:
		return errors.New("some nodes run a version without exec, restart and retry tags: upgrade every node (jaco status nodes), then push a new tag")
	case from.After(now.Add(cluster.ClockTolerance)): // a future time comes from a wrong clock
	case signed.Before(from):
		return fmt.Errorf("%w at %s: push a new tag", errPredates, from.UTC().Format(time.RFC3339))
	case earlier && signed.Before(from.Add(cluster.ClockTolerance)):
		return fmt.Errorf("the tag may predate the cluster's creation, upgrade, recovery or restore at %s: check whether it took effect, then push a new tag",
			from.UTC().Format(time.RFC3339))
	}
	return nil
}

// approvedRequest returns the request that a tag approves, and the request's revision. The parameter
// tagged lists the revisions with the content of the tagged commit.
func approvedRequest(snapshot *cluster.Snapshot, tag *signing.ActionTag, tagged []signing.Hash) (cluster.RunID, signing.Hash, error) {
	for _, q := range slices.Backward(snapshot.RunRequests()) {
		if q.Tag != tag.Approves || !q.Requests(signing.ActionExec) {
			continue
		}
		if !slices.Contains(tagged, q.Revision) {
			return q.ID, q.Revision, fmt.Errorf("the tagged commit has other files than revision %s, which %s is for: tag that commit instead", q.Revision.Short(), q.Tag)
		}
		return q.ID, q.Revision, q.CheckApproval(tag)
	}
	return cluster.RunID{}, signing.Hash{}, fmt.Errorf("the name has a %s, so the tag is an approval, but no accepted tag is named %s", signing.ApprovalSeparator, tag.Approves)
}

// verifyCommand implements agent.Deps.VerifyCommand.
func (m *member) verifyCommand(q *cluster.RunRequest, approvals []cluster.RunRequest) (signing.Command, []cluster.RunID, error) {
	command, tags, err := m.verifier.VerifyCommand(q, approvals)
	return command, tags, markTooEarly(err)
}

// markTooEarly makes the agent check a tag again later if the tag is dated in the future.
func markTooEarly(err error) error {
	if errors.Is(err, verifier.ErrTooEarly) {
		return fmt.Errorf("%w: %w", agent.ErrTooEarly, err)
	}
	return err
}

// startedCommandsFile is the file in the data directory that lists the one-off commands that this
// node has started.
const startedCommandsFile = "commands.json"

// startedCommands reads and writes startedCommandsFile.
type startedCommands struct{ directory string }

// startedCommandsList is the content of startedCommandsFile.
type startedCommandsList struct {
	Commands []agent.StartedCommand `json:"commands"`
}

// Load implements agent.StartedCommands.
func (s startedCommands) Load() ([]agent.StartedCommand, error) {
	list, err := datadir.LoadNote[startedCommandsList](s.directory, startedCommandsFile)
	return list.Commands, err
}

// Save implements agent.StartedCommands.
func (s startedCommands) Save(commands []agent.StartedCommand) error {
	return datadir.SaveNote(s.directory, startedCommandsFile, startedCommandsList{commands})
}
