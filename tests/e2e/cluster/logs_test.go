package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/logfiles"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestPastLogs checks that any node returns the logs of replaced replicas and of a removed
// deployment. A client that follows the logs must be warned when a node is lost, and must neither
// miss nor repeat lines when the node returns.
func TestPastLogs(t *testing.T) {
	if full, err := logfiles.DefaultConfig().Full(t.TempDir()); err == nil && full {
		t.Skip(gotest.OnPurpose + "this machine's disk is more than 90% full, and a node keeps no past logs on such a disk")
	}
	c := stage.NewCluster(t, stage.ClusterConfig{})
	web := func(message string) map[string]string {
		return map[string]string{stage.Path("shop"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 3, Env: map[string]string{"MESSAGE": message}})}
	}
	for _, message := range []string{"first", "second"} {
		c.Deploy(web(message))
		c.Settle(deployTime)
	}
	reader, lost := c.Member(0), c.Member(1)
	for _, m := range c.Running() {
		wantRuns(t, m.Name(), m.Jaco("status", "logs", "shop/web"), 2)
	}
	if out := reader.Jaco("status", "logs", "shop", "--grep", "^web stop", "--tail", "1"); strings.Count(out, "web stopped") != 3 || strings.Contains(out, "listens") {
		t.Errorf("filtered logs with --tail 1, want only 3 \"web stopped\" lines:\n%s", out)
	}
	reader.JacoFails(2, "status", "logs", "shop", "--grep", "(")

	ctx, cancel := context.WithCancel(t.Context())
	type result struct {
		out string
		err error
	}
	followed := make(chan result, 1)
	go func() {
		out, err := reader.Run(ctx, "status", "logs", "shop", "-f")
		followed <- result{out, err}
	}()
	c.Kill(lost)
	if out, err := reader.Run(t.Context(), "status", "logs", "shop"); err != nil || out == "" {
		t.Errorf("status logs without a node = %q, %v; want output and no error", out, err)
	}
	c.Start(lost)
	c.Settle(deployTime)
	c.Deploy(web("third"))
	c.Settle(deployTime)
	c.Eventually(time.Minute, "the old replicas' logs", func(*status.Status) (bool, string) {
		out, err := reader.Run(t.Context(), "status", "logs", "shop")
		return err == nil && strings.Count(out, "listens on") == 9, out
	}, reader)
	<-time.After(3 * time.Second) // let the last lines arrive; the output is available only after the command exits
	cancel()
	got := <-followed
	wantRuns(t, "the follower", got.out, 3)
	if failed, ok := errors.AsType[*rig.CommandError](got.err); !ok || strings.Count(failed.Stderr, "jaco: "+lost.Name()+": cannot read logs from this node") != 1 {
		t.Errorf("after the loss of %s the command returned %v, want one message that names the node", lost.Name(), got.err)
	}

	c.Check(c.Repo.Remove("deployments/shop"))
	c.Deploy(map[string]string{stage.Path("other"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1})})
	c.Settle(deployTime)
	c.Eventually(time.Minute, "the logs of removed containers", func(*status.Status) (bool, string) {
		out, err := reader.Run(t.Context(), "status", "logs", "shop")
		return err == nil && strings.Count(out, "listens on") == 9 && strings.Count(out, "web stopped") == 9, out
	}, reader)
}

// wantRuns checks that out contains the startup line of exactly runs containers for each slot.
func wantRuns(t *testing.T, who, out string, runs int) {
	t.Helper()
	for slot := 1; slot <= 3; slot++ {
		if got := strings.Count(out, fmt.Sprintf("web.%d  web 1 listens on", slot)); got != runs {
			t.Errorf("%s returned the logs of %d containers of slot %d, want %d:\n%s", who, got, slot, runs, out)
		}
	}
}
