package rpc

import (
	"context"
	"crypto/ed25519"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// HelloResult describes the cluster to a node that is about to join. Authority (the CA certificate)
// and Checkpoint match the hashes in the join token.
type HelloResult struct {
	ClusterID   string
	ClusterName string
	Authority   []byte // PEM
	// Checkpoint is the verified state that the node pins. On the server, it is empty if the token
	// holds only the checkpoint's hash.
	Checkpoint []byte
	Branch     string
	// Pool is the part of the address pool that the member cuts off from the outside network. It is
	// zero for the default pool.
	Pool netip.Prefix
	// Now is the member's time, and is set only on the server. Way is the result of the clock and
	// connectivity check, and is set only on the client.
	Now time.Time
	Way Way
	// TokenHash, Members and Leader are set only on the server, for CheckAddress. Members omits the
	// nodes that are silent or stopping.
	TokenHash [32]byte
	Members   []MemberKey
	Leader    string
}

// JoinRequest is a node's request to become a member.
type JoinRequest struct {
	TokenID string
	Secret  Secret
	Name    string
	// Address is the host:port at which other nodes reach the node's control port.
	Address   string
	PublicKey ed25519.PublicKey
	SealKey   string // the node's age recipient
	Version   string // the node's jacod version
	// Format is the newest log format that the node can read. It is sent as gRPC metadata. Versions
	// that read only the first format do not send it.
	Format uint32
	// Proof is a signature over the request. It proves that the node holds the private key for
	// PublicKey.
	Proof []byte
}

// maxVersionLength limits the length of JoinRequest.Version.
const maxVersionLength = 128

// NewJoinRequest returns a signed join request for a candidate. Errors wrap ErrTokenKind or
// cluster.ErrInvalid.
func NewJoinRequest(token Token, candidate *identity.Candidate, name, address, version string) (*JoinRequest, error) {
	if err := token.WantKind(cluster.TokenJoin); err != nil {
		return nil, err
	}
	r := &JoinRequest{
		TokenID: token.ID, Secret: token.Secret, Name: name, Address: address,
		PublicKey: candidate.PublicKey(), SealKey: candidate.Recipient(), Version: version,
		Format: cluster.FormatNewest,
	}
	r.Proof = candidate.Prove(r.signedBytes(token.Authority))
	if err := r.Check(token.Authority); err != nil {
		return nil, err
	}
	return r, nil
}

// signedBytes returns the bytes that Proof signs: the request's fields and the hash of the
// cluster's CA, each prefixed with its length. Format is not included. Secret is not included
// either, because it is needed only to check the token. The encoding is part of the wire protocol
// and must not change.
func (r *JoinRequest) signedBytes(authority [32]byte) []byte {
	var message []byte
	for _, field := range [][]byte{
		[]byte(r.TokenID), []byte(r.Name), []byte(r.Address), r.PublicKey, []byte(r.SealKey), []byte(r.Version), authority[:],
	} {
		message = binary.BigEndian.AppendUint32(message, uint32(len(field)))
		message = append(message, field...)
	}
	return message
}

// VerifyProof checks that the holder of PublicKey signed these fields for the cluster with the
// given CA hash. Errors wrap cluster.ErrInvalid.
func (r *JoinRequest) VerifyProof(authority [32]byte) error {
	if !identity.VerifyProof(r.PublicKey, r.signedBytes(authority), r.Proof) {
		return fmt.Errorf("%w: the join request of node %q is not signed with its key, or is for another cluster", cluster.ErrInvalid, r.Name)
	}
	return nil
}

// Check validates the parts of the request that do not depend on the cluster state. Errors wrap
// cluster.ErrInvalid and include advice.
func (r *JoinRequest) Check(authority [32]byte) error {
	if err := identity.CheckNodeName(r.Name); err != nil {
		return fmt.Errorf("%w: %w: set name in jacod.yaml", cluster.ErrInvalid, err)
	}
	if err := checkAddress(r.Address); err != nil {
		return fmt.Errorf("%w: node %s cannot be reached at %q: %w: set advertise_address in jacod.yaml", cluster.ErrInvalid, r.Name, r.Address, err)
	}
	if err := identity.CheckRecipient(r.SealKey); err != nil {
		return fmt.Errorf("%w: node %s: %w", cluster.ErrInvalid, r.Name, err)
	}
	if len(r.Version) > maxVersionLength {
		return fmt.Errorf("%w: node %s: the version is too long (%d characters)", cluster.ErrInvalid, r.Name, len(r.Version))
	}
	return r.VerifyProof(authority)
}

// checkAddress returns an error unless address is a host:port that other machines could connect to.
func checkAddress(address string) error {
	host, err := splitServer(address)
	if err != nil {
		return err
	}
	if ip, err := netip.ParseAddr(host); err == nil && (ip.IsUnspecified() || ip.IsMulticast()) {
		return fmt.Errorf("%s is not the address of a single machine", host)
	}
	return nil
}

// splitServer validates a host:port address and returns the host.
func splitServer(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", fmt.Errorf("want HOST:PORT, such as 192.0.2.10:7000")
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return "", fmt.Errorf("want a port of 1 to 65535, such as 7000")
	}
	if host == "" {
		return "", fmt.Errorf("want a host before the port, such as 192.0.2.10:7000")
	}
	return host, nil
}

// CheckServer returns an error that wraps cluster.ErrInvalid unless server is a valid host:port
// address.
func CheckServer(server string) error {
	if _, err := splitServer(server); err != nil {
		return fmt.Errorf("%w: server %q: %w", cluster.ErrInvalid, server, err)
	}
	return nil
}

func (r *JoinRequest) message() *jacov1.JoinRequest {
	return &jacov1.JoinRequest{
		TokenId: r.TokenID, Secret: r.Secret[:], Name: r.Name, Address: r.Address, PublicKey: r.PublicKey,
		SealKey: r.SealKey, Proof: r.Proof, Version: r.Version,
	}
}

// formatHeader carries JoinRequest.Format.
const formatHeader = "jaco-format"

// withFormat adds r.Format to the outgoing metadata of ctx.
func (r *JoinRequest) withFormat(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, formatHeader, strconv.FormatUint(uint64(r.Format), 10))
}

// formatOf returns the log format in a call's metadata, or 0.
func formatOf(ctx context.Context) uint32 {
	if values := metadata.ValueFromIncomingContext(ctx, formatHeader); len(values) == 1 {
		if format, err := strconv.ParseUint(values[0], 10, 32); err == nil {
			return uint32(format)
		}
	}
	return 0
}

// joinRequest decodes and validates the result of JoinRequest.message.
func joinRequest(ctx context.Context, m *jacov1.JoinRequest, authority [32]byte) (*JoinRequest, error) {
	r := &JoinRequest{
		TokenID: m.GetTokenId(), Name: m.GetName(), Address: m.GetAddress(), PublicKey: m.GetPublicKey(),
		SealKey: m.GetSealKey(), Proof: m.GetProof(), Version: m.GetVersion(), Format: formatOf(ctx),
	}
	if copy(r.Secret[:], m.GetSecret()) != len(r.Secret) || len(m.GetSecret()) != len(r.Secret) {
		return nil, fmt.Errorf("%w: the token's secret has the wrong length (%d bytes)", cluster.ErrInvalid, len(m.GetSecret()))
	}
	if err := r.Check(authority); err != nil {
		return nil, err
	}
	return r, nil
}
