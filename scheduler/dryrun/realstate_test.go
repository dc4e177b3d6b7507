package dryrun

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// restoreOutcome selects how the node of a realCluster behaves when it has to restore a volume.
type restoreOutcome int

const (
	restoreSucceeds restoreOutcome = iota
	restoreHangs
	restoreFails
)

// realCluster runs the deployment shop on one node, with the real compiler, scheduler and state
// machine. Only the node's reports are simulated. Any refused command fails the test.
type realCluster struct {
	t       *testing.T
	state   *cluster.State
	now     time.Time
	view    *verified.View
	tree    *Tree
	restore restoreOutcome
	// attempts counts failed restores, and stops counts stopped replicas.
	attempts, stops int
}

const backupTargets = "backup: {targets: {main: {path: /backups}}}\n"

func newRealCluster(t *testing.T, file string) *realCluster {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	settings, err := desired.ParseCluster([]byte(backupTargets))
	if err != nil {
		t.Fatal(err)
	}
	c := &realCluster{
		t: t, state: state, now: time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC),
		view: &verified.View{Rules: signing.RulesNewest, Deployments: map[string]*verified.Accepted{}, Cluster: *settings},
	}
	c.apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "jaco", CA: []byte("ca"), Anchor: [20]byte{1}, Repo: cluster.Repo{URL: "/srv/fleet.git", Branch: "main"}},
		Node: cluster.Node{Name: "n1", Address: "10.0.0.1:7000", State: cluster.NodeReady, CPU: 4e9, Memory: 8 << 30},
	})
	c.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	c.apply(&cluster.ReportMesh{Node: "n1", PublicKey: sha256.Sum256([]byte("n1")), Port: 51820, Mode: "kernel"})
	c.apply(&cluster.ReportVolumes{Node: "n1", Complete: true})
	c.push(file)
	return c
}

func (c *realCluster) apply(command cluster.Command) {
	c.t.Helper()
	c.now = c.now.Add(tick)
	data, err := cluster.Encode(cluster.Entry{Time: c.now, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
	if err == nil {
		err = c.state.Apply(c.state.Read().Index()+1, data).Err
	}
	if err != nil {
		c.t.Fatalf("%s: %v", command.Kind(), err)
	}
}

func (c *realCluster) input() scheduler.Input {
	return scheduler.InputOf(c.state.Read(), c.view, c.now)
}

// claim appends a log entry in place of the claim for an accepted commit.
func (c *realCluster) claim() {
	c.apply(&cluster.ReportVolumes{Node: "n1"})
	c.view.Claim++
	c.view.ClaimIndex = c.state.Read().Index()
}

// push plans a commit, accepts it, lets it take effect, and returns the plan.
func (c *realCluster) push(file string) *Plan {
	c.t.Helper()
	d := mustCompile(c.t, "shop", file)
	var plan *Plan
	tree := shopTree(c.t, file)
	if c.tree != nil {
		plan = offline(c.t, c.tree, tree, func(in *Input) {
			state := c.input()
			in.State, in.Now = &state, c.now
		})
		if plan.WouldRefuse() {
			c.t.Fatalf("refused: %+v", plan.Refused)
		}
	}
	c.claim()
	c.tree, c.view.Deployments["shop"] = tree, &verified.Accepted{
		Name: "shop", Revision: signing.Hash{byte(c.view.Claim)}, Claim: c.view.Claim, ClaimIndex: c.view.ClaimIndex,
		Desired: d, Previous: c.view.Deployments["shop"], Rules: c.view.Rules,
	}
	c.settle()
	return plan
}

func (c *realCluster) giveUp(engine string) {
	c.t.Helper()
	c.claim()
	c.view.GiveUps = append(c.view.GiveUps, verified.GiveUp{Node: "n1", Volume: engine, Commit: signing.Hash{0xfe}, ClaimIndex: c.view.ClaimIndex})
	c.settle()
}

// settle runs the scheduler and the node until neither has anything to do, and lets a minute pass.
func (c *realCluster) settle() {
	c.t.Helper()
	for range 200 {
		result := scheduler.Compute(c.input())
		switch {
		case result.Plan != nil:
			c.apply(result.Plan)
		case c.report():
		case result.Wake.IsZero():
			c.now = c.now.Add(time.Minute)
			return
		default:
			c.now = result.Wake
		}
	}
	c.t.Fatal("the scheduler did not finish")
}

// report advances one replica, and reports whether there was one to advance.
func (c *realCluster) report() bool {
	c.t.Helper()
	for _, r := range c.state.Read().Replicas() {
		report := cluster.ReplicaReport{ID: r.ID}
		planned := slices.DeleteFunc(c.state.Read().Volumes(), func(v cluster.Volume) bool {
			return v.State != cluster.VolumePlanned || !slices.Contains(c.view.EngineVolumes(&r), v.DockerName)
		})
		restores := slices.ContainsFunc(planned, func(v cluster.Volume) bool { return v.Origin == cluster.OriginBackup })
		switch {
		case r.Phase.Final():
			continue
		case r.Stop:
			report.Phase = cluster.Stopped
			c.stops++
		case r.Phase.Live(), restores && c.restore == restoreHangs:
			continue
		case restores && c.restore == restoreFails:
			report.Phase, report.Reason = cluster.Failed, "not enough free disk space"
			c.attempts++
		default:
			for _, v := range planned {
				c.apply(&cluster.ReportVolumes{Node: "n1", Volumes: []cluster.VolumeReport{{DockerName: v.DockerName}}})
			}
			report.Phase, report.StartedAt, report.NoHealthcheck = cluster.Running, c.now, true
		}
		c.apply(&cluster.ReportReplicas{Node: "n1", Reports: []cluster.ReplicaReport{report}})
		return true
	}
	return false
}

// backUp records a backup of shop/data, made now.
func (c *realCluster) backUp() {
	c.t.Helper()
	record, _ := c.state.Read().Backup("shop", "data")
	record.Deployment, record.Volume, record.Target, record.Began, record.Ended, record.Saved = "shop", "data", "main", c.now, c.now, c.now
	record.SetEntries(append(record.Entries, cluster.BackupEntry{At: c.now}), c.now)
	c.apply(&cluster.ReportBackup{Node: "n1", DockerName: c.running(), Backup: record})
}

// running returns the volume on which the database runs, or "" if it is down.
func (c *realCluster) running() string {
	for _, r := range c.state.Read().Replicas() {
		if r.Phase.Live() {
			return strings.Join(c.view.EngineVolumes(&r), " ")
		}
	}
	return ""
}

func (c *realCluster) wantRunning(engine string) {
	c.t.Helper()
	if got := c.running(); got != engine {
		c.t.Fatalf("the database runs on %q, want %q; status: %s", got, engine, c.reason())
	}
}

// reason returns the reason that jaco status prints for the deployment.
func (c *realCluster) reason() string { return scheduler.Health(c.input())[0].Reason }

// volume returns a row of jaco status volumes; it is empty if the volume is not listed.
func (c *realCluster) volume(engine string) status.Volume {
	for _, v := range volumeStatuses(c.input()) {
		if v.Engine == engine {
			return v
		}
	}
	return status.Volume{}
}

func mustCompile(t *testing.T, name, file string) *desired.Deployment {
	t.Helper()
	d, err := desired.CompileWith(fstest.MapFS{"compose.yaml": {Data: []byte(file)}}, name, "deployments/"+name, desired.Options{Ungated: true})
	if err != nil {
		t.Fatal(err)
	}
	return d
}
