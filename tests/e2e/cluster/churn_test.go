package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// changes is the total number of joins and removals. leastMembers is the minimum cluster size.
const (
	changes      = 30
	leastMembers = 2
)

// machine is a rig node that repeatedly joins and leaves the cluster, sometimes under a new name.
type machine struct {
	stage.Member
	name   string
	member bool
}

// roster tracks which machines are members of the cluster.
type roster struct {
	*stage.Cluster
	machines []*machine
	random   *rand.Rand
	commits  int
	messages [len(shopServices)]string // the current MESSAGE of each service
}

// churn joins and removes nodes in random order. Every step also pushes a service change, without
// waiting for its rollout. At the end all nodes must have the same state.
func churn(t *testing.T, c *stage.Cluster) {
	stage.Full(t)
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	r := &roster{Cluster: c, random: rand.New(rand.NewPCG(seed, 0))}
	for _, m := range c.Members() {
		r.machines = append(r.machines, &machine{Member: m, name: m.Name(), member: true})
	}
	for change := range changes {
		in, out := r.split()
		switch {
		case len(out) > 0 && (len(in) <= leastMembers || r.random.IntN(2) == 0):
			r.join(change, out[r.random.IntN(len(out))])
		default:
			r.remove(change, in[r.random.IntN(len(in))])
		}
	}
	_, out := r.split()
	for _, m := range out {
		r.join(changes, m)
	}
	c.Settle(deployTime)
	acceptedByAll(t, c, c.Head())
	equalStates(t, c)
}

// split returns the machines that are members and the machines that are not.
func (r *roster) split() (in, out []*machine) {
	for _, m := range r.machines {
		if m.member {
			in = append(in, m)
		} else {
			out = append(out, m)
		}
	}
	return in, out
}

// deploy pushes a change to one service together with clusterFile, and delivers a webhook to tell.
// It returns the commit.
func (r *roster) deploy(clusterFile string, tell *machine) string {
	r.T.Helper()
	r.commits++
	r.messages[r.commits%len(r.messages)] = fmt.Sprint("churn ", r.commits)
	files := shopOf(r.messages)
	files["cluster.yaml"] = clusterFile
	commit := r.Commit(files)
	r.Push()
	r.Deliver(tell.Member)
	return commit
}

// until waits until cond is true for the status of every member.
func (r *roster) until(desc string, cond func(*status.Status) bool) {
	r.T.Helper()
	in, _ := r.split()
	var members []stage.Member
	for _, m := range in {
		members = append(members, m.Member)
	}
	r.Eventually(time.Minute, desc, func(st *status.Status) (bool, string) {
		return cond(st), stage.Summary(st)
	}, members...)
}

func (r *roster) remove(change int, gone *machine) {
	r.T.Helper()
	r.T.Log(fmt.Sprintf("change %d: remove %s", change, gone.name))
	gone.member = false
	in, _ := r.split()
	r.deploy(fmt.Sprintf("nodes:\n  %s: {availability: removed}\n", gone.name), in[r.random.IntN(len(in))])
	r.until(fmt.Sprintf("change %d: %s to be gone", change, gone.name), func(st *status.Status) bool {
		return stage.Node(st, gone.name) == nil
	})
	r.Check(gone.Kill(r.T.Context()))
	r.Check(gone.Wipe(r.T.Context()))
	if r.random.IntN(2) == 0 {
		r.rename(gone, fmt.Sprintf("%s-%d", gone.Name(), change))
	}
	r.Check(gone.Start(r.T.Context()))
}

// rename changes the node name in the configuration of a machine that is not a member.
func (r *roster) rename(m *machine, name string) {
	r.T.Helper()
	data := string(rig.Must[[]byte](r.T)(os.ReadFile(m.ConfigFile)))
	before := "\nname: " + m.name + "\n"
	if !strings.Contains(data, before) {
		r.T.Fatal("no name " + m.name + " in " + m.ConfigFile + ":\n" + data)
	}
	r.Check(os.WriteFile(m.ConfigFile, []byte(strings.Replace(data, before, "\nname: "+name+"\n", 1)), 0o600))
	m.name = name
}

