package rpc

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Errors from checking a token locally, before anything is sent.
var (
	// ErrNoToken is returned for a text that is not a token at all.
	ErrNoToken = errors.New("not a token")
	// ErrAlteredToken is returned for a token that was truncated or altered.
	ErrAlteredToken = errors.New("the token was truncated or altered")
	// ErrTokenKind is returned for a read token where a join token is needed, or the reverse.
	ErrTokenKind = errors.New("wrong kind of token")
)

// The prefixes of token texts, and the prefix of a secret when it is hashed. Issued tokens and
// stored hashes depend on them, so they must not change.
const (
	joinPrefix   = "jaco-join-1."
	readPrefix   = "jaco-read-1."
	secretPrefix = "jaco token secret 1\x00"
)

const (
	tokenIDBytes  = 8
	checksumBytes = 4
	// maxTokenText is much longer than any valid token.
	maxTokenText = 1 << 10
)

// Maximum token lifetimes. Join tokens are short-lived because any holder can become a member.
const (
	maxJoinTTL = 7 * 24 * time.Hour
	maxReadTTL = 366 * 24 * time.Hour
)

// Secret is the secret part of a token. It is redacted when it is formatted, logged or marshaled.
type Secret [16]byte

// redacted is printed in place of a secret.
const redacted = "[secret]"

// Format implements fmt.Formatter for every verb.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, redacted) }

