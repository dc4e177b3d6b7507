package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// TestRecover loses two of three voters and recovers the cluster on the third, together with a
// worker. The two lost voters then return, although they form a majority of the old configuration.
func TestRecover(t *testing.T) {
	playRecovery(t, newFleet(t, extras{}), (*recovery).play)
}

// TestRecoverFromLess recovers on a voter that missed the last seconds of the log. The worker has
// those entries, and must follow the recovered leader anyway.
func TestRecoverFromLess(t *testing.T) {
	playRecovery(t, newFleet(t, extras{}), (*recovery).less)
}

// TestRecoverInterrupted kills jacod while it recovers the cluster.
func TestRecoverInterrupted(t *testing.T) {
	f := newFleet(t, extras{})
	for _, after := range []time.Duration{0, 20 * time.Millisecond, 600 * time.Millisecond, 700 * time.Millisecond, 800 * time.Millisecond} {
		t.Run(after.String(), func(t *testing.T) {
			playRecovery(t, f, func(r *recovery) { r.interrupt(after) })
		})
	}
}

func playRecovery(t *testing.T, f *fleet, play func(*recovery)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, f, 4)
		defer w.end()
		w.retention = cluster.Retention{Claims: 1, Bytes: 1 << 20, Commits: 1}
		if err := w.form(); err != nil {
			t.Fatalf("%v\n%s", err, w.log.tail(40))
		}
		p := &player{world: w, stored: map[string]int{}, at: 4, calm: time.Now().Add(24 * time.Hour)} // disable the replica count checks, because the lost nodes' containers keep running
		p.push(p.at)
		r := &recovery{player: p}
		r.until("the cluster has converged on the commit", r.wrong)
		r.assign()
		play(r)
		if problem := w.failed(); problem != "" {
			t.Errorf("%s\n%s\n%s", problem, strings.Join(w.story, "\n"), w.log.tail(60))
		} else if testing.Verbose() {
			t.Log(strings.Join(w.story, "\n"))
		}
		if os.Getenv("JACO_SIM_LOG") != "" {
			t.Log(w.log.tail(5000))
		}
	})
}

// recovery holds the machines' roles in a recovery test.
type recovery struct {
	*player
	lost     []*machine
	survivor *machine
	other    *machine // the worker
}

// lose crashes jacod on two voters.
func (r *recovery) lose() {
	for _, m := range r.lost {
		r.say("%s: the machine is gone", m.name)
		m.crash()
	}
	r.pass(30 * time.Second)
}

func (r *recovery) play() {
	r.lose()
	for _, m := range []*machine{r.survivor, r.other} { // without a leader, a restarted node has only its last snapshot applied
		r.say("%s: jacod starts again", m.name)
		m.crash()
		m.start()
	}
	r.pass(10 * time.Second)
	if r.failed() != "" {
		return
	}
	before := r.began()
	r.order()
	r.until("the remaining nodes have replaced the lost replicas", func() string { return r.serves(r.survivor, r.other) })
	r.same(before)

	before = r.began()
	for _, m := range r.lost {
		r.say("%s: the machine is back", m.name)
		m.start()
	}
	r.until("the lost nodes know that they are cut off", r.ignorant)
	r.pass(time.Minute)
	for _, m := range r.machines {
		r.say("%s: jacod starts again", m.name)
		m.crash()
		m.start()
	}
	r.until("the remaining nodes form a cluster again", func() string { return r.serves(r.survivor, r.other) })
	r.pass(time.Minute)
	r.same(before)
	r.at = 6
	r.push(r.at)
	r.until("the remaining nodes have deployed the next commit", func() string { return r.serves(r.survivor, r.other) })
	if wrong := r.ignorant(); wrong != "" {
		r.fail("later %s", wrong)
	}
	for _, m := range r.lost {
		if got := image(m); got == r.fleet.steps[r.at].wants["shop/web"].image {
			r.fail("%s deployed the commit, although it is no longer a member", m.name)
		}
	}
	for _, m := range r.lost {
		r.rejoin(m)
	}
	r.until("all machines have converged", r.wrong)
	r.prove()
}

// less isolates the survivor while the other nodes replace its replicas, and then recovers on it.
func (r *recovery) less() {
	before := r.began()
	r.say("%s: disconnected from the network", r.survivor.name)
	r.network.isolate(r.survivor.address, true)
	r.pass(15 * time.Second)
	r.lose()
	r.network.isolate(r.survivor.address, false)
	r.say("%s: reconnected to the network", r.survivor.name)
	r.pass(5 * time.Second)
	if r.failed() != "" {
		return
	}
	r.order()
	r.until("the remaining nodes have replaced the lost replicas", func() string { return r.serves(r.survivor, r.other) })
	r.pass(time.Minute)
	r.same(before)
	if wrong := r.serves(r.survivor, r.other); wrong != "" {
		r.fail("the cluster did not stay converged: %s", wrong)
	}
}

// interrupt kills and restarts jacod the given time after it has recorded the recovery request.
func (r *recovery) interrupt(after time.Duration) {
	r.lose()
	if r.failed() != "" {
		return
	}
	before := r.began()
	ordered := make(chan error, 1)
	go func() {
		_, err := r.survivor.node.Load().Recover(context.Background(), "uid:0", &rpc.RecoverRequest{Confirmed: true, Lost: []string{r.lost[0].name, r.lost[1].name}})
		ordered <- err
	}()
	for order := filepath.Join(r.survivor.dir, "member.json"); ; sleep(context.Background(), time.Millisecond) {
		if data, err := os.ReadFile(order); err == nil && bytes.Contains(data, []byte(`"recovery"`)) {
			break
		}
	}
	sleep(context.Background(), after)
	r.say("%s: jacod is killed", r.survivor.name)
	r.survivor.crash()
	r.survivor.start()
	r.until("the remaining nodes have replaced the lost replicas", func() string { return r.serves(r.survivor, r.other) })
	r.same(before)
	<-ordered // the call belongs to the killed process, so its result is ignored
	var bundle bytes.Buffer
	if err := r.survivor.node.Load().Export(context.Background(), &bundle); err != nil {
		r.fail("export a bundle: %v", err)
	}
	if told := bytes.Count(bundle.Bytes(), []byte("epoch 1: node")); told != 1 {
		r.fail("the audit log records the recovery %d times, want 1", told)
	}
}

