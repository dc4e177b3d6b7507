package verifier

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// randomFleet makes random changes to a repository with environments, and pushes them.
type randomFleet struct {
	*bench
	random  *rand.Rand
	commits []signing.Hash
	changes int
	trust   int // the version of trust.yaml
}

func (f *randomFleet) change() {
	f.changes++
	// Few values, so that retired content often returns.
	name, value := []string{"api", "blog"}[f.random.IntN(2)], f.random.IntN(7)
	switch f.random.IntN(9) {
	case 0: // staging waits for its own signer
		f.pushed(f.commit(f.alice, map[string]string{"deployments/shop/env/staging/.env": fmt.Sprintf("TAG=s%d\n", f.changes)}))
	case 1:
		tip := f.commit(f.alice, map[string]string{"README.md": fmt.Sprint(f.changes)})
		f.tag(f.mallory, fmt.Sprintf("approve/shop@staging/%d", f.changes+1), tip)
		f.pushed(tip)
	case 2:
		f.pushed(f.commit(f.alice, map[string]string{"deployments/" + name + "/compose.yaml": fmt.Sprintf("invalid: %d\n", f.changes)}))
	case 3:
		f.mergeOldBranch()
	case 4:
		f.trust++
		f.pushed(f.commit(f.alice, map[string]string{"trust.yaml": environmentTrust(fmt.Sprint(f.trust), pinBoth)}))
	case 5:
		f.pushed(f.commit(f.alice, map[string]string{"deployments/shop/env/prod/.env": fmt.Sprintf("TAG=p%d\n", value), "README.md": fmt.Sprint(f.changes)}))
	default:
		folder := "deployments/" + name + "/"
		f.pushed(f.commit(f.alice, map[string]string{
			folder + "compose.yaml":   "services: {web: {image: 'web:1', volumes: ['./conf:/conf:ro']}}\n",
			folder + "conf/site.conf": fmt.Sprintf("value %d\n", value), "README.md": fmt.Sprint(f.changes),
		}))
	}
}

// mergeOldBranch merges a branch that starts at a random earlier commit.
func (f *randomFleet) mergeOldBranch() {
	ctx, branch := f.t.Context(), fmt.Sprintf("side%d", f.changes)
	rig.Must[string](f.t)(f.repo.Git(ctx, "switch", "-c", branch, f.commits[f.random.IntN(len(f.commits))].String()))
	f.deploy(f.alice, branch, "side:1")
	rig.Must[string](f.t)(f.repo.Git(ctx, "switch", "main"))
	merged := rig.Must[string](f.t)(f.repo.Merge(ctx, branch, rig.CommitOptions{Message: "merge", Key: f.alice}))
	f.pushed(rig.Must[signing.Hash](f.t)(signing.ParseHash(merged)))
}

func (f *randomFleet) pushed(commit signing.Hash) {
	f.commits = append(f.commits, commit)
	f.push(commit)
}

// restart simulates a daemon restart from a snapshot, and replays the leader's later entries.
func (b *bench) restart(snapshot []byte, index uint64, leader *bench) {
	b.t.Helper()
	b.state = cluster.NewState(b.objects, b.audit)
	if err := b.state.Load(bytes.NewReader(snapshot)); err != nil {
		b.t.Fatal(err)
	}
	b.index, b.log = index, append([][]byte(nil), leader.log[:index]...)
	b.open()
	b.verifyAll()
	b.catchUp(leader)
}

// TestRetirementKeepsNodesInAgreement checks over random histories that retirement changes no
// node's result, however the node receives the log.
func TestRetirementKeepsNodesInAgreement(t *testing.T) {
	seeds := uint64(4)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { checkRetirement(t, rand.New(rand.NewPCG(seed, 0))) }) //nolint:gosec // a test
	}
}

func checkRetirement(t *testing.T, random *rand.Rand) {
	leader, gained := environmentBench(t)
	fleet := &randomFleet{bench: leader, random: random, trust: 2}
	fleet.pushed(gained)
	retention := cluster.Retention{Claims: 1 + random.IntN(3), Bytes: 500 << random.IntN(6), Commits: random.IntN(3)}
	// These two nodes cannot fetch segments, and must not need to.
	live, cold := leader.follower(t), leader.follower(t)
	away := leader.follower(t)
	away.fetchFrom(leader)
	checkpoint, snapshot, index := leader.checkpoint(), leader.saved(), leader.index
	for range 24 {
		fleet.change()
		leader.retire(retention)
		live.catchUp(leader)
		live.mustAgree("the node that applies the log", leader)
		cold.restart(snapshot, index, leader)
		cold.mustAgree("the node that restarts", leader)
		fresh := leader.join(t, leader.checkpoint())
		fresh.install(leader) // without any segment
		fresh.mustAgree("the node that joins", leader)
		if random.IntN(4) == 0 {
			snapshot, index = leader.saved(), leader.index
		}
		if random.IntN(12) == 0 {
			away.install(leader)
		}
	}
	away.install(leader)
	away.mustAgree("the node that was down", leader)
	late := leader.join(t, checkpoint)
	late.fetchFrom(leader)
	late.install(leader)
	late.mustAgree("the node that joins with an old token", leader)
	if retired := leader.state.Read().RetiredClaim(); retired < 20 {
		t.Errorf("only %d claims were retired", retired)
	}
	fleet.change()
	leader.retire(shortRetention)
	fleet.change()
	leader.retire(shortRetention)
	for role, node := range map[string]*bench{"live": live, "cold": cold, "away": away, "late": late} {
		node.mustCollect(role, leader)
	}
	mustReplay(t, leader)
}

// mustCollect copies the leader's segments and log, and checks that the node has then deleted all
// objects that it does not use.
func (b *bench) mustCollect(role string, leader *bench) {
	b.t.Helper()
	for segment, err := range leader.state.Read().SegmentFiles(cluster.EvidenceSegment) {
		if err = errors.Join(err, (&peer{from: leader, to: b}).Fetch(b.t.Context(), segment)); err != nil {
			b.t.Fatal(err)
		}
	}
	b.catchUp(leader)
	record, inUse := b.Record(), newObjectSet(b.objects)
	inUse.addRecord(&record)
	for id := range rig.Must[map[signing.Hash]bool](b.t)(b.state.Read().Leftovers()) {
		if !inUse.ids[id] {
			b.t.Errorf("%s: the retired object %s is still in the store", role, id)
		}
	}
	if !bytes.Equal(b.saved(), leader.saved()) {
		b.t.Errorf("%s: the snapshot differs from the leader's", role)
	}
}

// mustReplay verifies every claim from the anchor, with nothing but the leader's evidence.
func mustReplay(t *testing.T, leader *bench) {
	t.Helper()
	auditor := leader.node(t)
	rig.Must[*signing.Trust](t)(PinAnchor(auditor.dir, testCluster, leader.state.Read().Evidence(), leader.anchor))
	auditor.open()
	auditor.fetchFrom(leader)
	auditor.install(leader)
	auditor.mustAgree("the node that starts at the anchor", leader)
}
