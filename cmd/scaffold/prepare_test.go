package scaffold

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// fixture is an empty repository behind a real sshd, and a user without a signing key. The user may
// push. The cluster's deploy key may only read.
type fixture struct {
	t       *testing.T
	git     *rig.Git
	bare    string
	deploy  *rig.Key
	options Options
	printed bytes.Buffer
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, git: rig.StartGit(t), bare: filepath.Join(t.TempDir(), "fleet.git")}
	check(t, f.git.InitBare(t.Context(), f.bare))
	host := rig.Must[*rig.Host](t)(rig.NewHost(t.Context()))
	t.Cleanup(func() { check(t, host.Close(context.WithoutCancel(t.Context()))) })
	space := &host.Space
	server := rig.StartGitSSH(t, space, f.git, filepath.Dir(f.bare))
	f.deploy = f.newKey("deploy", "ed25519")
	authorized := filepath.Join(space.Dir, "authorized_keys")
	check(t, os.WriteFile(authorized, append(f.read(authorized), `command="git-upload-pack `+f.bare+`" `+f.deploy.Public+"\n"...), 0o600))
	// The user has never connected to the host, so only --known-hosts has its key.
	check(t, os.Remove(filepath.Join(f.git.Dir, "ssh/known_hosts")))
	f.options = Options{
		Request: rpc.InitRequest{Repo: server.URL("fleet.git"), Branch: "main", SSHKey: f.read(f.deploy.Private), KnownHosts: []byte(server.KnownHosts)},
		Domain:  "hello.example.com", Account: &Account{name: "alice", home: f.git.Dir, env: f.git.Env()}, Now: time.Now, Progress: &f.printed,
	}
	return f
}

func (f *fixture) read(path string) []byte { return rig.Must[[]byte](f.t)(os.ReadFile(path)) }

func (f *fixture) newKey(name, kind string) *rig.Key {
	return rig.Must[*rig.Key](f.t)(f.git.NewSSHKey(f.t.Context(), name, kind))
}

// run runs a program as the user.
func (f *fixture) run(program string, args ...string) string {
	f.t.Helper()
	return rig.Must[string](f.t)(output(f.options.Account.command(f.t.Context(), f.git.Dir, program, args...)))
}

// install copies a key pair to ~/.ssh.
func (f *fixture) install(key *rig.Key, name string) *rig.Key {
	path := filepath.Join(f.git.Dir, ".ssh", name)
	check(f.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
		os.WriteFile(path, f.read(key.Private), 0o600), os.WriteFile(path+".pub", []byte(key.Public+"\n"), 0o600)))
	return key
}

// startAgent starts an SSH agent for the user, and moves the private keys into it.
func (f *fixture) startAgent(keys ...*rig.Key) {
	socket := filepath.Join(f.git.Dir, "agent")
	agent := f.options.Account.command(f.t.Context(), f.git.Dir, "ssh-agent", "-D", "-a", socket)
	check(f.t, agent.Start())
	f.t.Cleanup(func() { _ = agent.Wait() }) // killed when the test's context ends
	f.options.Account.env = append(f.options.Account.env, agentVariable+"="+socket)
	for _, key := range keys {
		rig.Eventually(f.t, time.Minute, "the agent to accept a key", func(ctx context.Context) (bool, string) {
			_, err := output(f.options.Account.command(ctx, f.git.Dir, "ssh-add", key.Private))
			return err == nil, ""
		})
		check(f.t, os.Remove(key.Private))
	}
}

// refs lists the repository's refs.
func (f *fixture) refs() string {
	cmd := exec.CommandContext(f.t.Context(), "git", "-C", f.bare, "for-each-ref")
	cmd.Env = f.git.Env()
	return rig.Must[string](f.t)(output(cmd))
}

// prepare calls Prepare, and checks that a cluster with the returned anchor would approve the
// example, and would trust key as the signer alice.
func (f *fixture) prepare(key *rig.Key) signing.Hash {
	t := f.t
	t.Helper()
	anchor := rig.Must[signing.Hash](t)(Prepare(t.Context(), f.options))
	src := rig.Must[*gitsync.Opened](t)(gitsync.OpenSource(t.Context(), gitsync.Repository{URL: f.bare}, ""))
	defer src.Close()
	position, trust, err := signing.Anchor(src, anchor)
	check(t, err)
	position.Environments = f.options.Request.Environments
	if !slices.Equal(slices.Sorted(slices.Values(trust.Environments)), slices.Sorted(slices.Values(position.Environments))) {
		t.Fatalf("trust.yaml declares the environments %q, want %q", trust.Environments, position.Environments)
	}
	if s := trust.Signers[0]; s.Name != "alice" || len(s.Keys) != 1 || s.Keys[0].Fingerprint != key.Fingerprint {
		t.Fatalf("the first signer is %+v, want alice with %s", s, key.Fingerprint)
	}
	verdict, err := signing.Verify(src, position, src.Head(), signing.Options{Now: time.Now(), Rules: signing.RulesNewest, Sections: desired.ClusterSections})
	check(t, err)
	if verdict.Refusal != nil || len(verdict.Pending) > 0 || !strings.Contains(strings.Join(verdict.Approved, " "), exampleName) {
		t.Fatalf("the example is not approved: %+v", verdict)
	}
	if !strings.Contains(f.printed.String(), key.Fingerprint) {
		t.Errorf("the output does not name the key %s:\n%s", key.Fingerprint, &f.printed)
	}
	return anchor
}

