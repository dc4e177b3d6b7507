package histories

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// world holds the entire state of one history.
type world struct {
	seed  string
	began time.Time
	ctx   context.Context // canceled when the history ends

	mu       sync.Mutex // guards the fields below and everything that they refer to
	machines []*machine
	nodes    map[*machine]*node
	calls    map[*machine]int // incremented to make a machine's pending engine calls fail
	cluster  *formed
	leader   *node
	resign   context.CancelFunc
	turn     int // position in the round-robin of leaders
	trouble  time.Time
	// delayedUntil is when the last call that fate has delayed returns.
	delayedUntil time.Time

	head    tree // of the branch
	past    []tree
	pushed  bool // the leader has not claimed the head yet
	giveUps []verified.GiveUp

	born, serial int
	log          []string
	problem      string
	running      sync.WaitGroup
}

// formed is a cluster. Its machines may form a new cluster later.
type formed struct {
	id    string
	state *cluster.State
	index uint64
	*judgement
	joined  map[*machine]uint64 // log index at which each machine joined
	told    map[*machine]uint64 // log index of each machine's first complete volume report
	leaving map[string]int
}

func (w *world) say(who string, what ...string) {
	w.log = append(w.log, fmt.Sprintf("%9.3fs  %-6s %s", time.Since(w.began).Seconds(), who, strings.Join(what, "")))
}

// fail records a violation. Only the first is kept.
func (w *world) fail(format string, args ...any) {
	if w.problem == "" {
		w.problem = fmt.Sprintf(format, args...)
		w.say("!!!", w.problem)
	}
}

// fate decides whether a call is delayed or fails during a fault period. The result depends only on
// the seed, the call and the time, so that a history is repeatable.
func (w *world) fate(call string) (slow time.Duration, fault bool) {
	if !time.Now().Before(w.trouble) {
		return 0, false
	}
	h := fnv.New64a()
	fmt.Fprint(h, w.seed, call, time.Since(w.began))
	switch dice := h.Sum64(); dice % 16 {
	case 0:
		return 0, true
	case 1, 2:
		slow = time.Duration(dice>>8%45000) * time.Millisecond
		if end := time.Now().Add(slow); end.After(w.delayedUntil) {
			w.delayedUntil = end
		}
		return slow, false
	case 3, 4, 5:
		return time.Duration(dice>>8%900) * time.Millisecond, false
	}
	return 0, false
}

// form creates a new cluster on one machine. The other machines join it later.
func (w *world) form(first *machine) {
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	w.serial++
	w.cluster = &formed{
		id: fmt.Sprintf("%016x", w.serial), state: state, judgement: newJudgement(),
		joined: map[*machine]uint64{}, told: map[*machine]uint64{}, leaving: map[string]int{},
	}
	for _, n := range w.nodes {
		n.stopLocked()
		n.forgetLocked()
		w.calls[n.machine]++ // forming a cluster takes an operator longer than any engine call takes
	}
	w.retireLocked()
	w.must(first.name, &cluster.InitCluster{Meta: cluster.Meta{
		ID: w.cluster.id, Name: "histories", CA: []byte("authority"), Repo: cluster.Repo{URL: "/fleet", Branch: "main", Owner: first.name}, Anchor: signing.Hash{1},
	}, Node: w.record(first)})
	w.must(first.name, &cluster.SetFormat{Format: cluster.FormatNewest})
	w.nodes[first].becomeLocked()
	w.pushed = true
	w.say(first.name, "forms cluster ", w.cluster.id)
}

func (w *world) record(m *machine) cluster.Node {
	w.serial++
	return cluster.Node{
		Name: m.name, Address: fmt.Sprintf("%s:%d", m.name, w.serial), CertificateKey: [32]byte{1, byte(w.serial >> 8), byte(w.serial)},
		State: cluster.NodeReady, CPU: 8e9, Memory: 8 << 30, Version: "1",
	}
}

