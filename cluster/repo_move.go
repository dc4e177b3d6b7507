package cluster

import (
	"fmt"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// SealedRepoCredential is the name of the sealed item that holds the credential for the fleet
// repository.
const SealedRepoCredential = "repo-credential"

// KindMoveRepo is the kind of MoveRepo.
const KindMoveRepo CommandKind = "repository-moved"

// MoveRepo changes the fleet repository's URL or credential. The branch cannot change, because each
// node has pinned it. Apply clears Repo.Owner, so the leader polls the repository from then on.
//
// Apply returns ErrInvalid if the URL is missing. It also returns ErrInvalid for a credential that
// is empty, has no recipients or is not named SealedRepoCredential.
type MoveRepo struct {
	URL        string
	KnownHosts []byte
	Credential *SealedItem // nil if no credential is needed
}

// Kind implements Command.
func (*MoveRepo) Kind() CommandKind { return KindMoveRepo }

func (c *MoveRepo) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if c.URL == "" {
		return fmt.Errorf("%w: a cluster needs a repository", ErrInvalid)
	}
	if c.Credential == nil {
		if err := sealedItems().drop(t.tables, SealedRepoCredential); err != nil {
			return err
		}
	} else if c.Credential.Name != SealedRepoCredential {
		return fmt.Errorf("%w: %q is no credential of a repository", ErrInvalid, c.Credential.Name)
	} else if err := (&PutSealed{Items: []SealedItem{*c.Credential}}).apply(t); err != nil {
		return err
	}
	m := *metas().get(t.tables, single)
	m.Repo = Repo{URL: c.URL, Branch: m.Repo.Branch, KnownHosts: c.KnownHosts}
	m.ModifyIndex = t.index
	t.changed = true
	return metas().put(t.tables, m)
}

func (c *MoveRepo) describe(*AuditRecord) string {
	if c.Credential == nil {
		return fmt.Sprintf("the repository is fetched from %s, without a credential", c.URL)
	}
	return fmt.Sprintf("the repository is fetched from %s, with a new credential", c.URL)
}

func (w *encoder) moveRepo(c *MoveRepo) *jacov1.MoveRepo {
	m := &jacov1.MoveRepo{Url: c.URL, KnownHosts: c.KnownHosts}
	if c.Credential != nil {
		m.Credential = w.sealed(*c.Credential)
	}
	return m
}

func (r *decoder) moveRepo(m *jacov1.MoveRepo) *MoveRepo {
	c := &MoveRepo{URL: m.GetUrl(), KnownHosts: r.bytes(m.GetKnownHosts())}
	if m.GetCredential() != nil {
		item := r.sealed(m.GetCredential())
		c.Credential = &item
	}
	return c
}
