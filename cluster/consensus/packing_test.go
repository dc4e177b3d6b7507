package consensus

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
)

// joinAppend returns the append for the join of the given number of servers.
func joinAppend(servers uint64) *raft.AppendEntriesRequest {
	var c raft.Configuration
	for i := range servers {
		c.Servers = append(c.Servers, raft.Server{
			Suffrage: raft.Nonvoter, ID: raft.ServerID(fmt.Sprintf("node-%x", i*2654435761%(1<<32))), Address: raft.ServerAddress(fmt.Sprintf("10.1.%d.%d:7000", i/250, i%250)),
		})
	}
	return &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 2*servers - 1, PrevLogTerm: 3, LeaderCommitIndex: 7, Entries: []*raft.Log{
		{Index: 2 * servers, Term: 3, Type: raft.LogCommand, Data: []byte("joined"), Extensions: []byte{1}, AppendedAt: time.Unix(1, 2)},
		{Index: 2*servers + 1, Term: 3, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)},
	}}
}

// TestPackedJoinsHaveConstantSize also checks that the follower gets the original append.
func TestPackedJoinsHaveConstantSize(t *testing.T) {
	for _, servers := range []uint64{20, 1000} {
		var leader packer
		var follower unpacker
		for n := servers; n < servers+3; n++ {
			sent := *leader.pack("node-2", joinAppend(n))
			if packed := sent.PrevLogEntry == packedMarker; !packed || n > servers && len(sent.Entries[0].Data) > 200 {
				t.Errorf("%d servers: packed = %t, with %d bytes; want a pack, of at most 200 bytes after the first", n, packed, len(sent.Entries[0].Data))
			}
			if got, want := sent.Entries[len(sent.Entries)-1].Index, 2*n+1; got != want {
				t.Errorf("raft would take the follower's last index for %d, want %d", got, want)
			}
			if err := follower.unpack(&sent); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(joinAppend(n), &sent); diff != "" {
				t.Fatalf("the unpacked append differs (-want +got):\n%s", diff)
			}
			leader.sent("node-2", sent.Entries)
		}
	}
}

// TestFollowerUnpacksOrRejects gives a real follower a pack with a dictionary that it has never received.
// It must reject that pack without harm, and apply the entries of the next one.
func TestFollowerUnpacksOrRejects(t *testing.T) {
	r := newRig(t, 2)
	follower, leader := r.nodes[0], r.nodes[1]
	transport := leader.bareTransport()
	follower.open()
	id := raft.ServerID(follower.name)
	if err := follower.bootstrap(raft.Server{ID: id, Address: raft.ServerAddress(follower.address)},
		raft.Server{ID: raft.ServerID(leader.name), Address: raft.ServerAddress(leader.address)}); err != nil {
		t.Fatal(err)
	}
	follower.run()
	var p packer
	send := func(entry *raft.Log) (accepted bool) {
		t.Helper()
		entry.Index, entry.Term = 2, 5
		args := p.pack(id, &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.name), Addr: []byte(leader.address)},
			Term:      5, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2, Entries: []*raft.Log{entry},
		})
		var resp raft.AppendEntriesResponse
		if err := transport.AppendEntries(id, raft.ServerAddress(follower.address), args, &resp); err != nil || args.PrevLogEntry != packedMarker {
			t.Fatalf("error %v for an append after entry %d, want a packed append", err, args.PrevLogEntry)
		}
		return resp.Success
	}
	p.sent(id, joinAppend(30).Entries)
	if send(joinAppend(31).Entries[1]) {
		t.Fatal("the follower accepted a pack that it cannot decode")
	}
	message := strings.Repeat("long", 200)
	data, err := cluster.Encode(cluster.Entry{Time: epoch, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: leader.name}, Command: event(message)})
	if err != nil || !send(&raft.Log{Data: data}) {
		t.Fatalf("the follower rejected a valid pack (error %v)", err)
	}
	follower.state.waitFor(t, message)

	p.failed(id, true)
	if args := joinAppend(31); p.pack(id, args) != args {
		t.Error("the append after a rejection is packed")
	}
}

func FuzzDecodePack(f *testing.F) {
	dictionary := joinAppend(5).Entries[1]
	for _, base := range []*raft.Log{nil, dictionary} {
		pack, err := new(packEncoder).encode(joinAppend(6).Entries, base)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(pack)
		f.Add(pack[:len(pack)/2])
	}
	f.Fuzz(func(t *testing.T, pack []byte) {
		entries, err := decodePack(pack, dictionary)
		if err != nil {
			return
		}
		again, err := new(packEncoder).encode(entries, nil)
		if err != nil {
			t.Fatal(err)
		}
		if same, err := decodePack(again, nil); err != nil || len(same) != len(entries) || !bytes.Equal(same[0].Data, entries[0].Data) {
			t.Errorf("a round trip gives %v, %v; want %v", same, err, entries)
		}
	})
}

// TestGrouper checks that a lone proposal does not wait, and that those which follow it wait together.
func TestGrouper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g grouper
		began, released := time.Now(), make(chan time.Duration)
		for _, at := range []time.Duration{0, 10, 60, 130, 500} {
			time.AfterFunc(at*time.Millisecond, func() {
				g.wait(t.Context(), 100*time.Millisecond)
				released <- time.Since(began)
			})
		}
		for _, want := range []time.Duration{0, 100, 100, 200, 500} {
			if got := <-released; got != want*time.Millisecond {
				t.Errorf("a proposal was released after %v, want %d ms", got, want)
			}
		}
	})
}
