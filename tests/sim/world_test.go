package sim

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// world holds the entire state of one simulation.
type world struct {
	t         *testing.T
	began     time.Time
	dir       string
	fleet     *fleet
	repo      string
	network   *network
	archive   *archive
	machines  []*machine
	copy      *machine // a running copy of one of the machines, or nil
	log       buffer
	retention cluster.Retention // zero for the default
	calm      atomic.Bool       // the cluster has converged and no faults are being injected

	mu            sync.Mutex // guards the fields below
	story         []string
	problem       string
	crashes       map[string]int // consecutive crashes, by slot
	repeatedCrash string         // see takeRepeatedCrash
}

// buffer holds what the nodes log.
type buffer struct {
	mu   sync.Mutex // guards the field below
	text bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) tail(lines int) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := strings.Split(b.text.String(), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// say adds a line to the story, which is printed if the test fails.
func (w *world) say(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.story = append(w.story, fmt.Sprintf("%9.3fs  ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// fail records a violation. Only the first is kept.
func (w *world) fail(format string, args ...any) {
	w.mu.Lock()
	first := w.problem == ""
	if first {
		w.problem = fmt.Sprintf(format, args...)
	}
	w.mu.Unlock()
	if first {
		w.say("!!! "+format, args...)
	}
}

func (w *world) failed() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.problem
}

// newWorld creates machines that do not form a cluster yet. It must be called inside a bubble.
func newWorld(t *testing.T, f *fleet, machines int) *world {
	w := &world{t: t, began: time.Now(), dir: t.TempDir(), fleet: f, network: newNetwork(), archive: &archive{stateFolders: map[string]string{}}, crashes: map[string]int{}}
	w.repo = filepath.Join(w.dir, "fleet.git")
	if err := f.copy(w.repo); err != nil {
		t.Fatal(err)
	}
	for i := range machines {
		w.machines = append(w.machines, w.newMachine(i, fmt.Sprintf("n%d", i+1)))
	}
	return w
}

// newMachine returns a machine with empty disks. The index determines its address.
func (w *world) newMachine(i int, name string) *machine {
	m := &machine{
		world: w, name: name, address: netip.AddrFrom4([4]byte{10, 0, byte(i / 250), byte(1 + i%250)}), dir: filepath.Join(w.dir, fmt.Sprintf("n%d", i+1)),
		edge: &edge{number: i + 1, delay: time.Duration(i+1) * edgeTime}, memory: &memory{files: map[string][]agentFile{}}, disk: newDisk(),
	}
	m.engine = newEngine(name, m.dir+"-volumes", func(c *container, action engine.EventAction) {
		w.say("%s: %s %s", name, c.Name, action)
		if action == engine.ActionStart && c.spec.Container.Image == unsignedImage {
			w.fail("%s started an unsigned image", name)
		}
		if action == engine.ActionDie {
			w.recordExit(c)
		}
		if action == engine.ActionDie && w.calm.Load() {
			w.missed(c)
		}
	})
	m.engine.subnet = m.edge.subnet
	return m
}

// missed fails if an edge still routes to a container when it exits, because requests would then be
// lost. The database is exempt because its replacement waits for it to stop, so it stops
// immediately. Jobs are exempt because they exit when done.
func (w *world) missed(c *container) {
	if service := c.Labels[engine.LabelService]; service == "db" || service == job {
		return
	}
	for _, m := range w.machines {
		for _, s := range m.edge.told().Services {
			for _, e := range s.Endpoints {
				if e.Ready && e.Replica == c.Labels[engine.LabelReplica] {
					w.fail("%s exited while the name %s still resolved to it on %s", c.Name, s.Name, m.name)
				}
			}
		}
	}
}

// form initializes a cluster on the first machine and joins the others, one at a time.
func (w *world) form() error { return w.formInGroups(1) }

// formInGroups is like form, but the given number of machines join at the same time.
func (w *world) formInGroups(size int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute+time.Duration(len(w.machines))*10*time.Second)
	defer cancel()
	first := w.machines[0]
	first.start()
	request := &rpc.InitRequest{ClusterName: "sim", Repo: w.repo, Branch: "main", Anchor: w.fleet.steps[0].commit}
	if _, err := first.node.Load().Init(ctx, request); err != nil {
		return fmt.Errorf("init on %s: %w", first.name, err)
	}
	return w.joinInGroups(ctx, size)
}

// joinInGroups joins the other machines to the cluster of the first machine.
func (w *world) joinInGroups(ctx context.Context, size int) error {
	first := w.machines[0]
	for group := range slices.Chunk(w.machines[1:], size) {
		var joins errgroup.Group
		for _, m := range group {
			m.start()
			joins.Go(func() error {
				issued, err := first.node.Load().IssueToken(ctx, "uid:0", cluster.TokenJoin, time.Hour)
				if err != nil {
					return fmt.Errorf("a token: %w", err)
				}
				if _, err := m.node.Load().JoinCluster(ctx, &rpc.JoinClusterRequest{Server: first.address.String() + ":7000", Token: issued.Token}); err != nil {
					return fmt.Errorf("%s joins: %w", m.name, err)
				}
				return nil
			})
		}
		if err := joins.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// push moves the branch to a step of the fleet's history.
func (w *world) push(step int) {
	w.move(w.fleet.steps[step].commit)
	w.say("git: %s", w.fleet.steps[step].what)
}

// move points the branch at a commit.
func (w *world) move(commit string) {
	if err := os.WriteFile(filepath.Join(w.repo, "refs", "heads", "main"), []byte(commit+"\n"), 0o644); err != nil {
		w.t.Fatal(err)
	}
}

// end stops all nodes.
func (w *world) end() {
	w.dropCopy()
	w.network.heal()
	for _, m := range w.machines {
		if m.up {
			m.stop()
		}
	}
}
