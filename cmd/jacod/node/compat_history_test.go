package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestHistoryOfReleases lets the daemon upgrade the data directory of each release. The daemon raises
// the log format, compresses an audit segment and retires the release's claims. After a restart, the
// whole history must still verify.
func TestHistoryOfReleases(t *testing.T) {
	for release, packedAt := range packingTimes {
		t.Run(release, func(t *testing.T) {
			dir := unpackRelease(t, release)
			released := verifyBundle(t, dir, bytes.NewReader(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(dir, "audit.bundle")))))
			n := newTestNode(t)
			n.config.Name, n.config.DataDir = "node-1", filepath.Join(dir, "data")
			begun := time.Now()
			n.clock = func() time.Time { return packedAt.Add(time.Since(begun)) }
			n.retention = cluster.Retention{Claims: 1, Bytes: 1 << 20, Commits: 1}
			n.adjust = func(m *Machine) {
				m.Dial = func(context.Context, string, string) (net.Conn, error) {
					return nil, errors.New("the archive's addresses are not this machine's")
				}
			}
			sealReleasedAudit(t, n)

			n.start(t)
			head := pushToRelease(t, n, dir)
			oldest, err := signing.ReadCommit(n.daemon.member.Load().state.Read().Evidence(), released.Claims[0].Commit)
			check(t, err)
			n.eventually(t, "compression and retirement", func() bool {
				m := n.daemon.member.Load()
				plain := plainSegments(t, n)
				stored := rig.Must[bool](t)(m.objects.Has(oldest.Tree))
				return len(plain) == 0 && !stored && m.state.Read().RetiredClaim() >= uint64(len(released.Claims))
			})
			checkUpgradedHistory(t, n, dir, released, head)
			check(t, n.daemon.member.Load().consensus.Snapshot(t.Context()))
			n.stop(t)

			n.start(t)
			checkUpgradedHistory(t, n, dir, released, pushToRelease(t, n, dir))
			n.stop(t)
		})
	}
}

// entriesForASegment is the number of audit entries at which the oldest are moved into a segment.
const entriesForASegment = 2048

// sealReleasedAudit adds entries under the release's log format until the release's entries are in
// an audit segment. It then points the cluster at the unpacked repository, because the archive names a
// path on another machine.
func sealReleasedAudit(t *testing.T, n *testNode) {
	t.Helper()
	event := &cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventEngineBack, Node: "node-1"}}}
	appendToLog(t, n.config.DataDir, slices.Repeat([][]byte{encodedAt(t, n.clock(), event)}, entriesForASegment)...)
	m, stop := openStoresAt(t, n.config.DataDir, n.clock)
	defer stop()
	if m.state.Read().LastSegment(cluster.AuditSegment).Last == 0 {
		t.Fatal("the release's entries are not in a segment")
	}
	if files := plainSegments(t, n); m.state.Read().Format() < cluster.FormatRelease3 && len(files) != 1 {
		t.Fatalf("uncompressed segments: %q", files)
	}
	check(t, leaveOldFormat(t.Context(), m.raftLog))
	check(t, m.raftLog.ProposeAsLeader(t.Context(), &cluster.MoveRepo{URL: filepath.Join(n.config.DataDir, "repo.git")}))
}

// plainSegments returns the uncompressed audit segments, which formats before FormatRelease3 write.
func plainSegments(t *testing.T, n *testNode) []string {
	return rig.Must[[]string](t)(filepath.Glob(filepath.Join(n.config.DataDir, "audit", "*.audit")))
}

// pushToRelease pushes commits that are signed with the archive's key, each for its own claim. It
// returns the last commit.
func pushToRelease(t *testing.T, n *testNode, dir string) (head string) {
	t.Helper()
	repo := rig.Must[*rig.Repo](t)(rig.StartGit(t).Clone(t.Context(), filepath.Join(dir, "data", "repo.git"), ""))
	alice := &rig.Key{Name: "alice", Private: filepath.Join(dir, "alice")}
	for i := range 6 {
		compose := fmt.Sprintf("services:\n  web:\n    image: web:after-%s\n", rig.Must[string](t)(repo.Git(t.Context(), "rev-parse", "HEAD")))
		files := map[string]string{"deployments/web/compose.yaml": compose}
		if i == 0 { // removing the deployment makes the node drop even the revision that runs
			check(t, os.RemoveAll(filepath.Join(repo.Dir, "deployments", "web")))
			files = nil
		}
		head = rig.Must[string](t)(repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "change", Key: alice}))
		check(t, repo.Push(t.Context()))
		n.eventually(t, "commit "+head, func() bool {
			_, _, _ = n.client.Refresh(t.Context(), "") // fails while the daemon starts
			st, err := n.client.Status(t.Context())
			return err == nil && st.Sync.Accepted == head
		})
	}
	return head
}

// checkUpgradedHistory checks that a new export continues the release's bundle, and that the node can
// still trace the release's replicas.
func checkUpgradedHistory(t *testing.T, n *testNode, dir string, released *proof.BundleReport, head string) {
	t.Helper()
	var bundle bytes.Buffer
	check(t, n.client.Export(t.Context(), &bundle))
	report := verifyBundle(t, dir, &bundle)
	if report.Accepted.String() != head || report.Objects <= released.Objects {
		t.Fatalf("the bundle has %d objects up to commit %s, want more than %d up to %s", report.Objects, report.Accepted, released.Objects, head)
	}
	if diff := cmp.Diff(released.Claims, report.Claims[:len(released.Claims)]); diff != "" {
		t.Errorf("the release's claims (-want +got):\n%s", diff)
	}
	state := n.daemon.member.Load().state.Read()
	if entry, err := state.AuditEntry(released.Entries); err != nil || fmt.Sprintf("%x", entry.Hash) != released.Head {
		t.Errorf("entry %d has hash %x, want %s: %v", released.Entries, entry.Hash, released.Head, err)
	}
	var old status.Status
	readJSON(t, filepath.Join(dir, "status.json"), &old)
	proofs := map[string]proof.ProofSource{"store": proof.ProofTrustStore, "web": proof.ProofAnchor}
	for _, d := range old.Deployments {
		trace, err := n.client.Trace(t.Context(), d.Services[0].Replicas[0].ID)
		check(t, err)
		if trace.Proof != proofs[d.Name] || trace.Claim.Commit != trace.Revision || len(trace.Signers) != 1 {
			t.Errorf("trace of %s: %+v", d.Name, trace)
		}
	}
}
