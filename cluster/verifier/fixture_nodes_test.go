package verifier

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// node returns another node for the same repository, with an empty state and no trust store.
func (b *bench) node(t *testing.T) *bench {
	t.Helper()
	n := &bench{
		t: t, repo: b.repo, alice: b.alice, mallory: b.mallory, now: b.now, anchor: b.anchor,
		dir: filepath.Join(t.TempDir(), "trust"), objects: cluster.NewMemoryObjects(), audit: cluster.NewMemorySegments(),
	}
	n.state = cluster.NewState(n.objects, n.audit)
	return n
}

// follower returns another node that has pinned the anchor and caught up with b's log.
func (b *bench) follower(t *testing.T) *bench {
	t.Helper()
	n := b.node(t)
	if _, err := PinAnchor(n.dir, testCluster, b.state.Read().Evidence(), b.anchor); err != nil {
		t.Fatal(err)
	}
	n.open()
	n.catchUp(b)
	return n
}

// catchUp applies the entries of from that b lacks, and verifies them.
func (b *bench) catchUp(from *bench) {
	b.t.Helper()
	b.replay(from.log[b.index:]...)
	b.verifyAll()
}

func (b *bench) verifyAll() {
	b.t.Helper()
	if err := b.step(); err != nil {
		b.t.Fatal(err)
	}
}

// fork returns a node whose log equals b's up to index, for use as a dishonest leader. The node has
// no Verifier.
func (b *bench) fork(index uint64) *bench {
	b.t.Helper()
	n := b.node(b.t)
	n.replay(b.log[:index]...)
	return n
}

// digestOf returns the content digest that results from accepting commit on this node.
func (b *bench) digestOf(commit signing.Hash) [32]byte {
	b.t.Helper()
	if err := b.objects.Put(allObjects(b.t.Context(), b.t, b.repo.Dir)); err != nil {
		b.t.Fatal(err)
	}
	e, err := b.Evaluate(b.objects, commit, b.tags)
	if err != nil {
		b.t.Fatal(err)
	}
	return e.Digest
}

// applyClaim applies a claim without verifying it.
func (b *bench) applyClaim(commit signing.Hash, edit func(*cluster.Claim)) {
	b.t.Helper()
	last, _ := b.state.Read().LastClaim()
	claim := cluster.Claim{Number: last.Number + 1, From: b.anchor, Commit: commit}
	at := b.now
	if edit != nil {
		edit(&claim)
		if !claim.Time.IsZero() {
			at = claim.Time
		}
	}
	b.apply(at, &cluster.AdvanceRevision{Claim: claim})
}

// saved returns a snapshot of the state.
func (b *bench) saved() []byte {
	b.t.Helper()
	var out bytes.Buffer
	if err := b.state.Save(&out); err != nil {
		b.t.Fatal(err)
	}
	return out.Bytes()
}

// install replaces the state with the state of from, as InstallSnapshot does, and verifies it.
func (b *bench) install(from *bench) {
	b.t.Helper()
	if err := b.state.Load(bytes.NewReader(from.saved())); err != nil {
		b.t.Fatal(err)
	}
	b.index, b.log = from.index, append([][]byte(nil), from.log...)
	b.verifyAll()
}

// reopen simulates a daemon restart. The state is empty until the log is replayed.
func (b *bench) reopen() {
	b.t.Helper()
	b.state = cluster.NewState(b.objects, b.audit)
	b.index, b.log = 0, nil
	b.open()
	b.verifyAll()
}

// lastEntry returns the newest journal entry and the number of entries.
func (b *bench) lastEntry() (JournalEntry, int) {
	b.t.Helper()
	entries, err := b.Refused()
	if err != nil {
		b.t.Fatal(err)
	}
	if len(entries) == 0 {
		return JournalEntry{}, 0
	}
	return entries[len(entries)-1], len(entries)
}
