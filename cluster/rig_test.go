package cluster

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// start is the initial time of a rig's clock.
var start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// rig is a State under test. It assigns the raft index and time of each entry.
type rig struct {
	t       testing.TB
	state   *State
	objects *MemoryObjects
	audit   *MemorySegments
	index   uint64
	now     time.Time
}

func newRig(t testing.TB) *rig {
	t.Helper()
	r := &rig{t: t, objects: NewMemoryObjects(), audit: NewMemorySegments(), now: start}
	state := NewState(r.objects, r.audit)
	r.state = state
	return r
}

// initialized returns a rig at the newest log format. Its cluster has the members node-1 and node-2,
// and its anchor commit is stored.
func initialized(t testing.TB) *rig {
	t.Helper()
	return initializedAt(t, FormatNewest)
}

// initializedAt is like initialized, for tests that replay the log of an earlier release.
func initializedAt(t testing.TB, format uint32) *rig {
	t.Helper()
	r := newRig(t)
	r.must(testInit())
	if format > FormatRelease1 {
		r.must(&SetFormat{Format: format})
	}
	r.must(&UpdateNode{Node: testNode("node-2")})
	r.must(&PutObjects{Objects: []StoredObject{anchorObject()}})
	return r
}

func testInit() *InitCluster {
	return &InitCluster{
		Meta: Meta{
			ID: "0123456789abcdef", Name: "test", CA: []byte("certificate"),
			Repo: Repo{URL: "/srv/fleet.git", Branch: "main", Owner: "node-1"}, Anchor: anchorObject().ID,
		},
		Node: testNode("node-1"),
	}
}

func testNode(name string) Node {
	return Node{Name: name, Address: name + ":7000", CertificateKey: [32]byte{1}, State: NodeReady, Version: "v1"}
}

// testObject returns an object with its correct id.
func testObject(kind signing.ObjectType, data string) StoredObject {
	o := signing.Object{Type: kind, Data: []byte(data)}
	id, _ := signing.HashObject(o) // fails only if the data looks like a SHA-1 collision attack
	return StoredObject{ID: id, Object: o}
}

func anchorObject() StoredObject { return testObject(signing.CommitObject, "anchor") }

func testReplica(slot int, serial uint64) Replica {
	return Replica{
		ID:         ReplicaID("0123456789abcdef", "shop", "api", slot, serial),
		Deployment: "shop", Service: "api", Slot: slot, Serial: serial, Node: "node-1",
		Revision: anchorObject().ID, SpecHash: "spec", Phase: Assigned,
	}
}

// apply applies a command as the next entry, one second after the previous entry.
func (r *rig) apply(c Command) Result {
	r.t.Helper()
	return r.applyEntry(Entry{Time: r.now.Add(time.Second), Actor: Actor{Kind: ActorNode, Name: "node-1"}, Command: c})
}

func (r *rig) applyEntry(e Entry) Result {
	r.t.Helper()
	data, err := Encode(e)
	if err != nil {
		r.t.Fatal(err)
	}
	r.now = e.Time
	return r.applyBytes(data)
}

func (r *rig) applyBytes(data []byte) Result {
	r.index++
	return r.state.Apply(r.index, data)
}

// must applies a command, and fails the test if it is refused.
func (r *rig) must(c Command) Result {
	r.t.Helper()
	result := r.apply(c)
	if result.Err != nil {
		r.t.Fatalf("apply %s: %v", c.Kind(), result.Err)
	}
	return result
}

// numbered returns n distinct objects of the given size.
func numbered(n, size int) []StoredObject {
	out := make([]StoredObject, n)
	for i := range out {
		text := strconv.Itoa(i)
		out[i] = testObject(signing.BlobObject, strings.Repeat(" ", max(0, size-len(text)))+text)
	}
	return out
}
