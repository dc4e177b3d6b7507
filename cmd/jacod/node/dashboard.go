package node

import (
	"context"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/dashboard"
	"github.com/jaco-sh/jaco/cmd/jacod/node/metrics"
	"github.com/jaco-sh/jaco/cmd/jacod/node/tokens"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// dashboardSource gives the dashboard read-only access to this node.
type dashboardSource struct{ *Node }

var _ dashboard.Source = dashboardSource{}

// Changed implements dashboard.Source.
func (r dashboardSource) Changed() (state, view <-chan struct{}) {
	if m := r.member.Load(); m != nil {
		return m.api.Changed()
	}
	return nil, nil
}

// Audit implements dashboard.Source.
func (r dashboardSource) Audit(ctx context.Context, filter cluster.AuditFilter, each func(cluster.AuditRecord) error) error {
	if m := r.member.Load(); m != nil {
		return m.api.Audit(ctx, filter, false, each)
	}
	return nil
}

// Revisions implements dashboard.History.
func (r dashboardSource) Revisions(ctx context.Context, query history.Query) *history.Page {
	if m := r.member.Load(); m != nil {
		return m.verifier.Revisions(ctx, query)
	}
	return &history.Page{}
}

// TraceRevision implements dashboard.History.
func (r dashboardSource) TraceRevision(ctx context.Context, revision string, nodes []status.Node) (*proof.RevisionTrace, error) {
	m := r.member.Load()
	id, err := signing.ParseHash(revision)
	if m == nil || err != nil {
		return nil, cluster.ErrNotFound
	}
	commits := make([]proof.NodeCommit, len(nodes))
	for i := range nodes {
		commits[i] = proof.NodeCommit{Name: nodes[i].Name, Accepted: nodes[i].Accepted}
	}
	return proof.TraceRevision(m.state.Read().Fetching(ctx), m.verifier.View(), commits, id)
}

// ProveEntry implements dashboard.History.
func (r dashboardSource) ProveEntry(ctx context.Context, number uint64) (*cluster.EntryProof, error) {
	if m := r.member.Load(); m != nil {
		return cluster.ProveEntry(m.state.Read().Fetching(ctx), number)
	}
	return nil, cluster.ErrNotFound
}

// LastLines implements dashboard.History.
func (r dashboardSource) LastLines(ctx context.Context, deployment, service string, tail int, each func(dashboard.LogLine) error) error {
	return r.Logs(ctx, rpc.LogsRequest{Deployment: deployment, Service: service, Tail: tail}, func(line rpc.LogLine) error {
		return each(dashboard.LogLine{Time: line.Time, Service: line.Service, Slot: line.Slot, Replica: line.Replica, Stderr: line.Stderr, Text: string(line.Text)})
	})
}

// CheckToken implements dashboard.Tokens.
func (r dashboardSource) CheckToken(ctx context.Context, text string) (*cluster.Token, error) {
	token, err := rpc.ParseToken(text)
	if err == nil {
		err = token.WantKind(cluster.TokenRead)
	}
	if err != nil {
		return nil, err
	}
	m := r.member.Load()
	if m == nil {
		return nil, rpc.ErrNotInitialized
	}
	return m.tokens.Check(ctx, token.ID, token.Secret)
}

// UserScope implements dashboard.Tokens.
func (r dashboardSource) UserScope(email string, groups []string) (desired.ReadScope, bool) {
	if m := r.member.Load(); m != nil {
		if view := m.verifier.View(); view != nil && view.Cluster.Ingress != nil && view.Cluster.Ingress.Dashboard != nil {
			return view.Cluster.DashboardAccess.ScopeOf(email, groups)
		}
	}
	return desired.ReadScope{}, false
}

// Review implements dashboard.History.
func (r dashboardSource) Review(ctx context.Context, unit string) (*review.Review, error) {
	if m := r.member.Load(); m != nil {
		return m.repo.Review(ctx, unit)
	}
	return nil, rpc.ErrNotInitialized
}

// RecheckToken implements dashboard.Tokens.
func (r dashboardSource) RecheckToken(id string) error {
	m := r.member.Load()
	if m == nil {
		return rpc.ErrNotInitialized
	}
	return m.tokens.Recheck(id)
}

// serveDashboard serves the Unix sockets to which the edge proxies the dashboard route of cluster.yaml.
func (d *Node) serveDashboard(ctx context.Context, pages *dashboard.Dashboard) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return d.serveTokenDashboard(ctx, pages) })
	group.Go(func() error { return d.serveTrustedDashboard(ctx, pages) })
	return group.Wait()
}

// serveTrustedDashboard serves the dashboard to users who have passed the edge's OIDC login.
func (d *Node) serveTrustedDashboard(ctx context.Context, pages *dashboard.Dashboard) error {
	listener, err := d.machine.ListenSocket(ctx, d.config.TrustedDashboardSocket(), "")
	if err != nil { // not fatal for the node
		d.logger.Warn("cannot open the dashboard's OIDC socket; `login: oidc` will not work", "error", err)
		return nil
	}
	return metrics.Serve(ctx, listener, pages.Trusted(), d.logger)
}

// serveTokenDashboard serves the dashboard and the read API to clients with a read token.
func (d *Node) serveTokenDashboard(ctx context.Context, pages *dashboard.Dashboard) error {
	listener, err := d.machine.ListenSocket(ctx, d.config.DashboardSocket(), "")
	if err != nil { // not fatal for the node
		d.logger.Warn("cannot open the dashboard's socket; the dashboard route will not work", "error", err)
		return nil
	}
	return d.control.ServeIngress(ctx, listener, ingressTokens{d}, func(ctx context.Context, listener net.Listener) error {
		return metrics.Serve(ctx, listener, pages.Remote(), d.logger)
	})
}

// Logs passes the log lines of a deployment to the callback, as `jaco status logs` shows them. The
// callback is never called concurrently. If request.Follow is set, Logs continues to stream new
// lines.
func (r dashboardSource) Logs(ctx context.Context, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	m := r.member.Load()
	if m == nil {
		return rpc.ErrNotInitialized
	}
	return m.api.Lines(ctx, request, each)
}

// Usage returns a deployment's resource usage over the last day, on all nodes.
func (r dashboardSource) Usage(ctx context.Context, deployment string) (*status.Usage, error) {
	m := r.member.Load()
	if m == nil {
		return nil, rpc.ErrNotInitialized
	}
	return m.api.Usage(ctx, deployment)
}

// ingressTokens verifies the tokens of readers on the dashboard's domain. Unlike the control port,
// that domain is served while the node is still starting.
type ingressTokens struct{ node *Node }

var _ rpc.ReadTokens = ingressTokens{}

// Check implements rpc.ReadTokens.
func (t ingressTokens) Check(ctx context.Context, id string, secret rpc.Secret) (*cluster.Token, error) {
	m := t.node.member.Load()
	if m == nil {
		return nil, rpc.ErrStarting
	}
	token, err := m.tokens.Check(ctx, id, secret)
	if errors.Is(err, tokens.ErrNotCurrent) {
		err = fmt.Errorf("%w: %w", rpc.ErrStarting, err)
	}
	return token, err
}

// WaitRevoked implements rpc.ReadTokens.
func (t ingressTokens) WaitRevoked(ctx context.Context, id string) error {
	m := t.node.member.Load()
	if m == nil {
		return rpc.ErrStarting
	}
	return m.tokens.WaitRevoked(ctx, id)
}
