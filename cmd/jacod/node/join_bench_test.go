package node

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// startLargeFleet starts a node whose deployments have four revisions each, the most that a
// checkpoint holds. It also returns the accepted commit.
func startLargeFleet(b *testing.B, deployments int) (n *testNode, commit string) {
	b.Helper()
	n = newPatientNode(b, "n1")
	git := rig.StartGit(b)
	alice := rig.Must[*rig.Key](b)(git.NewSSHKey(b.Context(), "alice", "ed25519"))
	result, err := n.client.Init(b.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(b, err)
	n.eventually(b, "the newest log format", func() bool { return n.daemon.member.Load().state.Read().Format() == cluster.FormatNewest })
	repo := rig.Must[*rig.Repo](b)(git.Clone(b.Context(), result.Repo, ""))
	for revision := range 4 {
		files := map[string]string{}
		for i := range deployments {
			files[fmt.Sprintf("deployments/d%d/compose.yaml", i)] = fmt.Sprintf("services: {web: {image: 'web%d:%d', deploy: {replicas: 0}}}\n", i, revision)
		}
		commit = rig.Must[string](b)(repo.CommitFiles(b.Context(), files, rig.CommitOptions{Message: "Deploy", Key: alice}))
		check(b, repo.Push(b.Context()))
		n.awaitView(b, commit)
	}
	return n, commit
}

// newPatientNode starts a node with the default raft timers, which tolerate a busy machine.
func newPatientNode(b *testing.B, name string) *testNode {
	b.Helper()
	n := newTestNode(b)
	n.config.Name, n.config.Raft = name, config.Raft{}
	n.start(b)
	return n
}

// awaitView waits until the node has verified a commit.
func (n *testNode) awaitView(b *testing.B, commit string) {
	b.Helper()
	verifier, timeout := n.daemon.member.Load().verifier, time.After(30*time.Minute)
	for {
		changed := verifier.Changed()
		if view := verifier.View(); view != nil && view.Commit.String() == commit {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			b.Fatalf("node %s has not verified commit %s: %v", n.config.Name, commit, verifier.Problem())
		}
	}
}

func processCPU(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkTokenEntry measures the log entry of a join token at 1,000 deployments.
func BenchmarkTokenEntry(b *testing.B) {
	n, _ := startLargeFleet(b, 1000)
	token := n.issueJoinToken(b, time.Hour)
	stored, _ := n.daemon.member.Load().state.Read().Token(token.ID)
	entry := cluster.Entry{Time: time.Now(), Actor: cluster.Actor{Kind: cluster.ActorOperator, Name: "uid:0@n1"}, Command: &cluster.PutToken{Token: stored}}
	b.ReportMetric(float64(len(rig.Must[[]byte](b)(cluster.Encode(entry)))), "bytes")
	b.ReportMetric(float64(rig.Must[os.FileInfo](b)(os.Stat(n.checkpointFile(token))).Size()), "bytes-file")
	b.ReportMetric(float64(len(rig.Must[[]byte](b)(n.daemon.member.Load().tokens.OwnCheckpoint(b.Context())))), "bytes-checkpoint")
	n.stop(b)
}

// BenchmarkJoin measures the CPU time of both nodes per deployment, from the request for a token
// until the new node has verified the state.
func BenchmarkJoin(b *testing.B) {
	for _, size := range []struct {
		deployments int
		unit        string
	}{{1000, "cpu-ms/deployment-small"}, {10_000, "cpu-ms/deployment"}} {
		first, commit := startLargeFleet(b, size.deployments)
		joining := newPatientNode(b, "n2")
		before := processCPU(b)
		token := first.issueJoinToken(b, time.Hour)
		b.Logf("%d deployments: the token took %s of CPU time, and its checkpoint file has %d bytes",
			size.deployments, processCPU(b)-before, rig.Must[os.FileInfo](b)(os.Stat(first.checkpointFile(token))).Size())
		rig.Must[*rpc.JoinClusterResult](b)(joining.client.JoinCluster(b.Context(), &rpc.JoinClusterRequest{Server: first.config.Listen, Token: token}))
		joining.awaitView(b, commit)
		b.ReportMetric((processCPU(b)-before).Seconds()*1000/float64(size.deployments), size.unit)
		if got := len(joining.daemon.member.Load().verifier.View().Deployments); got != size.deployments {
			b.Fatalf("the new node has %d deployments, want %d", got, size.deployments)
		}
		joining.stop(b)
		first.stop(b)
	}
}
