package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// PeerGrants serves secrets and backups from a voter to a non-voting node. The parameter node is
// the caller's name, taken from its certificate. A request for anything that verified.SecretGrants
// does not list for the caller returns an error that wraps ErrForbidden.
type PeerGrants interface {
	// Decrypt decrypts one value of cluster.yaml.
	Decrypt(ctx context.Context, node string, value ClusterValue) ([]byte, error)
	// RepositoryPasswords returns the passwords of a deployment's repositories, newest first.
	RepositoryPasswords(ctx context.Context, node string, of verified.BackupRepository) ([]string, error)
	// AccessBackups runs a backup request on the calling node's behalf, and writes the result to w.
	// It serves repositories whose passwords the caller is not given.
	AccessBackups(ctx context.Context, node string, request *BackupRequest, w io.Writer) error
}

// BackupAction is the operation of a BackupRequest.
type BackupAction string

// The actions of a BackupRequest. Nodes of different versions exchange these values.
const (
	BackupList            BackupAction = "list"
	BackupReadFiles       BackupAction = "read-files"
	BackupReadStream      BackupAction = "read-stream"
	BackupRemove          BackupAction = "remove"
	BackupSetVerification BackupAction = "set-verification"
)

// BackupRequest asks a voter to access the backups of one volume.
type BackupRequest struct {
	Action BackupAction
	Series verified.BackupSeries
	// Identity identifies the backup target as the caller found it. The voter must find the same
	// identity at the target.
	Identity string
	// SharedOnly limits the request to the shared repository at the top of the target, and excludes
	// the repositories of individual deployments.
	SharedOnly bool
	// IDs identifies the backups to act on. BackupRemove accepts several. The read actions and
	// BackupSetVerification need exactly one.
	IDs          []string
	Verification cluster.Verification
}

// DamagedBackupError is returned by AccessBackups if stored data is missing or wrong, so that
// asking again would not help.
type DamagedBackupError struct{ Message string }

// Error implements error.
func (e *DamagedBackupError) Error() string { return e.Message }

// errNoGrants is returned by a server whose Network has no Grants.
var errNoGrants = fmt.Errorf("%w: this node serves no secrets", ErrNotFound)

// ClusterValue is an encrypted value of cluster.yaml, with its purpose.
type ClusterValue struct {
	Encrypted string
	// ForBackups is set if the value is used as the credential of a backup target.
	ForBackups bool
}

// Decrypt implements the Peer service.
func (s *peerServer) Decrypt(ctx context.Context, in *jacov1.DecryptRequest) (*jacov1.DecryptResponse, error) {
	if s.network.Grants == nil {
		return nil, toStatus(errNoGrants)
	}
	plaintext, err := s.network.Grants.Decrypt(ctx, callerOf(ctx), ClusterValue{Encrypted: in.GetEncrypted(), ForBackups: in.GetForBackups()})
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.DecryptResponse{Plaintext: plaintext}, nil
}

// Decrypt asks a voter to decrypt a value of cluster.yaml that this node needs.
func (p *Peers) Decrypt(ctx context.Context, node string, value ClusterValue) ([]byte, error) {
	var out *jacov1.DecryptResponse
	err := p.call(ctx, node, "ask", shortCallTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.Decrypt(ctx, &jacov1.DecryptRequest{Encrypted: value.Encrypted, ForBackups: value.ForBackups})
		return err
	})
	return out.GetPlaintext(), err
}

// RepositoryPasswords implements the Peer service.
func (s *peerServer) RepositoryPasswords(ctx context.Context, in *jacov1.RepositoryPasswordsRequest) (*jacov1.RepositoryPasswordsResponse, error) {
	if s.network.Grants == nil {
		return nil, toStatus(errNoGrants)
	}
	passwords, err := s.network.Grants.RepositoryPasswords(ctx, callerOf(ctx), verified.BackupRepository{Target: in.GetTarget(), Deployment: in.GetDeployment()})
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.RepositoryPasswordsResponse{Passwords: passwords}, nil
}

// RepositoryPasswords asks a voter for the passwords of a deployment's repositories, newest first.
// The first call may take seconds, because the voter runs a deliberately slow key derivation.
func (p *Peers) RepositoryPasswords(ctx context.Context, node string, of verified.BackupRepository) ([]string, error) {
	var out *jacov1.RepositoryPasswordsResponse
	err := p.call(ctx, node, "ask", proposeTimeout, func(ctx context.Context, api jacov1.PeerClient) (err error) {
		out, err = api.RepositoryPasswords(ctx, &jacov1.RepositoryPasswordsRequest{Target: of.Target, Deployment: of.Deployment})
		if err == nil && len(out.GetPasswords()) == 0 {
			return errors.New("the response has no password")
		}
		return err
	})
	return out.GetPasswords(), err
}

// AccessBackups implements the Peer service.
func (s *peerServer) AccessBackups(in *jacov1.AccessBackupsRequest, stream grpc.ServerStreamingServer[jacov1.AccessBackupsResponse]) error {
	if s.network.Grants == nil {
		return toStatus(errNoGrants)
	}
	request := &BackupRequest{
		Action:   BackupAction(in.GetAction()),
		Series:   verified.BackupSeries{Target: in.GetTarget(), Name: cluster.DataName{Deployment: in.GetDeployment(), Volume: in.GetVolume()}},
		Identity: in.GetIdentity(), SharedOnly: in.GetSharedOnly(), IDs: in.GetIds(), Verification: cluster.Verification(in.GetVerification()),
	}
	err := s.network.Grants.AccessBackups(stream.Context(), callerOf(stream.Context()), request, backupSender{stream})
	if damaged, ok := errors.AsType[*DamagedBackupError](err); ok {
		return stream.Send(&jacov1.AccessBackupsResponse{Damage: damaged.Message})
	}
	return toStatus(err)
}

// backupSender is an io.Writer that sends to an AccessBackups stream.
type backupSender struct {
	stream grpc.ServerStreamingServer[jacov1.AccessBackupsResponse]
}

func (s backupSender) Write(data []byte) (int, error) {
	err := sendChunks(data, func(chunk []byte) error { return s.stream.Send(&jacov1.AccessBackupsResponse{Chunk: chunk}) })
	if err != nil {
		return 0, err
	}
	return len(data), nil
}

// AccessBackups asks a voter to run a request, and writes the result to w. The call has no timeout,
// because a restore can take hours. After an error, w may have received a part of the result.
func (p *Peers) AccessBackups(ctx context.Context, node string, request *BackupRequest, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return p.call(ctx, node, "access backups through", 0, func(ctx context.Context, api jacov1.PeerClient) error {
		stream, err := api.AccessBackups(ctx, &jacov1.AccessBackupsRequest{
			Action: string(request.Action), Target: request.Series.Target, Deployment: request.Series.Name.Deployment, Volume: request.Series.Name.Volume,
			Identity: request.Identity, SharedOnly: request.SharedOnly, Ids: request.IDs, Verification: string(request.Verification),
		})
		if err != nil {
			return err
		}
		for {
			response, err := stream.Recv()
			switch {
			case errors.Is(err, io.EOF):
				return nil
			case err != nil:
				return err
			case response.GetDamage() != "":
				return &DamagedBackupError{response.GetDamage()}
			}
			if _, err := w.Write(response.GetChunk()); err != nil {
				return err
			}
		}
	})
}
