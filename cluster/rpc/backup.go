package rpc

import (
	"context"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// BackupKey is the password of a backup target. Formatting a BackupKey prints only the target's
// name, never the password.
type BackupKey struct {
	Target   string
	Password string
	Previous []string // passwords that may open older backups
	// StorageKey is the S3 secret key or the SFTP private key. It is "" if the target has none.
	StorageKey string
	Problem    string // why the passwords cannot be decrypted, or ""
}

// String implements fmt.Stringer.
func (k BackupKey) String() string { return k.Target }

// GoString implements fmt.GoStringer.
func (k BackupKey) GoString() string { return k.Target }

// BackupKeys implements the Control service.
func (s *Server) BackupKeys(ctx context.Context, _ *jacov1.BackupKeysRequest) (*jacov1.BackupKeysResponse, error) {
	if err := requireRoot(ctx); err != nil {
		return nil, toStatus(err)
	}
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	keys, err := member.BackupKeys(ctx, operatorOf(ctx))
	if err != nil {
		return nil, toStatus(err)
	}
	out := &jacov1.BackupKeysResponse{}
	for _, k := range keys {
		if k.Problem != "" {
			out.Failed = append(out.Failed, &jacov1.BackupKeyFailure{Target: k.Target, Problem: k.Problem})
			continue
		}
		out.Keys = append(out.Keys, &jacov1.BackupKey{Target: k.Target, Password: k.Password, PreviousPasswords: k.Previous, StorageKey: k.StorageKey})
	}
	return out, nil
}

// BackupKeys returns the passwords of all backup targets, sorted by name. Targets with a Problem come last.
// The caller must be root, and the local node must be a voter.
func (c *Client) BackupKeys(ctx context.Context) ([]BackupKey, error) {
	in, err := c.api.BackupKeys(ctx, &jacov1.BackupKeysRequest{})
	if err != nil {
		return nil, c.explain(err)
	}
	var keys []BackupKey
	for _, k := range in.GetKeys() {
		keys = append(keys, BackupKey{Target: k.GetTarget(), Password: k.GetPassword(), Previous: k.GetPreviousPasswords(), StorageKey: k.GetStorageKey()})
	}
	for _, k := range in.GetFailed() {
		keys = append(keys, BackupKey{Target: k.GetTarget(), Problem: k.GetProblem()})
	}
	return keys, nil
}
