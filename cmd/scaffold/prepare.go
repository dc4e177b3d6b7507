package scaffold

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// ErrNotEmpty is returned by Prepare for a repository with commits that Prepare would not create.
var ErrNotEmpty = errors.New("the repository already has commits")

// Options holds the arguments of Prepare.
type Options struct {
	// Request names the repository, the cluster's credential for reading it, and the settings of
	// the trust policy. If it has signers, the first one signs. Otherwise Prepare finds a key.
	Request rpc.InitRequest
	// SignerFile is the path of the first signer's public key, if Request has signers.
	SignerFile string
	// Domain is the domain of the example's route, or "" for no route.
	Domain  string
	Account *Account
	Now     func() time.Time
	// Progress receives a line about the chosen key, and a line about the push.
	Progress io.Writer
}

// Prepare pushes two signed commits to an empty repository, and returns the first commit, which is
// the anchor. The anchor holds the trust policy. The second commit adds the example, because a
// cluster does not deploy its anchor.
//
// If the branch consists of exactly those commits, as after an init that failed later, Prepare
// pushes nothing and returns the same anchor. For any other commits it returns ErrNotEmpty.
func Prepare(ctx context.Context, options Options) (anchor signing.Hash, err error) {
	request := &options.Request
	p := &preparation{Options: options, remote: gitsync.Repository{
		URL: request.Repo, Branch: request.Branch,
		Credentials: gitsync.Credentials{SSHKey: request.SSHKey, Token: request.Token, KnownHosts: request.KnownHosts},
	}}
	if err := p.remote.Validate(); err != nil {
		return anchor, err
	}
	if p.scratch, err = newScratch(ctx, options.Account); err != nil {
		return anchor, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(p.scratch.dir)) }()
	mirror, err := gitsync.OpenMirror(gitsync.Config{Repository: p.remote, Directory: filepath.Join(p.scratch.dir, "mirror")})
	if err != nil {
		return anchor, err
	}
	defer func() { err = errors.Join(err, mirror.Close()) }()
	// This query also proves that the cluster's credential works, before anything is pushed.
	empty, err := mirror.IsEmpty(ctx)
	switch {
	case err != nil:
		return anchor, err
	case empty:
		return p.create(ctx, mirror)
	default:
		return p.resume(ctx, mirror)
	}
}

// preparation holds the state of one call of Prepare.
type preparation struct {
	Options
	remote  gitsync.Repository
	scratch *scratch

	// chooseFiles sets the fields below.
	key        *signingKey
	trustFiles map[string][]byte // the files of the first commit
	allFiles   map[string][]byte // the files of the second commit
}

// chooseFiles chooses the signing key and generates the files.
func (p *preparation) chooseFiles(ctx context.Context) (err error) {
	request, deployKey := p.Request, p.remote.Credentials.SSHFingerprint()
	if len(request.Signers) == 0 {
		if p.key, err = p.scratch.findKey(ctx, deployKey); err != nil {
			return err
		}
		request.Signers = []rpc.Signer{{Name: p.key.signer, Key: p.key.public}}
	}
	if p.trustFiles, err = TrustFiles(&request); err != nil {
		return err
	}
	trust, err := signing.ParseTrust(p.trustFiles["trust.yaml"], func(path string) ([]byte, error) { return p.trustFiles[path], nil })
	if err != nil {
		return fmt.Errorf("cannot generate the trust policy: %w", err)
	}
	for _, signer := range trust.Signers {
		for _, key := range signer.Keys {
			if key.Fingerprint == deployKey {
				return fmt.Errorf("--ssh-key is the signing key of %s; the cluster stores --ssh-key, so its nodes could then approve changes; "+
					"create a separate read-only deploy key: ssh-keygen -t ed25519 -N '' -f deploy_key", signer.Name)
			}
		}
	}
	if p.key == nil {
		if p.key, err = p.scratch.keyOfSigner(ctx, request.Signers[0], p.SignerFile); err != nil {
			return err
		}
	}
	p.allFiles = exampleFiles(p.Domain)
	maps.Copy(p.allFiles, p.trustFiles)
	return nil
}