// apply encodes a command as a log entry and applies it.
func (w *world) apply(actor string, command cluster.Command) error {
	data, err := cluster.Encode(cluster.Entry{Time: time.Now(), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: actor}, Command: command})
	if err != nil {
		w.fail("encode %s: %v", command.Kind(), err)
		return err
	}
	c := w.cluster
	c.index++
	result := c.state.Apply(c.index, data)
	if cluster.Stops(result.Err) {
		w.fail("the log stops: %v", result.Err)
	}
	if report, ok := command.(*cluster.ReportVolumes); ok && result.Err == nil && report.Complete {
		if n := w.named(report.Node); n != nil && c.told[n.machine] == 0 {
			c.told[n.machine] = c.index
		}
	}
	if result.Changed {
		w.describe(command)
		for _, n := range w.nodes {
			n.followLocked()
		}
	}
	return result.Err
}

// describe logs the effects of a command.
func (w *world) describe(command cluster.Command) {
	switch c := command.(type) {
	case *cluster.ApplyPlan:
		for _, r := range c.Create {
			w.say("leader", fmt.Sprintf("assigns %s/%s.%d#%d %s to %s", r.Deployment, r.Service, r.Slot, r.Serial, r.ID, r.Node))
		}
		for _, id := range slices.Concat(c.Stop, c.Lose) {
			w.say("leader", "ends ", id)
		}
		for _, v := range c.Volumes {
			w.say("leader", fmt.Sprintf("notes volume %s/%s %s of %s/%s.%d given up by %s", v.Node, v.DockerName, v.State, v.Deployment, v.Service, v.Slot, v.GivenUp.Short()))
		}
	case *cluster.ReportReplicas:
		for _, r := range c.Reports {
			w.say(c.Node, r.ID, " is ", string(r.Phase), " ", r.Reason)
		}
	case *cluster.ReportVolumes:
		w.say(c.Node, fmt.Sprintf("has volumes, complete=%t: %v", c.Complete, c.Volumes))
	}
}

func (w *world) must(actor string, command cluster.Command) {
	if err := w.apply(actor, command); err != nil {
		w.fail("%s: %v", command.Kind(), err)
	}
}

// named returns the member with the given name, or nil if no machine runs it.
func (w *world) named(name string) *node {
	for _, m := range w.machines {
		if n := w.nodes[m]; m.name == name && n.member == w.cluster {
			return n
		}
	}
	return nil
}

// tick simulates one second of jacod's work apart from scheduling: elections, node liveness, joins
// and repository sync.
func (w *world) tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leader != nil && !w.leader.aliveLocked() {
		w.retireLocked()
		return // the cluster has no leader for a second
	}
	if w.leader == nil {
		w.electLocked()
	}
	if w.leader == nil {
		return
	}
	w.judgeNodesLocked(w.cluster.state.Read())
	for _, m := range w.machines {
		w.admitLocked(w.nodes[m])
	}
	if w.pushed {
		w.claimLocked()
	}
}

func (w *world) retireLocked() {
	if w.leader != nil {
		w.resign()
		w.leader = nil
	}
}

// electLocked makes the next live node the leader and starts its scheduler.
func (w *world) electLocked() {
	for range w.machines {
		w.turn = (w.turn + 1) % len(w.machines)
		n := w.nodes[w.machines[w.turn]]
		if !n.aliveLocked() {
			continue
		}
		n.catchUpLocked()
		w.leader = n
		w.say(n.name, "leads")
		var ctx context.Context
		ctx, w.resign = context.WithCancel(n.process)
		s, err := scheduler.New(plannerState{n}, nodeViews{n}, proposer{n}, slog.New(slog.DiscardHandler), scheduler.DefaultConfig())
		if err != nil {
			w.fail("a scheduler: %v", err)
			return
		}
		w.running.Go(func() { _ = s.Run(ctx) }) // returns only when ctx is done
		return
	}
}

