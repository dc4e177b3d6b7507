package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// Commits of the fake cluster.
var (
	commitA = strings.Repeat("a1", 20)
	commitB = strings.Repeat("b2", 20)
	commitC = strings.Repeat("c3", 20)
)

// fakeMember serves an in-memory cluster whose status is selected from states.
type fakeMember struct {
	signed *signedlog.Cluster
	asked  chan struct{} // holds a value once Status has been called

	mu      sync.Mutex // guards the fields below
	state   string
	changed chan struct{} // closed and replaced at each change

	server *rpc.Server // set by serve
}

var (
	_ rpc.Member      = (*fakeMember)(nil)
	_ rpc.Log         = (*fakeMember)(nil)
	_ rpc.Initializer = (*fakeMember)(nil)
	_ rpc.Joiner      = (*fakeMember)(nil)
	_ rpc.TokenIssuer = (*fakeMember)(nil)
)

func newFakeMember(signed *signedlog.Cluster) *fakeMember {
	return &fakeMember{signed: signed, asked: make(chan struct{}, 1), changed: make(chan struct{})}
}

// run calls serve in a goroutine and stops it when the script ends.
func (m *fakeMember) run(ts *testscript.TestScript, serve func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- serve(ctx) }()
	ts.Defer(func() {
		cancel()
		<-ended
	})
}