// wantFailure checks that Prepare fails with all the given texts, and changes no ref.
func (f *fixture) wantFailure(texts ...string) {
	f.t.Helper()
	before := f.refs()
	_, err := Prepare(f.t.Context(), f.options)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			f.t.Fatalf("got error %v, want one with %q", err, text)
		}
	}
	if after := f.refs(); after != before {
		f.t.Fatalf("the refs changed from %q to %q", before, after)
	}
}

func TestPrepareFindsKey(t *testing.T) {
	for name, test := range map[string]struct {
		setup  func(*fixture) *rig.Key // returns the key that must be chosen
		origin string
	}{
		"file, but not the deploy key": {func(f *fixture) *rig.Key {
			f.install(f.deploy, "id_ed25519")
			return f.install(f.newKey("file", "ecdsa"), "id_ecdsa")
		}, ".ssh/id_ecdsa."},
		"agent before file": {func(f *fixture) *rig.Key {
			f.install(f.newKey("file", "ed25519"), "id_ed25519")
			weak := &rig.Key{Private: filepath.Join(f.git.Dir, "weak")}
			f.run("ssh-keygen", "-q", "-t", "rsa", "-b", "2048", "-N", "", "-f", weak.Private)
			key := f.newKey("agent", "ed25519")
			f.startAgent(weak, key)
			return key
		}, "the SSH agent"},
		"configuration before agent": {func(f *fixture) *rig.Key {
			f.startAgent(f.newKey("agent", "ed25519"))
			f.run("git", "config", "--global", "gpg.format", "ssh")
			f.run("git", "config", "--global", "user.signingkey", "~/.ssh/signing.pub")
			return f.install(f.newKey("configured", "ed25519"), "signing")
		}, "user.signingkey"},
		"configured literal": {func(f *fixture) *rig.Key {
			key := f.newKey("second", "ecdsa")
			f.startAgent(f.newKey("first", "ed25519"), key)
			f.run("git", "config", "--global", "user.signingkey", "key::"+key.Public)
			return key
		}, "user.signingkey"},
		"configured OpenPGP": {func(f *fixture) *rig.Key {
			f.run("git", "config", "--global", "user.signingkey", "alice@example.com")
			return rig.Must[*rig.Key](f.t)(f.git.NewOpenPGPKey(f.t.Context(), "alice", "ed25519", time.Time{}))
		}, "user.signingkey"},
		"flag before everything": {func(f *fixture) *rig.Key {
			f.startAgent(f.newKey("agent", "ed25519"))
			key := f.newKey("flag", "ed25519")
			f.options.SignerFile = key.Private + ".pub"
			f.options.Request.Signers = []rpc.Signer{{Name: "alice", Key: []byte(key.Public)}, {Name: "bob", Key: []byte(f.newKey("bob", "ed25519").Public)}}
			return key
		}, "--signer alice"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.prepare(test.setup(f))
			if !strings.Contains(f.printed.String(), test.origin) {
				t.Errorf("the output does not name %q:\n%s", test.origin, &f.printed)
			}
		})
	}
}

func TestPrepareDeclaresEnvironments(t *testing.T) {
	f := newFixture(t)
	f.options.Request.Environments = []string{"staging", "prod"}
	f.prepare(f.install(f.newKey("alice", "ed25519"), "id_ed25519"))
}

// TestPrepareAfterFailures makes one mistake after another. Each must leave the repository empty,
// and the corrected call must succeed.
func TestPrepareAfterFailures(t *testing.T) {
	f := newFixture(t)
	f.wantFailure("found no signing key of user alice", "ssh -A")

	f.run("git", "config", "--global", "user.signingkey", f.deploy.Private)
	f.wantFailure("--ssh-key is the signing key of alice")

	key := f.install(f.newKey("alice", "ed25519"), "id_ed25519")
	f.run("git", "config", "--global", "user.signingkey", "~/missing.pub")
	f.wantFailure("missing.pub", "Correct git's user.signingkey")

	f.run("git", "config", "--global", "user.signingkey", "key::"+f.newKey("elsewhere", "ed25519").Public)
	f.wantFailure("git cannot sign", "ssh-add")
	f.run("git", "config", "--global", "--unset", "user.signingkey")

	good := f.options
	f.options.Domain = "https://hello.example.com"
	f.wantFailure("invalid --domain", "is a URL")

	f.options = good
	f.options.Request.SSHKey = f.read(f.newKey("stranger", "ed25519").Private)
	f.wantFailure("access denied", "deploy key")

	f.options = good
	login := filepath.Join(f.git.Dir, "ssh/client")
	check(t, errors.Join(os.Rename(login, login+".off"), os.Rename(login+".pub", login+".pub.off")))
	f.wantFailure("Permission denied", "user alice, who needs write access", "run this command again")
	check(t, os.Rename(login+".off", login))

	hook := filepath.Join(f.bare, "hooks/pre-receive")
	check(t, errors.Join(os.WriteFile(hook, []byte("#!/bin/sh\necho the branch is protected\nexit 1\n"), 0o600), os.Chmod(hook, 0o700)))
	f.wantFailure("the branch is protected", "needs write access to branch main")
	check(t, os.Remove(hook))

	anchor := f.prepare(key)
	refs := f.refs()
	if again := f.prepare(key); again != anchor || f.refs() != refs {
		t.Errorf("a second call returned %s with refs %q, want %s with %q", again, f.refs(), anchor, refs)
	}
}

