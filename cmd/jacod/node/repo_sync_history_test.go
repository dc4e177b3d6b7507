package node

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// oldCommits is the length of the history before the anchor in oldFleet.
const oldCommits = 3000

// oldFleet is a node that follows a repository with a long history over HTTP.
type oldFleet struct {
	*testNode
	t     *testing.T
	repo  *rig.Repo
	alice *rig.Key
	root  string // holds the bare repository
	date  time.Time
}

func newOldFleet(t *testing.T) *oldFleet {
	t.Helper()
	git := rig.StartGit(t)
	f := &oldFleet{testNode: newTestNode(t), t: t, root: t.TempDir(), date: time.Now().Add(-time.Hour)}
	f.alice = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	bare := filepath.Join(f.root, "fleet.git")
	check(t, git.InitBare(t.Context(), bare))
	var stream bytes.Buffer
	for i := range oldCommits {
		fmt.Fprintf(&stream, "commit refs/heads/main\ncommitter a <a@example.com> %d +0000\ndata 2\nm\nM 100644 inline notes/n%d\ndata <<END\n%d\nEND\n\n", 1_700_000_000+i, i%10, i)
	}
	fastImport := rig.NetNS("").Command(t.Context(), "git", "-C", bare, "fast-import", "--quiet")
	fastImport.Env, fastImport.Stdin = git.Env(), &stream
	check(t, fastImport.Run())
	f.repo = rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, ""))
	server := rig.StartGitHTTP(t, &rig.Space{Name: "test", Address: netip.AddrFrom4([4]byte{127, 0, 0, 1})}, f.root)
	files := map[string]string{}
	for name, content := range rig.Must[map[string][]byte](t)(scaffold.TrustFiles(&rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(f.alice.Public)}}})) {
		files[name] = string(content)
	}
	anchor := f.commit(files)
	f.git("tag", "-a", "-m", "old", "approve/shop/old", "HEAD~"+strconv.Itoa(oldCommits-10))
	for i := range 5 {
		f.deploy(i)
	}
	f.git("push", "--tags", "origin", "HEAD:main")
	f.start(t)
	_, err := f.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Repo: server.URL("fleet.git"), Token: []byte(server.User + ":" + server.Password), Anchor: anchor})
	check(t, err)
	f.waitLeader(t)
	return f
}

func (f *oldFleet) git(args ...string) string {
	f.t.Helper()
	return strings.TrimSpace(rig.Must[string](f.t)(f.repo.Git(f.t.Context(), args...)))
}

func (f *oldFleet) options(message string) rig.CommitOptions {
	f.date = f.date.Add(time.Second)
	return rig.CommitOptions{Message: message, Key: f.alice, Date: f.date}
}

func (f *oldFleet) commit(files map[string]string) string {
	f.t.Helper()
	return rig.Must[string](f.t)(f.repo.CommitFiles(f.t.Context(), files, f.options("Change")))
}

func (f *oldFleet) deploy(version int) string {
	f.t.Helper()
	return f.commit(map[string]string{"deployments/shop/compose.yaml": fmt.Sprintf("services: {web: {image: 'web:%d'}}\n", version)})
}

// syncFromEmptyMirror pushes HEAD while the node is stopped, deletes the mirror and syncs. It
// returns the sync state, and fails if the node fetched more than maxObjects.
func (f *oldFleet) syncFromEmptyMirror(maxObjects int64) (state cluster.SyncState, reason string) {
	f.t.Helper()
	f.stop(f.t)
	f.git("push", "--force", "origin", "HEAD:main")
	mirror := filepath.Join(f.config.DataDir, datadir.MirrorDirectory)
	check(f.t, os.RemoveAll(mirror))
	f.start(f.t)
	head := f.git("rev-parse", "HEAD")
	f.eventually(f.t, "the result for "+head, func() bool {
		st, err := f.client.Status(f.t.Context())
		if err != nil || st.Sync.Head != head || st.Sync.State != cluster.SyncStalled && st.Sync.Accepted != head {
			return false
		}
		state, reason = st.Sync.State, st.Sync.Reason
		return state == cluster.SyncStalled || state == cluster.SyncSynced
	})
	var size int64
	for _, index := range rig.Must[[]string](f.t)(filepath.Glob(filepath.Join(mirror, "objects/pack/*.idx"))) {
		size += rig.Must[os.FileInfo](f.t)(os.Stat(index)).Size()
	}
	if objects := size / 28; objects > maxObjects {
		f.t.Errorf("the mirror has about %d objects", objects)
	}
	return state, reason
}

func TestEmptyMirrorOfLongHistory(t *testing.T) {
	t.Parallel()
	f := newOldFleet(t)
	f.eventually(t, "the newest log format", func() bool { return f.daemon.member.Load().state.Read().Format() == cluster.FormatNewest })
	wantSynced := func(what string) {
		t.Helper()
		if state, reason := f.syncFromEmptyMirror(500); state != cluster.SyncSynced {
			t.Fatalf("%s: %s: %s", what, state, reason)
		}
	}
	f.deploy(5)
	wantSynced("a commit")

	// The merge's first parent forks before the accepted commit, as after "git pull".
	accepted := f.git("rev-parse", "HEAD")
	f.git("reset", "--hard", "HEAD~3")
	f.commit(map[string]string{"deployments/blog/compose.yaml": "services: {web: {image: 'blog:1'}}\n"})
	rig.Must[string](t)(f.repo.Merge(t.Context(), accepted, f.options("Merge")))
	wantSynced("a merge")

	// The new deployment file is a blob that the server omits and the cluster never stored.
	f.commit(map[string]string{"deployments/shop/note": strconv.Itoa(oldCommits-1) + "\n"})
	wantSynced("a copied file")

	f.git("reset", "--hard", "HEAD~2")
	rewritten := f.deploy(6)
	// The search for a reanchor order reads the newest 500 commits.
	if state, reason := f.syncFromEmptyMirror(3000); state != cluster.SyncStalled || !strings.Contains(reason, string(signing.ReasonRewritten)) {
		t.Fatalf("a force push: %s: %s", state, reason)
	}
	rig.Must[*rpc.ReanchorResult](t)(f.client.Reanchor(t.Context(), rig.Must[signing.Hash](t)(signing.ParseHash(rewritten))))
	// Otherwise the restarted node would show the new head with the refusal of the force push.
	f.eventually(t, "the end of the refusal", func() bool { return f.daemon.member.Load().state.Read().Sync().State == cluster.SyncSynced })
	f.deploy(7)
	wantSynced("a commit after the reanchor")
	f.stop(t)
}
