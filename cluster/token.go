package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// TokenKind is the purpose of a token.
type TokenKind string

// The kinds of tokens.
const (
	TokenJoin TokenKind = "join" // admits one node
	TokenRead TokenKind = "read" // gives remote access to status, audit and logs
)

// Token is the stored record of a join or read token. The state never holds the secret.
type Token struct {
	ID   string // 16 hexadecimal digits; public
	Kind TokenKind
	// Hash is the SHA-256 of the secret.
	Hash      [32]byte
	ExpiresAt time.Time
	UsedBy    string // the node that joined with the token; "" if none did
	// Checkpoint is the verified state that a joining node starts from (verifier.Checkpoint). The
	// token's text contains the checkpoint's SHA-256. Only join tokens have a checkpoint.
	Checkpoint []byte
	// CheckpointHash is the SHA-256 of the checkpoint, which the issuing node and the voters store in
	// a file. Only old tokens have Checkpoint instead.
	CheckpointHash [32]byte

	// The next four fields are empty in tokens issued before release 0.3.
	Name     string // "" if the operator chose none; see DisplayName
	Owner    string // a signer in trust.yaml; "" if no signer owns the token
	Node     string // the node through which the token was issued
	IssuedAt time.Time

	// Scope limits a read token.
	Scope desired.ReadScope

	// RevokeReason is not empty if the token is revoked. RevokedAt is the time of the
	// RevokeToken entry; see EffectiveToken for revocations that the log does not have yet.
	RevokedAt    time.Time
	RevokeReason string

	CreateIndex uint64
	ModifyIndex uint64
}

// TokenState is the state of a token as status shows it.
type TokenState string

// The states of a token.
const (
	TokenActive  TokenState = "active"
	TokenUsed    TokenState = "used"
	TokenRevoked TokenState = "revoked"
	TokenExpired TokenState = "expired"
)

// State returns the token's state at the given time.
func (k *Token) State(now time.Time) TokenState {
	switch {
	case k.UsedBy != "":
		return TokenUsed
	case k.RevokeReason != "":
		return TokenRevoked
	case !now.Before(k.ExpiresAt):
		return TokenExpired
	}
	return TokenActive
}

// DisplayName returns the token's name, or a name derived from its kind and ID if it has none.
func (k *Token) DisplayName() string {
	return cmp.Or(k.Name, fmt.Sprintf("%s-%.8s", k.Kind, k.ID))
}

// hasDetails reports whether the token has a name, an owner or an issuer.
func (k *Token) hasDetails() bool {
	return k.Name != "" || k.Owner != "" || k.Node != "" || k.RevokeReason != "" || !k.IssuedAt.IsZero() || !k.RevokedAt.IsZero()
}

const (
	// MaxCheckpointBytes limits the checkpoint that a joining node pins.
	MaxCheckpointBytes = 128 << 20
	// MaxInlineCheckpointBytes limits Token.Checkpoint.
	MaxInlineCheckpointBytes = 8 << 20
	// MaxTokensPerNode limits the active tokens issued through one node, so that one node cannot
	// use up the allowance of the others. The same limit applies separately to the node's revoked
	// and used tokens that the state retains.
	MaxTokensPerNode = 256
)

// CheckTokenName returns an error that wraps ErrInvalid if name is not a valid token name.
func CheckTokenName(name string) error {
	if checkName("token", name) != nil || validClusterID(name) {
		return fmt.Errorf(`%w: token name %.140q: use up to %d letters, digits, "_", "-" and ".", start with a letter or digit, and do not use the form of a token ID`,
			ErrInvalid, name, maxName)
	}
	return nil
}

func tokens() table[Token] {
	return table[Token]{
		in:  func(t *tables) *rows { return &t.tokens },
		key: func(k *Token) string { return k.ID },
	}
}