// MarshalText keeps secrets out of JSON.
func (Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// LogValue implements slog.LogValuer.
func (Secret) LogValue() slog.Value { return slog.StringValue(redacted) }

// Hash returns the secret's hash, which the cluster state stores instead of the secret.
func (s Secret) Hash() [32]byte {
	return sha256.Sum256(append([]byte(secretPrefix), s[:]...))
}

// Token is a credential for a joining node or a remote reader. It authenticates its holder to the
// cluster, and contains the hashes with which the holder authenticates the cluster.
type Token struct {
	ID     string // 16 hexadecimal digits; public
	Kind   cluster.TokenKind
	Secret Secret
	// Authority is the SHA-256 of the cluster's CA certificate in DER form.
	Authority [32]byte
	// Checkpoint is the SHA-256 of the verified state that a joining node starts from. It is zero
	// in a read token.
	Checkpoint [32]byte
}

// NewToken returns a token with a random ID and secret.
func NewToken(rand io.Reader, kind cluster.TokenKind, authority, checkpoint [32]byte) (Token, error) {
	t := Token{Kind: kind, Authority: authority}
	switch kind {
	case cluster.TokenJoin:
		t.Checkpoint = checkpoint
	case cluster.TokenRead:
	default:
		return Token{}, fmt.Errorf("new token: %w: %q", ErrTokenKind, kind)
	}
	var drawn [tokenIDBytes + len(t.Secret)]byte
	if _, err := io.ReadFull(rand, drawn[:]); err != nil {
		return Token{}, fmt.Errorf("generate a token: %w", err)
	}
	t.ID = hex.EncodeToString(drawn[:tokenIDBytes])
	copy(t.Secret[:], drawn[tokenIDBytes:])
	return t, nil
}

// Hash returns the hash of the token's secret; see Secret.Hash.
func (t Token) Hash() [32]byte { return t.Secret.Hash() }

// String names the token without its secret.
func (t Token) String() string { return string(t.Kind) + " token " + t.ID }

// GoString implements fmt.GoStringer. Like String, it omits the secret.
func (t Token) GoString() string { return t.String() }

// LogValue implements slog.LogValuer.
func (t Token) LogValue() slog.Value { return slog.StringValue(t.String()) }

// Text encodes the token as one line for the user. The result contains the secret.
func (t Token) Text() string {
	prefix := readPrefix
	body, _ := hex.DecodeString(t.ID) // NewToken and ParseToken always produce a hexadecimal ID
	body = append(body, t.Secret[:]...)
	body = append(body, t.Authority[:]...)
	if t.Kind == cluster.TokenJoin {
		prefix = joinPrefix
		body = append(body, t.Checkpoint[:]...)
	}
	sum := tokenChecksum(prefix, body)
	return prefix + base64.RawURLEncoding.EncodeToString(append(body, sum...))
}

// tokenChecksum returns the checksum of a token. It covers the prefix, so that one kind of token
// cannot pass for the other. It detects copying mistakes, not tampering.
func tokenChecksum(prefix string, body []byte) []byte {
	sum := sha256.Sum256(append([]byte(prefix), body...))
	return sum[:checksumBytes]
}

// ParseToken parses the result of Text, ignoring surrounding white space. Errors wrap ErrNoToken or
// ErrAlteredToken, and never contain the text.
func ParseToken(text string) (Token, error) {
	text = strings.TrimSpace(text)
	t := Token{Kind: cluster.TokenJoin}
	prefix, fields := joinPrefix, [][]byte{make([]byte, tokenIDBytes), t.Secret[:], t.Authority[:], t.Checkpoint[:]}
	switch {
	case text == "":
		return Token{}, fmt.Errorf("%w: the text is empty", ErrNoToken)
	case len(text) > maxTokenText:
		return Token{}, fmt.Errorf("%w: the text is too long (%d characters)", ErrNoToken, len(text))
	case strings.HasPrefix(text, joinPrefix):
	case strings.HasPrefix(text, readPrefix):
		t.Kind, prefix, fields = cluster.TokenRead, readPrefix, fields[:3]
	case strings.HasPrefix(text, "jaco-join-"), strings.HasPrefix(text, "jaco-read-"):
		return Token{}, fmt.Errorf("%w of this version: it was created by a newer jacod, or altered", ErrNoToken)
	default:
		return Token{}, fmt.Errorf("%w: a token starts with %s or %s", ErrNoToken, joinPrefix, readPrefix)
	}
	size := checksumBytes
	for _, field := range fields {
		size += len(field)
	}
	rest := text[len(prefix):]
	if want := base64.RawURLEncoding.EncodedLen(size); len(rest) != want {
		return Token{}, fmt.Errorf("%w: it has %d characters and should have %d: copy the whole token again",
			ErrAlteredToken, len(text), len(prefix)+want)
	}
	data, err := base64.RawURLEncoding.Strict().DecodeString(rest)
	if err != nil || len(data) != size { // the decoder skips line breaks, which shortens data
		return Token{}, fmt.Errorf("%w: it contains an invalid character: copy the whole token again", ErrAlteredToken)
	}
	body, sum := data[:size-checksumBytes], data[size-checksumBytes:]
	if !bytes.Equal(sum, tokenChecksum(prefix, body)) {
		return Token{}, fmt.Errorf("%w: its checksum does not match: copy the whole token again", ErrAlteredToken)
	}
	for _, field := range fields {
		body = body[copy(field, body):]
	}
	t.ID = hex.EncodeToString(fields[0])
	return t, nil
}

// WantKind returns an error unless the token has the given kind. The error wraps ErrTokenKind and
// explains how to get the right token.
func (t Token) WantKind(kind cluster.TokenKind) error {
	switch {
	case t.Kind == kind:
		return nil
	case kind == cluster.TokenJoin:
		return fmt.Errorf("%w: this is a read token: run `jaco bootstrap token` on a voter to create a join token", ErrTokenKind)
	default:
		return fmt.Errorf("%w: this is a join token: run `jaco bootstrap token --read` on a member to create a read token", ErrTokenKind)
	}
}

// CheckTTL returns an error that wraps cluster.ErrInvalid unless ttl is a valid lifetime for the
// kind of token.
func CheckTTL(kind cluster.TokenKind, ttl time.Duration) error {
	longest := maxReadTTL
	if kind == cluster.TokenJoin {
		longest = maxJoinTTL
	}
	switch {
	case kind != cluster.TokenJoin && kind != cluster.TokenRead:
		return fmt.Errorf("%w: unknown token kind %q", cluster.ErrInvalid, kind)
	case ttl < time.Second:
		return fmt.Errorf("%w: token lifetime %s is too short: the minimum is 1s", cluster.ErrInvalid, ttl)
	case ttl > longest:
		return fmt.Errorf("%w: the maximum lifetime of a %s token is %s", cluster.ErrInvalid, kind, longest)
	}
	return nil
}

// CheckToken verifies the token that a client presents. The parameter stored is the cluster's
// record for that ID (verified.EffectiveToken), or nil. Errors wrap cluster.ErrToken and include
// advice.
//
// A join token that was already used passes this check, because the node that used it may be
// retrying. cluster.AdmitNode decides whether the request is a retry.
func CheckToken(stored *cluster.Token, id string, secret Secret, kind cluster.TokenKind, now time.Time) error {
	var want [32]byte
	if stored != nil {
		want = stored.Hash
	}
	got := secret.Hash()
	// Compare in constant time, and return the same error for a wrong secret as for an unknown ID.
	if same := subtle.ConstantTimeCompare(got[:], want[:]) == 1; !same || stored == nil || stored.ID != id {
		return refuseToken(kind, "token %s is unknown to this cluster, or expired and was deleted", id)
	}
	if stored.Kind != kind {
		return refuseToken(kind, "token %s is a %s token", id, stored.Kind)
	}
	if stored.RevokeReason != "" {
		return RevokedError(stored)
	}
	if stored.UsedBy == "" && !now.Before(stored.ExpiresAt) {
		return refuseToken(kind, "token %s expired at %s", id, stored.ExpiresAt.UTC().Format(time.RFC3339))
	}
	return nil
}

// RevokedError returns the error for a client that presents a revoked token.
func RevokedError(stored *cluster.Token) error {
	advice := newTokenAdvice(stored.Kind)
	if stored.Owner != "" { // the owner may have lost access on purpose
		advice = "if you should still have access, ask a root signer to check your entry in trust.yaml, and to " + advice
	}
	return advisedError{fmt.Errorf("%w: %s token %s (%s): %s; %s", cluster.ErrTokenRevoked,
		stored.Kind, stored.DisplayName(), stored.ID, stored.RevokeReason, advice)}
}

// CheckOffer verifies a join token by its ID, before the joining node sends the secret. Errors wrap
// cluster.ErrToken and include advice.
func CheckOffer(stored *cluster.Token, id string, now time.Time) error {
	switch {
	case stored == nil:
		return CheckToken(nil, id, Secret{}, cluster.TokenJoin, now)
	case stored.Kind != cluster.TokenJoin:
		return refuseToken(cluster.TokenJoin, "token %s is a %s token", id, stored.Kind)
	case stored.UsedBy != "":
		return refuseToken(cluster.TokenJoin, "token %s was used by node %s", id, stored.UsedBy)
	case stored.RevokeReason != "": // the client has not proved that it holds the token, so it gets no details
		return advisedError{fmt.Errorf("%w: join token %s; %s", cluster.ErrTokenRevoked, id, newTokenAdvice(cluster.TokenJoin))}
	case !now.Before(stored.ExpiresAt):
		return refuseToken(cluster.TokenJoin, "token %s expired at %s", id, stored.ExpiresAt.UTC().Format(time.RFC3339))
	}
	return nil
}

// advisedError is a token error whose message already ends with newTokenAdvice.
type advisedError struct{ error }

func (e advisedError) Unwrap() error { return e.error }

// refuseToken returns an error that wraps cluster.ErrToken and explains how to create a new token
// of the given kind.
func refuseToken(kind cluster.TokenKind, format string, args ...any) error {
	return advisedError{fmt.Errorf("%w: %s: %s", cluster.ErrToken, fmt.Sprintf(format, args...), newTokenAdvice(kind))}
}

// withJoinAdvice appends newTokenAdvice to a token error from the state machine. The state machine
// cannot add the advice itself, because the audit chain hashes its error texts. An error received
// from another node is returned unchanged, because adding advice is that node's job.
func withJoinAdvice(err error) error {
	_, advised := errors.AsType[advisedError](err)
	_, forwarded := errors.AsType[*remoteError](err)
	if advised || forwarded || !errors.Is(err, cluster.ErrToken) {
		return err
	}
	return advisedError{fmt.Errorf("%w: %s", err, newTokenAdvice(cluster.TokenJoin))}
}

// newTokenAdvice returns advice on how to create a new token of the given kind.
func newTokenAdvice(kind cluster.TokenKind) string {
	if kind == cluster.TokenRead {
		return "run `jaco bootstrap token --read` on a member to create a new token"
	}
	return "run `jaco bootstrap token` on a voter to create a new token"
}