// create signs and verifies the commits, and then pushes both at once.
func (p *preparation) create(ctx context.Context, mirror *gitsync.Mirror) (anchor signing.Hash, err error) {
	if err := p.chooseFiles(ctx); err != nil {
		return anchor, err
	}
	fmt.Fprintf(p.Progress, "Signing as %s with the key %s from %s.\n", p.key.signer, p.key.fingerprint, p.key.origin)
	url, branch := p.remote.URL, p.remote.Branch
	if anchor, err = p.scratch.commit(ctx, branch, signing.Hash{}, p.trustFiles, "Add the initial trust policy", p.key); err != nil {
		return anchor, err
	}
	if _, err := p.scratch.commit(ctx, branch, anchor, p.allFiles, "Add an example deployment", p.key); err != nil {
		return anchor, err
	}
	local, err := gitsync.OpenSource(ctx, gitsync.Repository{URL: p.scratch.repository(), Branch: branch}, "")
	if err != nil {
		return anchor, err
	}
	if err := errors.Join(p.verify(local, anchor, local.Head()), local.Close()); err != nil {
		return anchor, fmt.Errorf("%w\nNothing was pushed", err)
	}
	// Signing can wait a long time for a passphrase or a touch.
	if empty, err := mirror.IsEmpty(ctx); err != nil {
		return anchor, err
	} else if !empty {
		return anchor, ErrNotEmpty
	}
	if err := p.scratch.push(ctx, url, branch, p.Request.KnownHosts); err != nil {
		return anchor, fmt.Errorf("cannot push to %s: %w\n"+
			"init pushes with the git credentials of user %s, who needs write access to branch %s. It uses --ssh-key and --token-file only to read.\n"+
			"Grant that access, or forward an SSH agent that has it with `ssh -A`. Then run this command again; no cluster was created",
			url, err, p.Account.name, branch)
	}
	fmt.Fprintf(p.Progress, "Pushed trust.yaml, keys/ and %s/ to branch %s.\n", exampleFolder, branch)
	return anchor, nil
}

// resume returns the anchor of a branch that an earlier call prepared with the same options. It
// compares every file, so the git host cannot make init pin another policy.
func (p *preparation) resume(ctx context.Context, mirror *gitsync.Mirror) (signing.Hash, error) {
	id, err := mirror.Fetch(ctx)
	if errors.Is(err, gitsync.ErrUnreachable) {
		return signing.Hash{}, err
	} else if err != nil {
		return signing.Hash{}, ErrNotEmpty
	}
	head, err := signing.ReadCommit(mirror, id)
	if err != nil || len(head.Parents) != 1 {
		return signing.Hash{}, ErrNotEmpty
	}
	first, err := signing.ReadCommit(mirror, head.Parents[0])
	if err != nil || len(first.Parents) != 0 {
		return signing.Hash{}, ErrNotEmpty
	}
	if err := p.chooseFiles(ctx); err != nil {
		return signing.Hash{}, fmt.Errorf("%w, and init cannot check whether it created them: %w", ErrNotEmpty, err)
	}
	if !treeEquals(mirror, first.Tree, p.trustFiles) || !treeEquals(mirror, head.Tree, p.allFiles) || p.verify(mirror, first.ID, head.ID) != nil {
		return signing.Hash{}, ErrNotEmpty
	}
	fmt.Fprintf(p.Progress, "Branch %s is already prepared for %s with the key %s from %s.\n", p.remote.Branch, p.key.signer, p.key.fingerprint, p.key.origin)
	return first.ID, nil
}

// verify checks that a cluster with the given anchor would accept head and compile the example.
func (p *preparation) verify(src signing.Source, anchor, head signing.Hash) error {
	_, trust, err := signing.Anchor(src, anchor)
	if err != nil {
		return err
	}
	commit, err := signing.ReadCommit(src, head)
	if err != nil {
		return err
	}
	if _, err := trust.SignerOf(commit, p.Now()); err != nil {
		return fmt.Errorf("the cluster would refuse the signature of the key from %s: %w", p.key.origin, err)
	}
	folder, err := fs.Sub(signing.NewTreeFS(src, commit.Tree), exampleFolder)
	if err != nil {
		return err
	}
	if _, err := desired.Compile(folder, exampleName, exampleFolder+"/"); err != nil {
		return fmt.Errorf("invalid --domain: %w", err)
	}
	return nil
}

// treeEquals reports whether a tree holds exactly the given files.
func treeEquals(src signing.Source, tree signing.Hash, files map[string][]byte) bool {
	fsys, count := signing.NewTreeFS(src, tree), 0
	err := fs.WalkDir(fsys, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		count++
		if data, err := fs.ReadFile(fsys, path); err != nil || files[path] == nil || !bytes.Equal(data, files[path]) {
			return ErrNotEmpty
		}
		return nil
	})
	return err == nil && count == len(files)
}
