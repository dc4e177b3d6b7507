package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// onDemand requests job runs with signed tags. Each tag must start exactly one run, even if the
// leader is killed or the tag is pushed again. An unsigned tag must start none, and status must
// give the reason.
func onDemand(t *testing.T, c *stage.Cluster) {
	c.In(t)
	commit := c.Deploy(shop(3, answers, fmt.Sprintf(`jobs:
  report:
    image: %s
    pull_policy: never
    entrypoint: [/peer, -probe, "http://db:8080/healthz"]
    networks: [back]
    triggers: {manual: true}
`, stage.PeerImage)))
	push := func(key *rig.Key, tag string) {
		t.Helper()
		rig.Must[string](t)(c.Repo.Tag(t.Context(), tag, commit, rig.CommitOptions{Message: "Run it", Key: key}))
		c.Check(c.Repo.Push(t.Context(), "refs/tags/"+tag))
		// Waiting for an unknown deployment triggers a fetch, but does not wait for the run.
		c.Any().JacoFails(3, "status", "--wait", "unknown")
	}
	ran := func(tag string, on ...stage.Member) {
		t.Helper()
		c.EventuallyAny(2*time.Minute, "the run of "+tag, func(st *status.Status) (bool, string) {
			return asked(st, tag) == 1, fmt.Sprintf("%+v", st.Jobs)
		}, on...)
	}
	const first, second, unsigned = "run/shop/report/first", "run/shop/report/second", "run/shop/report/unsigned"
	push(c.Alice, first)
	leader := c.Leader()
	c.Kill(leader)
	ran(first, c.Running()...)
	c.Start(leader)
	c.Eventually(settleTime, "all nodes to be ready", func(st *status.Status) (bool, string) {
		return st.Cluster.Leader != "" && st.Cluster.Ready == len(c.Members()), stage.Summary(st)
	})

	c.Check(c.Repo.Push(t.Context(), ":refs/tags/"+first))
	c.Converge()
	c.Check(c.Repo.Push(t.Context(), "refs/tags/"+first))
	push(nil, unsigned)
	push(c.Alice, second)
	ran(second)
	st := c.Any().Status()
	if n := len(st.Jobs[1].Runs); n != 2 || asked(st, first) != 1 {
		t.Errorf("got %d runs for two requests, want one run each: %+v", n, st.Jobs)
	}
	if said := strings.Join(st.Cluster.Warnings, "\n"); !strings.Contains(said, `"`+unsigned+`": unsigned: no signature found`) {
		t.Errorf("warnings do not report the unsigned run tag: %s", said)
	}
	if out := c.Any().Jaco("audit", "--type", string(cluster.KindRequestRun)); strings.Count(out, "alice requested a run of shop/report") != 2 {
		t.Errorf("audit log does not contain exactly two run requests by alice:\n%s", out)
	}
	t.Log("\n" + c.Any().Jaco("status", "jobs"))
}

// asked returns the number of successful runs that tag requested.
func asked(st *status.Status, tag string) (n int) {
	for _, j := range st.Jobs {
		for _, r := range j.Runs {
			if r.Request != nil && r.Request.Tag == tag && r.Phase == cluster.Complete {
				n++
			}
		}
	}
	return n
}

// TestStagingJobRunsOnDemand adds staging with the printed commands. Its job must ignore the schedule, and run with the tag that
// status prints.
func TestStagingJobRunsOnDemand(t *testing.T) {
	stage.Full(t)
	const tag = "run/shop@staging/mail/NAME"
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{stage.NewPeerImage(t)}})
	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(`jobs:
  mail: {image: %s, pull_policy: never, entrypoint: [/peer, -resolve, localhost], triggers: {schedule: ["* * * * *"]}}
`, stage.PeerImage)})
	shell := c.NewShell(t, c.Any(), c.Alice, c.Repo)
	printed := shell.Run("jaco bootstrap environment add shop staging")
	shell.Run(stage.SignCommand(t, printed) + " --yes")
	shell.Run("jaco status shop@staging --wait")
	added := time.Now()
	c.Eventually(3*time.Minute, "a scheduled run in production", func(st *status.Status) (bool, string) {
		runs := st.Jobs[0].Runs
		return len(runs) > 0 && runs[0].Due.After(added), fmt.Sprintf("%+v", st.Jobs)
	})
	if out := shell.Run("jaco status jobs"); !strings.Contains(out, tag) {
		t.Fatalf("status does not show how to run staging's job:\n%s", out)
	}
	shell.Run("git tag -s -m Test " + tag + " && git push origin " + tag + " && jaco status shop@staging --wait")
	st := c.Any().Status()
	if job := st.Jobs[1]; asked(st, tag) != 1 || len(job.Runs) != 1 || job.Next != nil {
		t.Errorf("want only the requested run: %+v", job)
	}
}
