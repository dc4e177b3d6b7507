package node

import (
	"context"

	"github.com/jaco-sh/jaco/cluster/notify"
	"github.com/jaco-sh/jaco/signing"
)

// sendNotifications sends notifications during one term of this leader.
func (t *term) sendNotifications(ctx context.Context) error {
	m := t.member
	return notify.New(notify.Config{
		State: m.state, Views: m.verifier, Statuses: m.api, Record: m.raftLog.RecordAsLeader, Content: m.contentAtTip,
		DeclaresPreview: m.repo.DeclaresPreview, Secrets: m.secrets, Transport: notify.NewTransport(), Now: m.clock,
		Logger: m.logger.With("component", "notify"), Gap: m.witness.takeGap(),
	}).Run(ctx)
}

// contentAtTip returns the content hash of a unit (a deployment or cluster.yaml) at the last
// accepted commit. The content may be approved or still await approval. The result is "" for an
// unknown unit.
func (m *member) contentAtTip(name string) string {
	unit, found := m.verifier.Record().Position.Units[name]
	if !found {
		return ""
	}
	return contentOf(unit)
}

// contentOf returns the hash of the unit's content that awaits approval. If no change awaits
// approval, it returns the hash of the approved content.
func contentOf(unit signing.Unit) string {
	if len(unit.Vouched) > 0 {
		return unit.Waits.String()
	}
	return unit.Tree.String()
}
