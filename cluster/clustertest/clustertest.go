// Package clustertest provides a real cluster.State and sample records for the tests of packages
// that read the state. Only tests may import it.
package clustertest

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Start is the initial time of a Rig's clock.
var Start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// EquateAddresses is a cmp option that compares netip values with ==.
var EquateAddresses = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{})

var update = flag.Bool("update", false, "rewrite golden files")

// Rig is a State under test. It assigns the raft index and time of each entry.
type Rig struct {
	T        testing.TB
	State    *cluster.State
	Objects  *cluster.MemoryObjects
	Segments *cluster.MemorySegments
	Index    uint64    // the index of the last entry
	Now      time.Time // the time of the last entry
}

// NewRig returns a Rig with an empty state.
func NewRig(t testing.TB) *Rig {
	t.Helper()
	objects, segments := cluster.NewMemoryObjects(), cluster.NewMemorySegments()
	return &Rig{T: t, State: cluster.NewState(objects, segments), Objects: objects, Segments: segments, Now: Start}
}

// Initialized returns a Rig at the newest log format. Its cluster has the members node-1 and node-2,
// and its anchor commit is stored.
func Initialized(t testing.TB) *Rig {
	t.Helper()
	return InitializedAt(t, cluster.FormatNewest)
}

// InitializedAt is like Initialized, but uses the given log format. It is for tests of stored data.
func InitializedAt(t testing.TB, format uint32) *Rig {
	t.Helper()
	r := NewRig(t)
	r.Must(Init())
	r.Must(&cluster.SetFormat{Format: format})
	r.Must(&cluster.UpdateNode{Node: Node("node-2")})
	r.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{Anchor()}})
	return r
}

// Create creates the cluster, and raises its log to the newest format.
func (r *Rig) Create(init *cluster.InitCluster) {
	r.T.Helper()
	r.Must(init)
	r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
}

// Apply applies a command as the next entry, one second after the previous entry.
func (r *Rig) Apply(c cluster.Command) cluster.Result {
	r.T.Helper()
	r.Index, r.Now = r.Index+1, r.Now.Add(time.Second)
	data, err := cluster.Encode(cluster.Entry{Time: r.Now, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "node-1"}, Command: c})
	if err != nil {
		r.T.Fatal(err)
	}
	return r.State.Apply(r.Index, data)
}

// Must applies a command, and fails the test if it is refused.
func (r *Rig) Must(c cluster.Command) cluster.Result {
	r.T.Helper()
	result := r.Apply(c)
	if result.Err != nil {
		r.T.Fatalf("apply %s: %v", c.Kind(), result.Err)
	}
	return result
}

const clusterID = "0123456789abcdef"

// Init returns the command that creates a cluster with the member node-1.
func Init() *cluster.InitCluster {
	return &cluster.InitCluster{
		Meta: cluster.Meta{
			ID: clusterID, Name: "test", CA: []byte("certificate"),
			Repo: cluster.Repo{URL: "/srv/fleet.git", Branch: "main", Owner: "node-1"}, Anchor: Anchor().ID,
		},
		Node: Node("node-1"),
	}
}

// Node returns a member that is Ready.
func Node(name string) cluster.Node {
	return cluster.Node{Name: name, Address: name + ":7000", CertificateKey: [32]byte{1}, State: cluster.NodeReady, Version: "v1"}
}

// Anchor returns the anchor commit of the cluster that Init creates.
func Anchor() cluster.StoredObject { return Object(signing.CommitObject, "anchor") }

// Object returns an object with its correct id.
func Object(kind signing.ObjectType, data string) cluster.StoredObject {
	o := signing.Object{Type: kind, Data: []byte(data)}
	id, _ := signing.HashObject(o) // fails only if the data looks like a SHA-1 collision attack
	return cluster.StoredObject{ID: id, Object: o}
}

// Numbered returns n distinct objects of the given size.
func Numbered(n, size int) []cluster.StoredObject {
	out := make([]cluster.StoredObject, n)
	for i := range out {
		out[i] = Object(signing.BlobObject, fmt.Sprintf("%s%d", strings.Repeat(" ", max(0, size-len(strconv.Itoa(i)))), i))
	}
	return out
}

// Saved returns a raft snapshot of a state.
func Saved(t testing.TB, state *cluster.State) []byte {
	t.Helper()
	var out bytes.Buffer
	if err := state.Save(&out); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// Replica returns a replica of the service shop/api that is assigned to node-1.
func Replica(slot int, serial uint64) cluster.Replica {
	return cluster.Replica{
		ID:         cluster.ReplicaID(clusterID, "shop", "api", slot, serial),
		Deployment: "shop", Service: "api", Slot: slot, Serial: serial, Node: "node-1",
		Revision: Anchor().ID, SpecHash: "spec", Phase: cluster.Assigned,
	}
}

// Slice returns a node's slice of a network. It panics if prefix is invalid.
func Slice(node, network string, serial int, prefix string) cluster.Slice {
	return cluster.Slice{Node: node, Network: network, Serial: serial, Prefix: netip.MustParsePrefix(prefix)}
}

// Golden compares v, encoded as JSON, with a file in testdata. The flag -update rewrites the file.
func Golden[T any](t *testing.T, name string, v T) {
	t.Helper()
	got, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	got = append(got, '\n')
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(string(got), "\n")); diff != "" {
		t.Errorf("%s (-want +got); -update rewrites it:\n%s", path, diff)
	}
}