// judgeNodesLocked updates the node states, as the leader does from heartbeats, and removes the
// nodes that cluster.yaml removes.
func (w *world) judgeNodesLocked(snapshot *cluster.Snapshot) {
	busy := map[string]bool{}
	for _, r := range snapshot.Replicas() {
		busy[r.Node] = busy[r.Node] || !r.Phase.Final()
	}
	members := snapshot.Nodes()
	for _, record := range members {
		n, state := w.named(record.Name), cluster.NodeReady
		switch {
		case n == nil:
			state = cluster.NodeDown
		case !n.aliveLocked():
			n.silent++
			state = record.State
			if n.silent > 15 {
				state = cluster.NodeDown
			} else if n.silent > 5 {
				state = cluster.NodeSuspect
			}
		case n.away:
			n.silent, state = 0, cluster.NodeNotReady
		default:
			n.silent = 0
		}
		if state != record.State {
			record.State = state
			w.say("leader", record.Name, " is ", string(state))
			w.must(w.leader.name, &cluster.UpdateNode{Node: record})
		}
		if w.leader.view.Cluster.Nodes[record.Name].Availability != desired.NodeRemoved {
			delete(w.cluster.leaving, record.Name)
			continue
		}
		w.cluster.leaving[record.Name]++
		if (state != cluster.NodeReady || !busy[record.Name] || w.cluster.leaving[record.Name] > 30) && len(members) > 1 && n != w.leader {
			w.say("leader", "removes ", record.Name)
			w.must(w.leader.name, &cluster.RemoveNode{Name: record.Name, Reason: "cluster.yaml"})
			return
		}
	}
}

// admitLocked admits a node that belongs to no cluster or to an earlier cluster.
func (w *world) admitLocked(n *node) {
	if n.member == w.cluster || !n.joins || !n.powered || !n.online || w.head.removed[n.name] {
		return
	}
	w.serial++
	token := cluster.Token{ID: fmt.Sprintf("%016x", w.serial), Kind: cluster.TokenJoin, Hash: [32]byte{1}, ExpiresAt: time.Now().Add(time.Minute), Checkpoint: []byte("position")}
	w.must(w.leader.name, &cluster.PutToken{Token: token})
	err := w.apply(w.leader.name, &cluster.AdmitNode{Node: w.record(n.machine), Token: token.ID})
	switch {
	case errors.Is(err, cluster.ErrExists): // the previous node with this name is not down yet
	case err != nil:
		w.fail("admit %s: %v", n.name, err)
	default:
		w.say(n.name, "joins")
		n.becomeLocked()
	}
}

// claimLocked appends the leader's claim for the branch's head and computes the resulting view.
func (w *world) claimLocked() {
	object := signing.Object{Type: signing.CommitObject, Data: fmt.Append(nil, w.cluster.id, len(w.cluster.views))}
	id, err := signing.HashObject(object)
	if err != nil {
		w.fail("a commit: %v", err)
		return
	}
	w.must(w.leader.name, &cluster.PutObjects{Objects: []cluster.StoredObject{{ID: id, Object: object}}})
	claim := cluster.Claim{Number: uint64(len(w.cluster.views)), From: signing.Hash{1}, Commit: id}
	w.must(w.leader.name, &cluster.AdvanceRevision{Claim: claim})
	claim.Index = w.cluster.index
	view := w.cluster.accept(claim, w.head, w.giveUps)
	w.say("leader", fmt.Sprintf("claims %d", claim.Number))
	for _, name := range slices.Sorted(maps.Keys(view.Deployments)) {
		if a := view.Deployments[name]; a.Invalid != nil {
			w.say("leader", name, " is refused: ", a.Invalid.Reason)
		}
	}
	for _, g := range w.giveUps {
		for _, m := range w.machines {
			if v := m.volumes[g.Volume]; v != nil && (m.name == g.Node || slices.Contains(m.names, g.Node)) {
				v.abandoned = true
			}
		}
	}
	w.pushed, w.giveUps = false, nil
}