// assign determines the machines' roles. The first machine is the survivor, because it hosts the
// repository.
func (r *recovery) assign() {
	status := r.machines[0].node.Load().Status()
	for i := range status.Nodes {
		m := r.machines[slices.IndexFunc(r.machines, func(m *machine) bool { return m.name == status.Nodes[i].Name })]
		switch {
		case status.Nodes[i].Role != "voter":
			r.other = m
		case m == r.machines[0]:
			r.survivor = m
		default:
			r.lost = append(r.lost, m)
		}
	}
	if r.other == nil || r.survivor == nil || len(r.lost) != 2 {
		r.t.Fatalf("want three voters of four: %+v", status.Nodes)
	}
}

// order runs the recovery as an operator would, and checks that it is refused on the worker and
// after it has succeeded.
func (r *recovery) order() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := r.other.node.Load().Recover(ctx, "uid:0", &rpc.RecoverRequest{}); err == nil || !strings.Contains(err.Error(), "run this on "+r.survivor.name) {
		r.fail("Recover on the non-voter %s = %v, want an error that names the surviving voter", r.other.name, err)
	}
	request := &rpc.RecoverRequest{}
	for range 2 {
		result, err := r.survivor.node.Load().Recover(ctx, "uid:0", request)
		if err != nil {
			r.fail("recover on %s: %v", r.survivor.name, err)
			return
		}
		r.say("%s: %s", r.survivor.name, strings.Join(result.Lines, "\n            "))
		request = &rpc.RecoverRequest{Confirmed: true, Lost: result.Lost}
	}
	if _, err := r.survivor.node.Load().Recover(ctx, "uid:0", &rpc.RecoverRequest{}); err == nil || !strings.Contains(err.Error(), "has a leader") {
		r.fail("again: %v", err)
	}
}

// until waits until wrong returns "", and fails after settleTime.
func (r *recovery) until(what string, wrong func() string) {
	last := "not checked yet"
	for end := time.Now().Add(settleTime); last != "" && time.Now().Before(end) && r.failed() == ""; {
		r.pass(time.Second)
		last = wrong()
	}
	if last != "" {
		r.fail("timed out waiting until %s: %s", what, last)
		return
	}
	r.say("%s", what)
}

// serves returns "" if the given machines form a cluster that the survivor leads and run all
// replicas of shop/web. Otherwise it describes the difference.
func (r *recovery) serves(members ...*machine) string {
	want, have := r.fleet.steps[r.at].wants["shop/web"], 0
	for _, m := range members {
		for _, c := range m.engine.running() {
			if c.service == "shop/web" && c.image == want.image {
				have++
			}
		}
		status := m.node.Load().Status()
		if status == nil || status.Cluster.Leader != r.survivor.name || status.Cluster.Nodes != len(members) {
			return fmt.Sprintf("unexpected status on %s: %+v", m.name, status)
		}
	}
	if have != want.replicas {
		return fmt.Sprintf("%d replicas are running, want %d", have, want.replicas)
	}
	return ""
}

// ignorant describes a lost machine that does not warn about the recovery, or returns "".
func (r *recovery) ignorant() string {
	for _, m := range r.lost {
		status := m.node.Load().Status()
		if status == nil || status.Cluster.Quorum || len(status.Cluster.Warnings) != 1 ||
			!strings.Contains(status.Cluster.Warnings[0], "was recovered on node "+r.survivor.name) {
			return fmt.Sprintf("%s says %+v", m.name, status)
		}
	}
	return ""
}

// began returns the start times of the containers on the survivor and the worker.
func (r *recovery) began() map[string]time.Time {
	all := map[string]time.Time{}
	for _, m := range []*machine{r.survivor, r.other} {
		m.engine.mu.Lock()
		for _, c := range m.engine.containers {
			all[m.name+" "+c.Name] = c.StartedAt
		}
		m.engine.mu.Unlock()
	}
	return all
}

// same checks that none of the containers in before was removed or restarted.
func (r *recovery) same(before map[string]time.Time) {
	now := r.began()
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if !now[name].Equal(before[name]) {
			r.fail("%s was restarted: start time changed from %s to %s", name, before[name], now[name])
		}
	}
}

// image returns the image of shop/web on a machine.
func image(m *machine) string {
	for _, c := range m.engine.running() {
		if c.service == "shop/web" {
			return c.image
		}
	}
	return ""
}

// rejoin moves a lost machine's data directory aside and joins it again, as its warning advises.
func (r *recovery) rejoin(m *machine) {
	if r.failed() != "" {
		return
	}
	r.say("%s: rejoins", m.name)
	m.stop()
	if err := os.Rename(m.dir, m.dir+".old"); err != nil {
		r.t.Fatal(err)
	}
	m.start()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	issued, err := r.survivor.node.Load().IssueToken(ctx, "uid:0", cluster.TokenJoin, time.Hour)
	if err == nil {
		_, err = m.node.Load().JoinCluster(ctx, &rpc.JoinClusterRequest{Server: r.survivor.address.String() + ":7000", Token: issued.Token})
	}
	if err != nil {
		r.fail("%s failed to join: %v", m.name, err)
	}
}
