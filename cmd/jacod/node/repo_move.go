package node

import (
	"context"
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

// trialDirectory holds the test fetch of a new repository.
const trialDirectory = datadir.MirrorDirectory + ".trial"

// MoveRepository implements rpc.Member. It first fetches the new repository, and makes the change
// only if that repository contains the accepted commit. The request must be made on the leader. It
// is not forwarded, so that no other member can move the repository.
func (a *controlService) MoveRepository(ctx context.Context, operator string, request *rpc.MoveRequest) ([]string, error) {
	m := a.member
	if leader, _ := m.consensus.Leader(); leader != "" && leader != m.info.Node {
		return nil, fmt.Errorf("only the leader can change the repository: run the command on node %s", leader)
	}
	if m.term.Load() == nil {
		return nil, m.raftLog.NotLeader()
	}
	snapshot := m.state.Read()
	repository, err := m.requestedRepository(snapshot, request)
	if err != nil {
		return nil, err
	}
	head, err := m.tryRepository(ctx, repository)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	move := &cluster.MoveRepo{URL: repository.URL, KnownHosts: repository.Credentials.KnownHosts}
	credential, err := encodeCredential(repository.Credentials.SSHKey, repository.Credentials.Token)
	if err != nil {
		return nil, err
	}
	if credential != nil {
		item, err := identity.Seal(sealedCredential, credential, identity.SealKeys(snapshot, m.raftLog.Voters()))
		if err != nil {
			return nil, err
		}
		move.Credential = &item
	}
	actor := cluster.Actor{Kind: cluster.ActorOperator, Name: operator + "@" + m.info.Node}
	if _, err := m.consensus.Propose(ctx, actor, move); err != nil {
		return nil, err
	}
	return []string{fmt.Sprintf("The cluster now fetches branch %s from %s, which is at commit %s. Accepted revisions are unchanged.", repository.Branch, repository.URL, head)}, nil
}

// requestedRepository returns the repository that the request describes. The stored credential is
// reused only if the URL is unchanged, so that the credential is never sent to another server.
func (m *member) requestedRepository(snapshot *cluster.Snapshot, request *rpc.MoveRequest) (gitsync.Repository, error) {
	repo := snapshot.Meta().Repo
	r := gitsync.Repository{URL: request.URL, Branch: repo.Branch}
	if r.URL == "" || r.URL == repo.URL {
		if repo.Owner != "" {
			return r, fmt.Errorf("the repository is the directory %s on node %s, which needs no credential: to move it, pass --url", repo.URL, repo.Owner)
		}
		var err error
		if r, err = m.repository(snapshot); err != nil {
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
func (m *member) tryRepository(ctx context.Context, repository gitsync.Repository) (head string, err error) {
	m.trialFetch.Lock()
	defer m.trialFetch.Unlock()
	directory := filepath.Join(m.config.DataDir, trialDirectory)
	if err := os.RemoveAll(directory); err != nil { // left by an interrupted attempt
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(directory)) }()
	opened, err := gitsync.OpenSource(ctx, repository, directory)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, opened.Close()) }()
	view := m.verifier.View()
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
