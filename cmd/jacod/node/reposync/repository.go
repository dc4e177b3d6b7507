package reposync

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/gitsync"
)

// credential is the repository credential in plaintext. The state stores it encrypted.
type credential struct {
	SSHKey []byte `json:"ssh_key,omitempty"`
	Token  []byte `json:"token,omitempty"`
}

// EncodeCredential returns nil if both arguments are empty.
func EncodeCredential(sshKey, token []byte) ([]byte, error) {
	if len(sshKey) == 0 && len(token) == 0 {
		return nil, nil
	}
	data, err := json.Marshal(credential{sshKey, token})
	if err != nil {
		return nil, fmt.Errorf("encode the repository's credential: %w", err)
	}
	return data, nil
}

func decodeCredential(data []byte, into *gitsync.Credentials) error {
	var c credential
	if err := json.Unmarshal(data, &c); err != nil {
		return fmt.Errorf("decode the repository's credential: %w", err)
	}
	into.SSHKey, into.Token = c.SSHKey, c.Token
	return nil
}

// repository returns the repository to fetch, with its decrypted credential. The cluster state
// stores the credential encrypted to the voters.
func (s *Service) repository(snapshot *cluster.Snapshot) (gitsync.Repository, error) {
	repo := snapshot.Meta().Repo
	r := gitsync.Repository{URL: repo.URL, Branch: repo.Branch, Credentials: gitsync.Credentials{KnownHosts: repo.KnownHosts}}
	item, found := snapshot.Sealed(cluster.SealedRepoCredential)
	if !found || repo.Owner != "" {
		return r, nil
	}
	plaintext, err := s.Identity.Open(item)
	if err != nil {
		return r, fmt.Errorf("decrypt the repository's credential: %w", err)
	}
	return r, decodeCredential(plaintext, &r.Credentials)
}

// repositoryChanged returns a predicate that reports whether the repository's location or
// credential has changed. Re-encrypting the credential for other voters is not a change.
func (s *Service) repositoryChanged(was *cluster.Snapshot, repository gitsync.Repository) func(*cluster.Snapshot) bool {
	owner := was.Meta().Repo.Owner
	sealed, _ := was.Sealed(cluster.SealedRepoCredential)
	return func(now *cluster.Snapshot) bool {
		repo := now.Meta().Repo
		item, _ := now.Sealed(cluster.SealedRepoCredential)
		if repo.Owner != owner || repo.URL != repository.URL || !bytes.Equal(repo.KnownHosts, repository.Credentials.KnownHosts) {
			return true
		}
		if item.ModifyIndex == sealed.ModifyIndex {
			return false
		}
		sealed = item
		present, err := s.repository(now)
		return err != nil || !bytes.Equal(present.Credentials.SSHKey, repository.Credentials.SSHKey) ||
			!bytes.Equal(present.Credentials.Token, repository.Credentials.Token)
	}
}

// trialDirectory holds the test fetch of a new repository.
const trialDirectory = datadir.MirrorDirectory + ".trial"

// MoveRepository changes the repository's location or credential.
// It first fetches the new repository, and makes the change
// only if that repository contains the accepted commit. The request must be made on the leader. It
// is not forwarded, so that no other member can move the repository.
func (s *Service) MoveRepository(ctx context.Context, operator string, request *rpc.MoveRequest) ([]string, error) {
	if leader, _ := s.Consensus.Leader(); leader != "" && leader != s.Node {
		return nil, fmt.Errorf("only the leader can change the repository: run the command on node %s", leader)
	}
	if !s.RaftLog.Leading() {
		return nil, s.RaftLog.NotLeader()
	}
	snapshot := s.State.Read()
	repository, err := s.requestedRepository(snapshot, request)
	if err != nil {
		return nil, err
	}
	head, err := s.tryRepository(ctx, repository)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	move := &cluster.MoveRepo{URL: repository.URL, KnownHosts: repository.Credentials.KnownHosts}
	credential, err := EncodeCredential(repository.Credentials.SSHKey, repository.Credentials.Token)
	if err != nil {
		return nil, err
	}
	if credential != nil {
		item, err := identity.Seal(cluster.SealedRepoCredential, credential, identity.SealKeys(snapshot, s.RaftLog.Voters()))
		if err != nil {
			return nil, err
		}
		move.Credential = &item
	}
	actor := cluster.Actor{Kind: cluster.ActorOperator, Name: operator + "@" + s.Node}
	if _, err := s.Consensus.Propose(ctx, actor, move); err != nil {
		return nil, err
	}
	return []string{fmt.Sprintf("The cluster now fetches branch %s from %s, which is at commit %s. Accepted revisions are unchanged.",
		repository.Branch, repository.URL, head)}, nil
}

// requestedRepository returns the repository that the request describes. The stored credential is
// reused only if the URL is unchanged, so that the credential is never sent to another server.
func (s *Service) requestedRepository(snapshot *cluster.Snapshot, request *rpc.MoveRequest) (gitsync.Repository, error) {
	repo := snapshot.Meta().Repo
	r := gitsync.Repository{URL: request.URL, Branch: repo.Branch}
	if r.URL == "" || r.URL == repo.URL {
		if repo.Owner != "" {
			return r, fmt.Errorf("the repository is the directory %s on node %s, which needs no credential: to move it, pass --url", repo.URL, repo.Owner)
		}
		var err error
		if r, err = s.repository(snapshot); err != nil {
			return r, err
		}
	}
	if r.Local() {
		return r, fmt.Errorf("repository %s is a local path, but every node that can become the leader must reach it: use an https:// or SSH URL", r.URL)
	}
	if len(request.SSHKey) > 0 || len(request.Token) > 0 {
		r.Credentials.SSHKey, r.Credentials.Token = request.SSHKey, request.Token
	}
	if len(request.KnownHosts) > 0 {
		r.Credentials.KnownHosts = request.KnownHosts
	}
	return r, r.Validate()
}

// tryRepository fetches a repository into trialDirectory and checks that it contains the accepted
// commit. It returns the short ID of the branch's head.
func (s *Service) tryRepository(ctx context.Context, repository gitsync.Repository) (head string, err error) {
	s.trialFetch.Lock()
	defer s.trialFetch.Unlock()
	directory := filepath.Join(s.DataDir, trialDirectory)
	if err := os.RemoveAll(directory); err != nil { // left by an interrupted attempt
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(directory)) }()
	opened, err := gitsync.OpenSource(ctx, repository, directory)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, opened.Close()) }()
	view := s.Verifier.View()
	if view == nil {
		return "", errors.New("this node has not loaded the accepted commit yet: try again in a moment")
	}
	found, err := opened.Contains(opened.Head(), view.Commit.String())
	if err != nil {
		return "", err
	}
	if !found {
		return "", fmt.Errorf("branch %s of %s (at %s) does not contain the accepted commit %s: push the cluster's history there first",
			repository.Branch, repository.URL, opened.Head().Short(), view.Commit)
	}
	return opened.Head().Short(), nil
}