// PutToken issues a token, and deletes the tokens that have expired by the entry's time. Apply sets
// UsedBy and the indexes, and IssuedAt if the token names its node.
//
// Apply returns:
//   - ErrInvalid for a malformed ID, name or owner, an unknown kind, a missing hash, an expired or
//     revoked token, a join token without exactly one of Checkpoint and CheckpointHash, a
//     Checkpoint over MaxInlineCheckpointBytes, or a read token with a checkpoint;
//   - ErrExists if the ID is taken, or an active token has the same name;
//   - ErrConflict if the issuing node is not a member, or has MaxTokensPerNode active tokens.
type PutToken struct {
	Token Token
}

// Kind implements Command.
func (*PutToken) Kind() CommandKind { return KindPutToken }

// describe returns the message of the command's audit record.
func (c *PutToken) describe(r *AuditRecord) string {
	r.Node = c.Token.Node
	k := &c.Token
	text := fmt.Sprintf("%s token %s issued, valid until %s", k.Kind, k.ID, k.ExpiresAt.UTC().Format(time.RFC3339))
	if k.Scope.Limited() {
		text += ", limited to " + k.Scope.String()
	}
	switch {
	case !k.hasDetails():
		return text
	case k.Owner == "":
		return fmt.Sprintf("%s, with the name %s and no owner", text, k.DisplayName())
	}
	return fmt.Sprintf("%s, with the name %s and the owner %s", text, k.DisplayName(), k.Owner)
}

func (c *PutToken) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	k := c.Token
	hashed := k.CheckpointHash != [32]byte{}
	if k.Scope.Limited() {
		if k.Kind != TokenRead || k.Scope.Check() != nil {
			return fmt.Errorf("%w: token %s has an invalid scope", ErrInvalid, k.ID)
		}
	}
	switch {
	case !validClusterID(k.ID):
		return fmt.Errorf("%w: token id %q", ErrInvalid, k.ID)
	case k.Hash == [32]byte{}:
		return fmt.Errorf("%w: token %s has no hash", ErrInvalid, k.ID)
	case !t.proposed.Before(k.ExpiresAt):
		return fmt.Errorf("%w: token %s has expired already", ErrInvalid, k.ID)
	case k.Kind != TokenJoin && k.Kind != TokenRead:
		return fmt.Errorf("%w: token of kind %q", ErrInvalid, k.Kind)
	case k.Kind == TokenJoin && (hashed == (len(k.Checkpoint) > 0) || len(k.Checkpoint) > MaxInlineCheckpointBytes):
		return fmt.Errorf("%w: token %s has a checkpoint of %d bytes", ErrInvalid, k.ID, len(k.Checkpoint))
	case k.Kind == TokenRead && (hashed || len(k.Checkpoint) > 0):
		return fmt.Errorf("%w: token %s to read has a checkpoint", ErrInvalid, k.ID)
	case tokens().get(t.tables, k.ID) != nil:
		return fmt.Errorf("token %s: %w", k.ID, ErrExists)
	}
	if k.hasDetails() {
		if err := t.checkTokenDetails(&k); err != nil {
			return err
		}
		if err := t.pruneInactiveTokens(k.Node); err != nil {
			return err
		}
		k.IssuedAt = t.now
	}
	for _, old := range tokens().list(t.tables, allRecords()) {
		if !t.proposed.Before(old.ExpiresAt) {
			if err := tokens().drop(t.tables, old.ID); err != nil {
				return err
			}
		}
	}
	k.UsedBy, k.CreateIndex, k.ModifyIndex = "", t.index, t.index
	t.changed = true
	return tokens().put(t.tables, k)
}

// checkTokenDetails validates the name, the owner and the issuer, and enforces MaxTokensPerNode.
func (t *applier) checkTokenDetails(k *Token) error {
	switch {
	case k.Name != "" && CheckTokenName(k.Name) != nil:
		return fmt.Errorf("%w: token %s has a malformed name", ErrInvalid, k.ID)
	case len(k.Owner) > maxName:
		return fmt.Errorf("%w: token %s has a malformed owner", ErrInvalid, k.ID)
	case k.RevokeReason != "" || !k.RevokedAt.IsZero():
		return fmt.Errorf("%w: token %s is already revoked", ErrInvalid, k.ID)
	case nodes().get(t.tables, k.Node) == nil:
		return fmt.Errorf("%w: token %s is issued through a node that is not a member", ErrConflict, k.ID)
	}
	active := 0
	for _, other := range tokens().list(t.tables, allRecords()) {
		if other.State(t.proposed) != TokenActive {
			continue
		}
		if other.DisplayName() == k.Name {
			return withCode(codeTokenNameInUse, fmt.Errorf("an active token named %s %w: choose another name, or revoke token %s", k.Name, ErrExists, other.ID))
		}
		if other.Node == k.Node {
			active++
		}
	}
	if active >= MaxTokensPerNode {
		return withCode(codeTokenLimit, fmt.Errorf("%w: node %s has reached the limit of %d active tokens: revoke tokens that are no longer needed",
			ErrConflict, k.Node, MaxTokensPerNode))
	}
	return nil
}