// setState switches the cluster to the named state.
func (m *fakeMember) setState(state string) error {
	if states[state] == nil {
		return fmt.Errorf("no state %s", state)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = state
	close(m.changed)
	m.changed = make(chan struct{})
	return nil
}

func (m *fakeMember) currentState() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// Init implements rpc.Initializer.
func (m *fakeMember) Init(_ context.Context, r *rpc.InitRequest) (*rpc.InitResult, error) {
	lines := []string{fmt.Sprintf("name %s, branch %s, anchor %s", r.ClusterName, r.Branch, r.Anchor)}
	for _, s := range r.Signers {
		lines = append(lines, fmt.Sprintf("signer %s: %d bytes", s.Name, len(s.Key)))
	}
	lines = append(lines, fmt.Sprintf("ssh key %d, token %d, known hosts %d bytes", len(r.SSHKey), len(r.Token), len(r.KnownHosts)))
	if r.Merges != "" {
		lines = append(lines, fmt.Sprintf("merges %s, forge key %d bytes", r.Merges, len(r.ForgeKey)))
	}
	return &rpc.InitResult{ClusterID: "0123456789abcdef", Repo: r.Repo, Branch: r.Branch, Anchor: r.Anchor, Lines: lines}, nil
}

// Restore implements rpc.Initializer.
func (m *fakeMember) Restore(_ context.Context, _ string, r *rpc.RestoreRequest) (*rpc.RestoreResult, error) {
	if r.Confirmed {
		return &rpc.RestoreResult{Backup: r.Backup, Lines: []string{"Node node-3 leads the cluster, from backup " + r.Backup}}, nil
	}
	return &rpc.RestoreResult{Backup: "k1", Lines: []string{fmt.Sprintf("Found %s, target of %d bytes", r, len(r.Target))}}, nil
}

// newFakeToken returns a token that is the same in every test run.
func newFakeToken(kind cluster.TokenKind, authority [32]byte) (rpc.Token, error) {
	return rpc.NewToken(rand.NewChaCha8([32]byte{1}), kind, authority, [32]byte{0xc4})
}

// IssueToken implements rpc.TokenIssuer.
func (m *fakeMember) IssueToken(_ context.Context, _ string, r rpc.TokenRequest) (*rpc.IssuedToken, error) {
	if m.currentState() == "leaderless" {
		return nil, &rpc.NotLeaderError{}
	}
	token, err := newFakeToken(r.Kind, [32]byte{0xca})
	stored := cluster.Token{ID: token.ID, Kind: r.Kind, Name: r.Name}
	issued := &rpc.IssuedToken{Token: token, ExpiresAt: signedlog.Noon.Add(r.TTL), Name: stored.DisplayName(),
		Owner: r.Owner}
	if r.Owner == "" && r.Login == "bob" {
		issued.Owner = r.Login
	}
	return issued, err
}

// RevokeToken implements rpc.TokenIssuer.
func (m *fakeMember) RevokeToken(_ context.Context, _, nameOrID string) (*rpc.RevokedToken, error) {
	if nameOrID != "ci" {
		return nil, fmt.Errorf("token %q %w", nameOrID, cluster.ErrNotFound)
	}
	return &rpc.RevokedToken{ID: "00000000000000aa", Name: nameOrID, Kind: cluster.TokenRead}, nil
}

// Recipient implements rpc.Recipients.
func (m *fakeMember) Recipient(_ context.Context, query rpc.RecipientQuery) (rpc.Recipient, error) {
	if m.currentState() == "leaderless" {
		return rpc.Recipient{}, errors.New("no voter answers")
	}
	return rpc.Recipient{Key: "age1recipientof" + query.Unit}, nil
}

// JoinCluster implements rpc.Joiner.
func (m *fakeMember) JoinCluster(_ context.Context, r *rpc.JoinClusterRequest) (*rpc.JoinClusterResult, error) {
	if r.Token.ID == "" && m.currentState() == "" {
		return nil, rpc.ErrNotInitialized
	}
	if r.Server == "10.0.0.9:7000" {
		return nil, fmt.Errorf("%s refused: %w: token %s was used by node node-2", r.Server, cluster.ErrToken, r.Token.ID)
	}
	if m.currentState() != "" {
		return nil, errors.New("this node belongs to cluster 0123456789abcdef already")
	}
	return &rpc.JoinClusterResult{
		ClusterID: "0123456789abcdef", ClusterName: "test", Node: "node-2", Lines: []string{"by " + r.Server + " with " + r.Token.String()},
	}, nil
}

// Status implements rpc.Member.
func (m *fakeMember) StatusOf([]string) *status.Status { return m.Status() }

func (m *fakeMember) Status() *status.Status {
	st := fullStatus()
	if m.currentState() == "signed" {
		st.Sync.Anchor = m.signed.Anchor.String()
	}
	states[m.currentState()](st)
	outcomes.Derive(st)
	select {
	case m.asked <- struct{}{}:
	default:
	}
	return st
}

// Changed implements rpc.Member.
func (m *fakeMember) Changed() (state, view <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changed, nil
}

// Refresh implements rpc.Member. The branch contains a revision only if it is a prefix of the head.
// In the state "leaderless", Refresh blocks until ctx is done.
func (m *fakeMember) Refresh(ctx context.Context, revision string) (string, bool, error) {
	if m.currentState() == "leaderless" {
		<-ctx.Done()
		return "", false, fmt.Errorf("no leader: %w", ctx.Err())
	}
	head := m.Status().Sync.Head
	return head, revision != "" && strings.HasPrefix(head, revision), nil
}

// CommitsSince implements rpc.Member.
func (m *fakeMember) CommitsSince(string, string) []verified.BranchCommit { return nil }

// MoveRepository implements rpc.Member.
func (m *fakeMember) MoveRepository(_ context.Context, _ string, request *rpc.MoveRequest) ([]string, error) {
	return []string{fmt.Sprintf("url %q key %q token %q hosts %q", request.URL, request.SSHKey, request.Token, request.KnownHosts)}, nil
}

// Recover implements rpc.Member. It reports node-1 and node-2 as lost.
func (m *fakeMember) Recover(_ context.Context, _ string, request *rpc.RecoverRequest) (*rpc.RecoverResult, error) {
	lost := []string{"node-1", "node-2"}
	if !request.Confirmed {
		return &rpc.RecoverResult{Lost: lost, Lines: []string{"Cut off for good: node-1, node-2."}}, nil
	}
	if !slices.Equal(request.Lost, lost) {
		return nil, errors.New("others are lost")
	}
	return &rpc.RecoverResult{Lost: lost, Lines: []string{"Node node-3 leads the cluster."}}, nil
}

// BackupKeys implements rpc.Member.
func (m *fakeMember) BackupKeys(context.Context, string) ([]rpc.BackupKey, error) {
	keys := []rpc.BackupKey{{Target: "main", Password: "abc"}, {Target: "nas", Password: "def", Previous: []string{"old"}}}
	if m.currentState() == "undecryptable" {
		keys[0] = rpc.BackupKey{Target: "main", Problem: "wrong recipient"}
	}
	return keys, nil
}

// Reanchor implements rpc.Member. It accepts only commitB.
func (m *fakeMember) Reanchor(_ context.Context, operator string, commit signing.Hash) (*rpc.ReanchorResult, error) {
	if commit.String() != commitB {
		return nil, fmt.Errorf("reanchor at %s: %w", commit.Short(), rpc.ErrNotFound)
	}
	return &rpc.ReanchorResult{TrustVersion: 2, Root: []string{"alice"}, Lines: []string{"trusted by the word of " + operator}}, nil
}

// Trace implements rpc.Member.
func (m *fakeMember) Trace(_ context.Context, id string) (*proof.TraceReport, error) {
	if id != "c0ffee" {
		return nil, fmt.Errorf("no container or replica %s: %w", id, rpc.ErrNotFound)
	}
	return &proof.TraceReport{
		Container: "c0ffee", Replica: "r1", Node: "node-1", Deployment: "shop", Service: "api", Slot: 1,
		CreatedAt: signedlog.Noon,
		Facts: []proof.Fact{
			{Name: "container", Value: "c0ffee", Source: proof.FactReported},
			{Name: "signers", Value: "alice SHA256:abc", Source: proof.FactSigned},
		},
	}, nil
}

// Plan implements rpc.Member. It plans against a cluster that has accepted acceptedFiles.
func (m *fakeMember) Plan(ctx context.Context, files []rpc.PlanFile) ([]byte, error) {
	return planFor(ctx, files)
}

// Export implements rpc.Member.
func (m *fakeMember) Export(_ context.Context, w io.Writer) error {
	_, err := w.Write(m.signed.Bundle)
	return err
}

// auditRecords is the audit log of the fake cluster.
var auditRecords = []cluster.AuditRecord{
	{Number: 1, Index: 3, Time: signedlog.Noon, Type: string(cluster.KindInitCluster), Actor: "operator uid:0@node-1", Message: "cluster test"},
	{Number: 2, Index: 4, Time: signedlog.Noon.Add(time.Minute), Type: string(cluster.KindPutObjects), Actor: "node node-1", Message: "12 objects"},
	{Number: 3, Index: 5, Time: signedlog.Noon.Add(2 * time.Minute), Type: string(cluster.KindAdvanceRevision), Actor: "node node-1", Revision: commitA, Message: "claim 1"},
	{Number: 4, Index: 6, Time: signedlog.Noon.Add(3 * time.Minute), Type: string(cluster.EventInvalid), Actor: "node node-1", Deployment: "shop",
		Service: "api", Node: "node-1", Revision: commitB, Message: "compose.yaml:3: no\nsecond line"},
	{Number: 5, Index: 7, Time: signedlog.Noon.Add(time.Hour), Type: string(cluster.KindApplyPlan), Actor: "node node-1", Message: "stop 1", Outcome: "node moved on"},
}

// Audit implements rpc.Log.
func (m *fakeMember) Audit(_ context.Context, f cluster.AuditFilter, _ bool, each func(cluster.AuditRecord) error) error {
	sent := 0
	for _, r := range auditRecords {
		if r.Number <= f.After || r.Time.Before(f.Since) || f.Type != "" && r.Type != f.Type || f.Deployment != "" && r.Deployment != f.Deployment ||
			!strings.HasPrefix(r.Revision, f.Revision) || f.Actor != "" && r.Actor != f.Actor || f.Limit > 0 && sent == f.Limit {
			continue
		}
		if slices.Contains(f.Hide, r.Type) || f.Before > 0 && r.Number >= f.Before {
			continue
		}
		sent++
		if err := each(r); err != nil {
			return err
		}
	}
	return nil // return even when following, so that scripts need not kill jaco
}

// Usage implements rpc.Log.
func (m *fakeMember) Usage(_ context.Context, deployment string) (*status.Usage, error) {
	usage := &status.Usage{Deployment: deployment, Replicas: []status.ReplicaUsage{}, Routes: []status.RouteUsage{}, Missing: []string{"n2"}}
	if start := time.Now().UTC().Truncate(time.Minute).Add(-3 * time.Minute); deployment == "shop" {
		usage.Replicas = append(usage.Replicas,
			// Slot api.1 has had three replicas: a replaced one, the current one and a failed update.
			status.ReplicaUsage{Service: "api", Slot: 1, Node: "n3", Start: start.Add(-time.Hour), CPU: []float64{0.5}, Memory: []int64{5 << 20}},
			status.ReplicaUsage{Service: "api", Slot: 1, Node: "n1", Start: start, CPU: []float64{1.5, -1, 0.25}, Memory: []int64{3 << 20, -1, 1 << 20}},
			status.ReplicaUsage{Service: "api", Slot: 1, Node: "n4", Start: start.Add(time.Minute), CPU: []float64{0.1}, Memory: []int64{2 << 20}},
			status.ReplicaUsage{Service: "db", Slot: 1, Node: "n1", Start: start.Add(-time.Hour), CPU: []float64{-1}, Memory: []int64{1 << 20}})
		usage.Routes = append(usage.Routes, status.RouteUsage{Service: "api", Domain: "shop.example", Path: "/", Node: "n1", Start: start, Requests: []int64{90, 5, 7}, Errors: []int64{0, 2, 0}})
	}
	return usage, nil
}

// Lines implements rpc.Log.
func (m *fakeMember) Lines(_ context.Context, r rpc.LogsRequest, each func(rpc.LogLine) error) error {
	if r.Deployment != "shop" {
		return fmt.Errorf("no container of %s: %w", r.Deployment, rpc.ErrNotFound)
	}
	if r.Since.Equal(failedBackupStart) {
		return each(rpc.LogLine{Service: "db", Replica: "backup-data", Text: []byte(`relation "orders" already exists`)})
	}
	for i, line := range []rpc.LogLine{
		{Service: "api", Slot: 1, Text: []byte("one")}, {Service: "api", Slot: 2, Text: []byte("two"), Stderr: true}, {Service: "db", Slot: 1, Text: []byte("three")},
	} {
		if r.Service != "" && r.Service != line.Service || r.Tail >= 0 && i >= r.Tail {
			continue
		}
		if match, err := r.Matcher(); err != nil || !match(line.Text) {
			continue
		}
		if err := each(line); err != nil {
			return err
		}
	}
	return each(rpc.LogLine{Service: "n2", Text: []byte("lines of this node are missing: it sleeps"), Notice: true})
}

// Position implements rpc.Member.
func (m *fakeMember) Position() rpc.Position {
	return rpc.Position{Rules: signing.RulesNewest, Version: fullStatus().Cluster.Version}
}
