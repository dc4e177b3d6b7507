package raftlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

func sized(sizes ...int) []cluster.StoredObject {
	objects := make([]cluster.StoredObject, len(sizes))
	for i, size := range sizes {
		objects[i] = cluster.StoredObject{ID: signing.Hash{byte(i), byte(i >> 8)}, Object: signing.Object{Data: make([]byte, size)}}
	}
	return objects
}

func TestChunkObjects(t *testing.T) {
	const most = maxChunkBytes
	for _, test := range []struct {
		name  string
		sizes []int
		want  [][]int
	}{
		{"none", nil, nil},
		{"one", []int{1}, [][]int{{1}}},
		{"empty ones", []int{0, 0}, [][]int{{0, 0}}},
		{"just full", []int{most - 1, 1}, [][]int{{most - 1, 1}}},
		{"one byte too many", []int{most, 1}, [][]int{{most}, {1}}},
		{"a large one goes alone", []int{1, 2 * most, 1}, [][]int{{1}, {2 * most}, {1}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			var got [][]int
			for _, chunk := range ChunkObjects(sized(test.sizes...)) {
				var sizes []int
				for _, o := range chunk {
					sizes = append(sizes, len(o.Data))
				}
				got = append(got, sizes)
			}
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("chunks (-want +got):\n%s", diff)
			}
		})
	}
}

// TestChunksFitCommandSize checks with random objects that every chunk fits in one command, that
// no chunk is empty, and that the chunks hold all objects in order.
func TestChunksFitCommandSize(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		objects := sized(rapid.SliceOfN(rapid.IntRange(0, maxChunkBytes+10), 0, 30).Draw(rt, "sizes")...)
		next := 0
		for _, chunk := range ChunkObjects(objects) {
			size := 0
			for _, o := range chunk {
				if o.ID != objects[next].ID {
					rt.Fatalf("object %d is out of order", next)
				}
				next++
				size += len(o.Data)
			}
			if len(chunk) == 0 || len(chunk) > 1 && size > cluster.MaxPutBytes {
				rt.Fatalf("a chunk of %d objects and %d bytes", len(chunk), size)
			}
		}
		if next != len(objects) {
			rt.Fatalf("%d of %d objects", next, len(objects))
		}
	})
}

// TestChunksFitObjectCount checks that chunks respect the state's limit on objects per command.
func TestChunksFitObjectCount(t *testing.T) {
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	index := uint64(0)
	apply := func(command cluster.Command) error {
		index++
		data, err := cluster.Encode(cluster.Entry{Time: time.Time{}.AddDate(2026, 0, 0), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
		check(t, err)
		return state.Apply(index, data).Err
	}
	check(t, apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "test", CA: []byte("x"), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"}},
		Node: cluster.Node{Name: "n1", Address: "10.0.0.1:7000", CertificateKey: [32]byte{1}, State: cluster.NodeReady},
	}))
	check(t, apply(&cluster.SetFormat{Format: cluster.FormatNewest}))
	var objects []cluster.StoredObject
	for i := range 12_000 { // small objects, as in a tree of many tiny files
		o := signing.Object{Type: signing.BlobObject, Data: fmt.Appendf(nil, "%d", i)}
		id, err := signing.HashObject(o)
		check(t, err)
		objects = append(objects, cluster.StoredObject{ID: id, Object: o})
	}
	for _, chunk := range ChunkObjects(objects) {
		if err := apply(&cluster.PutObjects{Objects: chunk}); err != nil {
			t.Fatalf("a chunk of %d objects: %v", len(chunk), err)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
