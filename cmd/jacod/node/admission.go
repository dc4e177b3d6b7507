package node

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/desired"
)

// admissionService admits nodes, and gives tokens out.
type admissionService struct {
	member *member
}

var (
	_ rpc.JoinServer  = admissionService{}
	_ rpc.ReadTokens  = admissionService{}
	_ rpc.TokenIssuer = admissionService{}
)

// Hello implements rpc.JoinServer.
func (d admissionService) Hello(ctx context.Context, id string) (*rpc.HelloResult, error) {
	m := d.member
	token := d.token(ctx, id)
	if err := rpc.CheckOffer(token, id, m.clock()); err != nil {
		return nil, err
	}
	meta := m.state.Read().Meta()
	if meta == nil {
		return nil, errors.New("this node does not know its cluster yet: ask another one")
	}
	return &rpc.HelloResult{
		ClusterID: meta.ID, ClusterName: meta.Name, Authority: meta.CA, Checkpoint: token.Checkpoint, Branch: meta.Repo.Branch, Pool: meta.Pool, Now: m.clock(),
	}, nil
}

// Join implements rpc.JoinServer.
func (d admissionService) Join(ctx context.Context, request *rpc.JoinRequest) (*rpc.Admission, error) {
	m := d.member
	if t := m.term.Load(); t != nil {
		return t.admit(ctx, request)
	}
	leader, _, err := m.consensus.WaitLeader(ctx)
	if err != nil {
		return nil, fmt.Errorf("no leader can admit a node now: %w", err)
	}
	if leader == m.info.Node {
		return nil, m.notLeader()
	}
	return m.peers.Join(ctx, leader, request)
}

// Renew implements rpc.JoinServer. Any voter can.
func (d admissionService) Renew(_ context.Context, node string, public ed25519.PublicKey) ([]byte, error) {
	authority, err := d.member.authority()
	if err != nil {
		return nil, err
	}
	return authority.Issue(node, public, d.member.clock(), rand.Reader)
}

// authority opens the cluster's authority, which is sealed to voters.
func (m *member) authority() (*identity.Authority, error) {
	snapshot := m.state.Read()
	item, found := snapshot.Sealed(identity.AuthorityItem)
	meta := snapshot.Meta()
	if !found || meta == nil {
		return nil, errors.New("this node does not have the cluster's authority: ask a voter")
	}
	key, err := m.identity.Open(item)
	if err != nil {
		return nil, err
	}
	return identity.ParseAuthority(meta.CA, key)
}

// admit makes a stranger with a token a member. The certificate is issued
// before the log has the node: one that nobody knows opens nothing.
func (t *term) admit(ctx context.Context, request *rpc.JoinRequest) (*rpc.Admission, error) {
	m := t.member
	snapshot := m.state.Read()
	var stored *cluster.Token
	if token, found := snapshot.Token(request.TokenID); found {
		stored = &token
	}
	if err := rpc.CheckToken(stored, request.TokenID, request.Secret, cluster.TokenJoin, m.clock()); err != nil {
		return nil, err
	}
	if view := m.verifier.View(); view != nil && view.Cluster.Nodes[request.Name].Availability == desired.NodeRemoved {
		return nil, fmt.Errorf("%w: cluster.yaml says that node %s is removed: take that out with a signed commit first", cluster.ErrInvalid, request.Name)
	}
	t.admitting.Lock()
	defer t.admitting.Unlock()
	if err := t.readsLog(request); err != nil {
		return nil, err
	}
	authority, err := m.authority()
	if err != nil {
		return nil, err
	}
	key, err := publicKeyHash(request.PublicKey)
	if err != nil {
		return nil, err
	}
	old, replaced := snapshot.Node(request.Name)
	if replaced && old.CertificateKey != key && old.State == cluster.NodeDown {
		if err := t.retire(ctx, request.Name); err != nil {
			return nil, err
		}
	}
	certificate, err := authority.Issue(request.Name, request.PublicKey, m.clock(), rand.Reader)
	if err != nil {
		return nil, err
	}
	err = m.proposeHere(ctx, &cluster.AdmitNode{Token: request.TokenID, Node: cluster.Node{
		Name: request.Name, Address: request.Address, CertificateKey: key, SealKey: request.SealKey,
		State: cluster.NodeNotReady, Reason: "joining", Version: request.Version,
	}})
	if err != nil {
		return nil, err
	}
	m.logger.Info("node admitted", "node", request.Name, "address", request.Address, "token", request.TokenID)
	poke(t.wake)
	return &rpc.Admission{Certificate: certificate, Members: memberKeys(m.state.Read().Nodes())}, nil
}

// publicKeyHash is identity.KeyHash of a key that has no certificate yet.
func publicKeyHash(key ed25519.PublicKey) ([32]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return [32]byte{}, fmt.Errorf("encode public key: %w", err)
	}
	return sha256.Sum256(der), nil
}

// renewEvery is how often it is looked whether the certificate ends soon.
const renewEvery = time.Hour

// renew has this node's certificate issued anew long before it ends, or as soon
// as possible after.
func (m *member) renew(ctx context.Context) error {
	store := datadir.Identity(m.config.DataDir, m.clock)
	for {
		wait := renewEvery
		if m.identity.NeedsRenewal(m.clock()) {
			if err := m.renewOnce(ctx, store); err != nil {
				m.logger.Warn("certificate was not renewed yet", "ends", m.identity.NotAfter(), "error", err)
				wait = time.Minute
			} else {
				m.logger.Info("certificate renewed", "ends", m.identity.NotAfter())
			}
		}
		if !pause(ctx, wait) {
			return nil
		}
	}
}

func (m *member) renewOnce(ctx context.Context, store *identity.Store) error {
	if authority, err := m.authority(); err == nil {
		return store.Renew(m.identity, authority)
	}
	var errs []error
	for _, peer := range m.known() {
		if peer.Name == m.info.Node {
			continue
		}
		certificate, err := m.joinClient(peer.Address).Renew(ctx, m.identity)
		if err == nil {
			return store.Replace(m.identity, certificate)
		}
		errs = append(errs, err)
	}
	return fmt.Errorf("ask every member: %w", errors.Join(errs...))
}

func (m *member) joinClient(address string) *rpc.JoinClient {
	client := rpc.NewJoinClient(address, m.clock)
	client.Dial = m.machine.Dial
	return client
}