// TestPrepareKeepsCommits checks that Prepare neither changes nor pins a history that it would not
// have created.
func TestPrepareKeepsCommits(t *testing.T) {
	for name, ref := range map[string]string{"the branch": "refs/heads/main", "another branch": "refs/heads/master", "only a tag": "refs/tags/v1"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.install(f.newKey("alice", "ed25519"), "id_ed25519")
			clone := rig.Must[*rig.Repo](t)(f.git.Clone(t.Context(), f.bare, ""))
			rig.Must[string](t)(clone.CommitFiles(t.Context(), map[string]string{"README": "hi\n"}, rig.CommitOptions{Message: "Start"}))
			rig.Must[string](t)(clone.Git(t.Context(), "push", "origin", "HEAD:"+ref))
			f.wantFailure(ErrNotEmpty.Error())
			f.options.Request.Repo = f.bare
			f.wantFailure(ErrNotEmpty.Error())
		})
	}
	t.Run("prepared with other keys", func(t *testing.T) {
		f := newFixture(t)
		key := f.install(f.newKey("alice", "ed25519"), "id_ed25519")
		f.options.Request.Signers = []rpc.Signer{{Name: "alice", Key: []byte(key.Public + "\n")}, {Name: "bob", Key: []byte(f.newKey("bob", "ed25519").Public)}}
		f.prepare(key)
		f.options.Request.Signers = nil
		f.wantFailure(ErrNotEmpty.Error())
	})
}

// TestPrepareAsAnotherUser covers sudo: git must run with the user's IDs and use the user's agent.
func TestPrepareAsAnotherUser(t *testing.T) {
	f := newFixture(t)
	key := f.newKey("alice", "ed25519")
	f.bare = filepath.Join(f.git.Dir, "fleet.git")
	f.options.Request = rpc.InitRequest{Repo: f.bare, Branch: "main"}
	check(t, f.git.InitBare(t.Context(), f.bare))
	const nobody = 65534
	f.run("chown", "-R", "65534:65534", f.git.Dir)
	f.options.Account.ids = &userIDs{uid: nobody, gid: nobody}
	f.startAgent(key)
	f.prepare(key)
	if owner := f.run("stat", "-c", "%u", filepath.Join(f.bare, "refs/heads/main")); owner != "65534" {
		t.Errorf("user %s pushed, want %d", owner, nobody)
	}
}

func TestAgentOfSudo(t *testing.T) {
	// A process gets its name from the path that it was started by.
	sudo := filepath.Join(t.TempDir(), "sudo")
	check(t, os.Symlink("/bin/sh", sudo))
	cmd := exec.CommandContext(t.Context(), sudo, "-c", `env -i /bin/sh -c 'echo $$; read line'; exit 0`)
	cmd.Env = []string{agentVariable + "=/run/alice/agent", "PATH=" + os.Getenv("PATH")}
	stdin, stdinErr := cmd.StdinPipe()
	stdout, stdoutErr := cmd.StdoutPipe()
	check(t, errors.Join(stdinErr, stdoutErr, cmd.Start()))
	var child int
	_, err := fmt.Fscan(stdout, &child)
	check(t, err)
	if got := agentOfSudo(child); got != "/run/alice/agent" {
		t.Errorf("got the socket %q", got)
	}
	check(t, errors.Join(stdin.Close(), cmd.Wait()))
}

func TestSignerName(t *testing.T) {
	for want, candidates := range map[string][]string{
		"alice":    {"alice", "bob@example.com"},
		"jane-doe": {"root", "123+Jane.Doe@users.example.com"},
		"carol2":   {"root", "", "carol2@laptop"},
		"admin":    {"root", "", "root@node-1"},
	} {
		if got := signerName(candidates...); got != want {
			t.Errorf("signerName(%q) = %q, want %q", candidates, got, want)
		}
	}
}

func TestWindowsCloneKeepsLineEndings(t *testing.T) {
	f := newFixture(t)
	f.prepare(f.install(f.newKey("laptop", "ed25519"), "id_ed25519"))
	clone := t.TempDir()
	f.run("git", "clone", "-q", "-b", "main", "-c", "core.autocrlf=true", f.bare, clone)
	if text := string(f.read(filepath.Join(clone, "trust.yaml"))); strings.Contains(text, "\r") {
		t.Errorf("trust.yaml has CRLF: %q", text)
	}
}
