package dashboard

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Tokens verifies read tokens. Its errors are shown to the user.
type Tokens interface {
	// CheckToken verifies a read token in constant time, and returns its record.
	CheckToken(ctx context.Context, text string) (*cluster.Token, error)
	// UserScope returns what a user of the OIDC login may read, and whether the user may log in.
	UserScope(email string, groups []string) (desired.ReadScope, bool)
	// RecheckToken returns an error if a token that passed CheckToken has since been revoked.
	// The result can change only when a channel returned by Source.Changed is closed.
	RecheckToken(id string) error
}

const (
	// sessionLifetime is how long a login lasts, unless the token expires earlier.
	sessionLifetime = 12 * time.Hour
	// maxSessions limits the sessions of one listener. The session that expires first is evicted.
	maxSessions = 10_000
	// maxForm limits the size of the login form, in bytes.
	maxForm = 4 << 10
)

// errNoSession means that a session key is unknown or has expired.
var errNoSession = errors.New("no such session")

// sessionEndedText is shown above the login form if the browser sends an unknown session key. The
// session has expired, was lost in a restart of jacod, or belongs to another node.
const sessionEndedText = "Your session has expired. Please log in again."

// session is one login.
type session struct {
	tokenID string
	expires time.Time
	scope   desired.ReadScope
}

// sessionStore holds the sessions of one listener.
type sessionStore struct {
	tokens Tokens
	clock  func() time.Time

	mu       sync.Mutex           // guards sessions
	sessions map[[32]byte]session // by the hash of the session key
}

func (d *Dashboard) newSessionStore() *sessionStore {
	return &sessionStore{tokens: d.source, clock: d.clock, sessions: map[[32]byte]session{}}
}

// create verifies the token in a login form and starts a session. It returns the session's secret
// key.
func (s *sessionStore) create(w http.ResponseWriter, r *http.Request) (key string, expires time.Time, err error) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	token, err := s.tokens.CheckToken(r.Context(), r.PostFormValue("token"))
	if err != nil {
		return "", time.Time{}, err
	}
	if expires = s.clock().Add(sessionLifetime); token.ExpiresAt.Before(expires) {
		expires = token.ExpiresAt
	}
	key = rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sessions) >= maxSessions {
		s.evict()
	}
	s.sessions[sha256.Sum256([]byte(key))] = session{token.ID, expires, token.Scope}
	return key, expires, nil
}

// evict removes the session that expires first. The caller holds mu.
func (s *sessionStore) evict() {
	var first [32]byte
	var earliest time.Time
	for hash, candidate := range s.sessions {
		if earliest.IsZero() || candidate.expires.Before(earliest) {
			first, earliest = hash, candidate.expires
		}
	}
	delete(s.sessions, first)
}

// lookup returns the session with the given key. It returns errNoSession if there is none,
// and the error of Tokens.RecheckToken if the session's token was revoked.
func (s *sessionStore) lookup(key string) (session, error) {
	s.mu.Lock()
	found, ok := s.sessions[sha256.Sum256([]byte(key))]
	s.mu.Unlock()
	if !ok || !s.clock().Before(found.expires) {
		return session{}, errNoSession
	}
	return found, s.tokens.RecheckToken(found.tokenID)
}

func (s *sessionStore) remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, sha256.Sum256([]byte(key)))
}

// viewer describes the login of a request. Its zero value is a request without a login.
type viewer struct {
	// recheck returns an error once the session has ended. It is nil without a login.
	recheck func() error
	// problem explains why a login was refused or has ended.
	problem string
	scope   desired.ReadScope
}

type viewerKey struct{}

func viewerOf(r *http.Request) viewer {
	v, _ := r.Context().Value(viewerKey{}).(viewer)
	return v
}

func (v viewer) loggedIn() bool { return v.recheck != nil }

func (v viewer) mayReadLogs() bool { return v.loggedIn() && !v.scope.NoLogs }

// sessionEnded reports whether the request had a session that is no longer valid.
func (v viewer) sessionEnded() bool { return v.loggedIn() && v.recheck() != nil }

func withViewer(r *http.Request, v viewer) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), viewerKey{}, v))
}

// serve looks up a session key, attaches the resulting viewer to the request, and calls the next
// handler. The request's context is canceled when the session expires.
func (s *sessionStore) serve(w http.ResponseWriter, r *http.Request, key string, next http.HandlerFunc) {
	found, err := s.lookup(key)
	switch {
	case key == "":
		next(w, r)
	case errors.Is(err, errNoSession):
		next(w, withViewer(r, viewer{problem: sessionEndedText}))
	case err != nil:
		next(w, withViewer(r, viewer{problem: err.Error()}))
	default:
		ctx, cancel := context.WithTimeout(r.Context(), found.expires.Sub(s.clock()))
		defer cancel()
		next(w, withViewer(r.WithContext(ctx), viewer{scope: found.scope, recheck: func() error {
			_, err := s.lookup(key)
			return err
		}}))
	}
}

// visibleRecord returns an audit record as the viewer may see it. The arguments of a one-off command
// can be as sensitive as its output, so they need the same login.
func (v viewer) visibleRecord(record cluster.AuditRecord) cluster.AuditRecord {
	kind := cluster.CommandKind(record.Type)
	if !v.mayReadLogs() && (kind == cluster.KindRequestExec || kind == cluster.KindApproveExec) {
		record.Message = fmt.Sprintf("a one-off command in %s/%s; log in on the deployment's page to see the command and its signer",
			record.Deployment, record.Service)
	}
	return record
}

// visibleActions returns a deployment's actions as the viewer may see them. It does not modify the
// argument, which belongs to the cached status.
func (v viewer) visibleActions(actions []status.Action) []status.Action {
	if v.mayReadLogs() {
		return actions
	}
	actions = slices.Clone(actions)
	for i := range actions {
		if actions[i].Action == signing.ActionExec {
			actions[i].Command, actions[i].Approve = "", ""
		}
	}
	return actions
}
