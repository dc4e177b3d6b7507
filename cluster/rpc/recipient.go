package rpc

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Recipients provides the public keys to which secrets are encrypted.
type Recipients interface {
	Recipient(ctx context.Context, query RecipientQuery) (Recipient, error)
}

// RecipientQuery asks for the key of a deployment, which need not exist yet.
type RecipientQuery struct {
	// Unit is a deployment, identity.ClusterUnit or identity.BackupUnit.
	Unit string
	// FileName and File are optional. They are a SOPS file that the node tries to decrypt.
	FileName string
	File     []byte
}

// Recipient describes the key of a unit.
type Recipient struct {
	// Key is the age recipient for new secrets.
	Key string
	// Earlier lists the recipients that a rotation of the cluster secret is replacing.
	Earlier []string
	// Checked is set if the node has tried to decrypt the file.
	Checked bool
	// Opens is set if the unit's key decrypts the file, and the file's MAC is valid.
	Opens bool
}

func (q RecipientQuery) message() *jacov1.RecipientRequest {
	return &jacov1.RecipientRequest{Unit: q.Unit, FileName: q.FileName, File: q.File}
}

func recipientFrom(m *jacov1.RecipientResponse) Recipient {
	return Recipient{Key: m.GetRecipient(), Earlier: m.GetEarlier(), Checked: m.GetChecked(), Opens: m.GetOpens()}
}

// maxFileName limits RecipientQuery.FileName, in bytes.
const maxFileName = 4096

// serveRecipient answers a request of the Control or the Peer service.
func serveRecipient(ctx context.Context, recipients Recipients, in *jacov1.RecipientRequest) (*jacov1.RecipientResponse, error) {
	if err := CheckUnit(in.GetUnit()); err != nil && in.GetUnit() != identity.BackupUnit {
		return nil, toStatus(err)
	}
	if len(in.GetFileName()) > maxFileName {
		return nil, toStatus(fmt.Errorf("%w: the file name is too long", cluster.ErrInvalid))
	}
	r, err := recipients.Recipient(ctx, RecipientQuery{Unit: in.GetUnit(), FileName: in.GetFileName(), File: in.GetFile()})
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.RecipientResponse{Recipient: r.Key, Earlier: r.Earlier, Checked: r.Checked, Opens: r.Opens}, nil
}

// Recipient implements the Control service.
func (s *Server) Recipient(ctx context.Context, in *jacov1.RecipientRequest) (*jacov1.RecipientResponse, error) {
	member, err := s.attachedFor(ctx, in.GetUnit())
	if err != nil {
		return nil, err
	}
	return serveRecipient(ctx, member, in)
}

// Recipient implements the Peer service.
func (s *peerServer) Recipient(ctx context.Context, in *jacov1.RecipientRequest) (*jacov1.RecipientResponse, error) {
	return serveRecipient(ctx, s.network.Secrets, in)
}

// Recipient returns the age public key to which the secrets of a RecipientQuery.Unit are encrypted.
func (c *Client) Recipient(ctx context.Context, unit string) (string, error) {
	r, err := c.QueryRecipient(ctx, RecipientQuery{Unit: unit})
	return r.Key, err
}

// QueryRecipient describes the key of a unit.
func (c *Client) QueryRecipient(ctx context.Context, query RecipientQuery) (Recipient, error) {
	out, err := c.api.Recipient(ctx, query.message())
	if err != nil {
		return Recipient{}, c.explain(err)
	}
	return recipientFrom(out), nil
}

// Recipient passes a query on to a voter.
func (p *Peers) Recipient(ctx context.Context, node string, query RecipientQuery) (Recipient, error) {
	var out *jacov1.RecipientResponse
	err := p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Recipient(ctx, query.message())
		return err
	})
	return recipientFrom(out), err
}
