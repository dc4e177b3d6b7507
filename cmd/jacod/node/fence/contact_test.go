package fence

import (
	"log/slog"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// contactRig holds the dependencies of a Contact, with a fake uptime.
type contactRig struct {
	deps  Deps
	state *cluster.State
	proc  fstest.MapFS
}

func newContactRig(t *testing.T) *contactRig {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	r := &contactRig{state: state, proc: fstest.MapFS{}}
	r.deps = Deps{Node: "n1", Directory: t.TempDir(), Proc: r.proc, State: state.Read, Beat: func() {}, Logger: slog.New(slog.DiscardHandler)}
	return r
}

func (r *contactRig) up(uptime string) {
	r.proc["uptime"] = &fstest.MapFile{Data: []byte(uptime + " 12.34\n")}
}

// TestContactSurvivesRestart checks that the time without contact keeps counting across a
// restart of jacod, and resets after a reboot.
func TestContactSurvivesRestart(t *testing.T) {
	r := newContactRig(t)
	r.up("1000.00")
	c := NewContact(r.deps)
	if c.SendTime() != 0 || len(c.FencedVolumes()) != 0 {
		t.Error("contact is tracked although no volume is watched")
	}
	r.up("2000.00")
	check(t, c.SetFencedVolumes([]string{"jaco_shop_data"}))
	if silence := c.Silence(); silence != 0 {
		t.Errorf("the initial silence is %s", silence)
	}
	r.up("2030.50")
	if c = NewContact(r.deps); c.Silence() != 30500*time.Millisecond || len(c.FencedVolumes()) != 1 {
		t.Errorf("after a restart: %s, %v", c.Silence(), c.FencedVolumes())
	}
	r.up("2061.00")
	changed := c.Changed()
	c.WakeIfOverdue()
	select {
	case <-changed:
	default:
		t.Error("Changed did not fire after the fence deadline")
	}
	// After jacod was down for long, the next process gets one grace period to find a leader.
	r.up("2500.00")
	for _, left := range []time.Duration{10 * time.Second, 4 * time.Second} {
		if c = NewContact(r.deps); c.Silence() != desired.FenceAfter-left {
			t.Errorf("the node has %s to find a leader, want %s", desired.FenceAfter-c.Silence(), left)
		}
		r.up("2506.00")
	}
	r.up("2600.00")
	if c = NewContact(r.deps); c.Silence() < desired.FenceAfter {
		t.Errorf("the grace period was granted again: %s", desired.FenceAfter-c.Silence())
	}
	r.up("5.00")
	if c = NewContact(r.deps); c.Silence() != 0 {
		t.Errorf("after a reboot: %s", c.Silence())
	}
}

// TestContactIsCurrent checks that contact is current only if the state has reached the leader's
// index and the node is not Down.
func TestContactIsCurrent(t *testing.T) {
	r := newContactRig(t)
	r.up("1000.00")
	c := NewContact(r.deps)
	check(t, c.SetFencedVolumes([]string{"jaco_shop_data"}))
	apply := func(command cluster.Command) {
		t.Helper()
		data, err := cluster.Encode(cluster.Entry{Time: time.Unix(1_800_000_000, 0), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
		check(t, err)
		check(t, r.state.Apply(r.state.Read().Index()+1, data).Err)
	}
	want := func(what string, current bool) {
		t.Helper()
		if got := c.Current(); got != current {
			t.Errorf("%s: current is %t", what, got)
		}
	}
	node := cluster.Node{Name: "n1", Address: "10.0.0.1:7000", CertificateKey: [32]byte{1}, State: cluster.NodeReady}
	apply(&cluster.InitCluster{Meta: cluster.Meta{ID: "0123456789abcdef", Name: "test", CA: []byte("x"), Repo: cluster.Repo{URL: "/srv/x.git", Branch: "main", Owner: "n1"}, Anchor: [20]byte{1}}, Node: node})
	apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	want("no leader has heard it", false)
	c.confirmed, c.index = true, 3
	want("its state is behind", false)
	node.State = cluster.NodeDown
	apply(&cluster.UpdateNode{Node: node})
	want("its leader takes it for lost", false)
	node.State = cluster.NodeReady
	apply(&cluster.UpdateNode{Node: node})
	want("it is heard again", true)
	r.up("1060.00")
	if want("the contact is lost", false); c.Silence() < desired.FenceAfter {
		t.Errorf("silent for %s", c.Silence())
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