func (r *roster) join(change int, m *machine) {
	r.T.Helper()
	r.T.Log(fmt.Sprintf("change %d: join %s", change, m.name))
	in, _ := r.split()
	server := in[r.random.IntN(len(in))]
	commit := r.deploy("sync: {interval: 30s}\n", server)
	r.until(fmt.Sprintf("change %d: nobody to be marked as removed", change), func(st *status.Status) bool {
		return st.Sync.Accepted == commit
	})
	// Only a voter issues tokens, but any member accepts the join. The leader is always a voter.
	var issuer *machine
	r.until(fmt.Sprintf("change %d: a leader", change), func(st *status.Status) bool {
		i := slices.IndexFunc(in, func(m *machine) bool { return m.name == st.Cluster.Leader })
		if i >= 0 {
			issuer = in[i]
		}
		return i >= 0
	})
	m.Jaco(stage.JoinArgs(server.Server(), issuer.Token())...)
	m.member = true
	r.until(fmt.Sprintf("change %d: %s to be in", change, m.name), func(st *status.Status) bool {
		return stage.Joined(st, m.name)
	})
}

// equalStates waits until the cluster is idle, stops all nodes, and rebuilds each node's state from
// its disk. The states must be byte for byte equal at the same log index.
func equalStates(t *testing.T, c *stage.Cluster) {
	t.Helper()
	index := c.Quiet(30 * time.Second)
	c.StopAll()
	var first [sha256.Size]byte
	for i, m := range c.Members() {
		sum, size, err := stateOnDisk(filepath.Join(m.DataDir, "raft"), index)
		if err != nil {
			t.Fatal(m.Name(), err)
		}
		t.Logf("%s: %d bytes at index %d: %x", m.Name(), size, index, sum[:8])
		if i == 0 {
			first = sum
		} else if sum != first {
			t.Errorf("the state of %s differs from that of %s", m.Name(), c.Member(0).Name())
		}
	}
}

// stateOnDisk rebuilds the state at index from a stopped node's snapshot and log. It returns the
// hash and size of the serialized state.
func stateOnDisk(dir string, index uint64) (sum [sha256.Size]byte, size int, err error) {
	log, err := raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(dir, "raft.db"), BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: time.Second},
	})
	if err != nil {
		return sum, 0, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	covered, err := loadNewest(dir, state)
	if err != nil {
		return sum, 0, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return sum, 0, err
	}
	for i := covered + 1; i <= min(last, index); i++ {
		var entry raft.Log
		if err := log.GetLog(i, &entry); err != nil {
			return sum, 0, err
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		if result := state.Apply(i, entry.Data); cluster.Stops(result.Err) {
			return sum, 0, result.Err
		}
	}
	if got := state.Read().Index(); got != index {
		return sum, 0, fmt.Errorf("state on disk is at index %d, want %d", got, index)
	}
	hash := sha256.New()
	counted := &counter{Writer: hash}
	if err := state.Save(counted); err != nil {
		return sum, 0, err
	}
	copy(sum[:], hash.Sum(nil))
	return sum, counted.n, nil
}

// loadNewest loads the newest snapshot, if there is one, and returns the index
// that it covers.
func loadNewest(dir string, state *cluster.State) (uint64, error) {
	store, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
	if err != nil {
		return 0, err
	}
	kept, err := store.List()
	if err != nil || len(kept) == 0 {
		return 0, err
	}
	meta, source, err := store.Open(kept[0].ID)
	if err != nil {
		return 0, err
	}
	return meta.Index, errors.Join(state.Load(source), source.Close())
}

// counter counts the bytes that are written through it.
type counter struct {
	io.Writer
	n int
}

func (c *counter) Write(p []byte) (int, error) {
	c.n += len(p)
	return c.Writer.Write(p)
}
