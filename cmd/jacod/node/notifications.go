package node

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/notify"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// sendNotifications sends notifications during one term of this leader.
func (t *term) sendNotifications(ctx context.Context) error {
	m := t.member
	return notify.New(notify.Config{
		State: m.state, Views: m.verifier, Status: (&controlService{member: m}).Status, Record: m.raftLog.RecordAsLeader, Content: m.contentAtTip,
		Secrets: secretResolver{m.config.SecretFiles, m.units}, Transport: notify.NewTransport(), Now: m.clock,
		Logger: m.logger.With("component", "notify"),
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

// secretResolver resolves the secrets that cluster.yaml uses for notifications and the ACME
// account.
type secretResolver struct {
	files secretFiles
	units agent.Keys
}

var _ notify.Secrets = secretResolver{}

// Secret implements notify.Secrets. The secret is an encrypted value, or a name from secret_files
// in jacod.yaml.
func (s secretResolver) Secret(ctx context.Context, secret string) ([]byte, error) {
	if !desired.IsEncrypted(secret) {
		return s.files.secret(secret)
	}
	return s.units.Decrypt(ctx, secret)
}

// secretFiles maps secret names to the paths of files on this node.
type secretFiles map[string]string

// maxSecretFile is the maximum number of bytes read from a secret file.
const maxSecretFile = 64 << 10

// secret reads the named file on every call, so that changing a secret needs no restart.
func (s secretFiles) secret(name string) ([]byte, error) {
	path := s[name]
	if path == "" {
		return nil, fmt.Errorf("this node has no secret with that name; set secret_files.%s in its jacod.yaml", name)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("secret_files.%s: %w", name, err)
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSecretFile))
	if err != nil {
		return nil, fmt.Errorf("secret_files.%s: %w", name, err)
	}
	return data, nil
}