// pruneInactiveTokens deletes a node's oldest inactive tokens, so that at most MaxTokensPerNode of
// them remain.
func (t *applier) pruneInactiveTokens(node string) error {
	inactive := slices.DeleteFunc(tokens().list(t.tables, allRecords()), func(k Token) bool {
		return k.Node != node || k.State(t.proposed) == TokenActive
	})
	slices.SortStableFunc(inactive, func(a, b Token) int { return cmp.Compare(b.ModifyIndex, a.ModifyIndex) })
	for i := MaxTokensPerNode; i < len(inactive); i++ {
		if err := tokens().drop(t.tables, inactive[i].ID); err != nil {
			return err
		}
	}
	return nil
}

// ErrTokenRevoked is returned for a revoked token. It wraps ErrToken.
var ErrTokenRevoked = fmt.Errorf("%w: revoked", ErrToken)

// KindRevokeToken is the kind of RevokeToken.
const KindRevokeToken CommandKind = "token-revoked"

// maxRevokeReason limits RevokeToken.Reason, in bytes.
const maxRevokeReason = 1024

// RevokeToken revokes a token. Revoking it again changes nothing. Apply
// returns ErrInvalid if the reason is missing or too long, and ErrConflict if the token does not
// exist or was used.
type RevokeToken struct {
	ID     string
	Name   string // the token's display name, for the audit log
	Reason string
}

// Kind implements Command.
func (*RevokeToken) Kind() CommandKind { return KindRevokeToken }

func (c *RevokeToken) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	stored := tokens().get(t.tables, c.ID)
	switch {
	case c.Reason == "" || len(c.Reason) > maxRevokeReason:
		return fmt.Errorf("%w: the reason for revoking a token has %d bytes", ErrInvalid, len(c.Reason))
	case stored == nil:
		return fmt.Errorf("%w: token %q does not exist", ErrConflict, c.ID)
	case stored.UsedBy != "":
		return withCode(codeTokenUsed, fmt.Errorf("%w: token %s was already used by node %s: remove that node in cluster.yaml instead",
			ErrConflict, c.ID, stored.UsedBy))
	case stored.RevokeReason != "":
		return nil
	}
	k := *stored
	k.RevokedAt, k.RevokeReason, k.Checkpoint, k.ModifyIndex = t.now, c.Reason, nil, t.index
	t.changed = true
	return tokens().put(t.tables, k)
}

// issuerRemoved reports whether k is a join token whose issuing node was removed or replaced. The
// parameter member is the current member with the name k.Node, or nil.
func (k *Token) issuerRemoved(member *Node) bool {
	return k.Kind == TokenJoin && k.Node != "" && (member == nil || member.CreateIndex > k.CreateIndex)
}

// FindToken returns the token with the given ID or name, or nil. If several tokens share the name,
// it returns the newest, because only that token can be active.
func (s *Snapshot) FindToken(nameOrID string) *Token {
	var newest *Token
	for _, k := range s.Tokens() {
		if (k.ID == nameOrID || k.DisplayName() == nameOrID) && (newest == nil || k.CreateIndex > newest.CreateIndex) {
			newest = &k
		}
	}
	return newest
}

// IssuerRemoved reports whether the node that issued a token has left the cluster since.
func (k *Token) IssuerRemoved(s *Snapshot) bool {
	return k.issuerRemoved(nodes().get(s.tables, k.Node))
}
