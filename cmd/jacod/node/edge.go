package node

import (
	"context"
	"crypto/rand"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node/certstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/edgefeed"
)

// duplicateEventWindow is how many of the newest audit entries are searched for a duplicate of an
// event. If the edge resends an event, the original is recent.
const duplicateEventWindow = 1000

// openFeed creates the member's connection to the edge.
func (m *member) openFeed() error {
	deps := m.feedDeps()
	if m.config.Edge.Start {
		var err error
		if deps.Launcher, err = host.NewLauncher(m.config.Path, m.config.Version, m.clock, deps.Logger); err != nil {
			return err
		}
	}
	m.feed = edgefeed.New(deps)
	return nil
}

func (m *member) feedDeps() edgefeed.Deps {
	var cache edgestate.Cache // the feed calls Build from one goroutine
	return edgefeed.Deps{
		Node: m.info.Node, Version: m.config.Version, Socket: m.config.Edge.Socket, Dial: m.machine.Edge, Current: m.catchUp.forEdge, Alone: m.isolation.first,
		Changed: func() (state, view <-chan struct{}) { return m.state.Changed(), guardedViews{m.guard}.Changed() },
		Index:   func() uint64 { return m.state.Read().Index() },
		Claim: func() uint64 {
			if view := m.guard.views.View(); view != nil {
				return view.Claim
			}
			return 0
		},
		Build: func(overlay []cluster.ReplicaReport, before *edgestate.State) (edgestate.State, bool) {
			snapshot := m.state.Read()
			if m.guard.edgeProblem(snapshot) != nil {
				return edgestate.State{}, false
			}
			state, known := cache.Build(snapshot, m.guard.views.View(), m.info.Node, overlay, before)
			state.LocalEndpoint = m.addresses.IsLocal(snapshot)
			return state, known
		},
		Clean:       func() uint64 { return m.agent.CleanIndex() },
		LastRelease: func() uint64 { return m.state.Read().LastRelease() },
		MeshNode:    func() (cluster.MeshNode, bool) { return m.state.Read().MeshNode(m.info.Node) },
		ReportMesh: func(ctx context.Context, r cluster.ReportMesh) error {
			// The log rejects all entries until the cluster is initialized.
			if err := m.raftLog.WaitInitialized(ctx); err != nil {
				return err
			}
			return m.raftLog.Propose(ctx, &r)
		},
		Record: reporter{m}.Record, Recorded: m.isRecorded, Beat: m.heartbeats.trigger,
		OnTrial: func() bool { return m.upgradeStatus().OnTrial() },
		Clock:   m.clock, Jitter: m.machine.Random, Logger: m.logger.With("component", "feed"),
	}
}

// isRecorded reports whether the event is among the newest entries of the audit log.
func (m *member) isRecorded(event cluster.Event) bool {
	snapshot := m.state.Read()
	head := snapshot.AuditHead().Number
	for old, err := range snapshot.Events(head-min(head, duplicateEventWindow), true) {
		if err != nil {
			return false // a duplicate is better than a lost event
		}
		if old.Event == event {
			return true
		}
	}
	return false
}

// newCertificateStore returns the certificate storage that the member serves to the edge.
func (m *member) newCertificateStore() *certstore.Store {
	return certstore.New(certstore.Deps{
		Node: m.info.Node, Socket: m.config.Edge.Socket, Serve: m.machine.Certificates, State: m.state, ViewChanged: m.verifier.Changed, Open: m.identity.Open,
		Recipients: m.ingressKeys, UserCertificate: m.secrets.UserCertificate, PasswordFile: m.secrets.PasswordFile,
		Secret: m.secrets.IngressSecret, Propose: m.raftLog.Propose, ReadIndex: m.raftLog.ReadIndex, ReadTimeout: certstore.DefaultReadTimeout,
		Random: func(b []byte) error { _, err := rand.Read(b); return err },
		Clock:  m.clock, Jitter: m.machine.Random, Logger: m.logger.With("component", "certificates"),
	})
}

// ingressKeys returns the encryption keys of the ingress nodes in this node's view, by name. It
// returns nil if there is no view yet.
func (m *member) ingressKeys() map[string]string {
	view, keys := m.verifier.View(), map[string]string{}
	if view == nil {
		return nil
	}
	for _, node := range m.state.Read().Nodes() {
		if isIngress(view, node.Name) && node.SealKey != "" {
			keys[node.Name] = node.SealKey
		}
	}
	return keys
}

// isIngress reports whether the view makes the named node an ingress node.
func isIngress(view *verified.View, name string) bool {
	return view != nil && view.Cluster.IngressNode(name)
}
