package drift

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestDockerExec runs docker exec on a worker, and checks that the audit log has exactly those
// execs. The container's hook and its healthcheck run the same command as one of them.
func TestDockerExec(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2})
	leader, worker := c.Member(0), c.Member(1)
	probe := []string{"/web", "-probe", "http://127.0.0.1:8080/healthz"}
	c.Deploy(map[string]string{stage.Path("shop"): stage.Compose(stage.Service{
		Name: "web", Tag: "1", Replicas: 2, Check: 10 * time.Second, CheckLimit: 8 * time.Second,
		Extra: fmt.Sprintf("    post_start: [{command: [%s, %s, %q]}]\n", probe[0], probe[1], probe[2]),
	})})
	c.Settle(settleTime)
	docker := worker.Node.Engine.Docker
	target := worker.Containers()[0]

	var want []string // the start of each expected message
	run := func(program string, command ...string) {
		t.Helper()
		_, _ = docker.Exec(t.Context(), target.ID, command...) // a command that fails is audited too
		want = append(want, fmt.Sprintf("docker exec started %s in replica %s of shop/web on %s at ", program, target.Labels[engine.LabelReplica], worker.Name()))
	}
	awaitLog := func() {
		t.Helper()
		var got []string
		rig.Eventually(t, 2*time.Minute, "the execs to be in the audit log", func(context.Context) (bool, string) {
			got = execMessages(t, leader)
			return len(got) >= len(want), fmt.Sprint(got)
		}, worker.Daemon)
		for i, message := range got {
			if i >= len(want) || !strings.HasPrefix(message, want[i]) || strings.Contains(message, "hunter2") {
				t.Fatalf("the audit log has %q, want %q", got, want)
			}
		}
	}

	awaitHealthchecks(t, docker, target.ID, 2) // also ends the start period
	awaitLog()
	run("/web", probe...)
	awaitLog()
	run("/web", "/web", "-probe", "http://admin:hunter2@127.0.0.1:8080/")
	awaitLog()

	// Without a leader, the exec waits on the worker's disk.
	c.Kill(leader)
	run("psql", "psql", "--password=hunter2")
	rig.Eventually(t, settleTime, "jacod to see the exec", func(context.Context) (bool, string) {
		return strings.Contains(worker.Tail(500), "psql"), ""
	})
	c.Check(worker.Stop(t.Context()))
	c.Start(leader, worker)
	awaitLog()
	awaitHealthchecks(t, docker, target.ID, 2)
	awaitLog()

	// The watch resumes after the engine restarts.
	c.Check(worker.Node.Engine.Restart(t.Context()))
	c.Settle(2 * settleTime)
	target = worker.Containers()[0]
	run("sh", "sh")
	awaitLog()
}

// execMessages returns the messages of the audit log's events about docker exec.
func execMessages(t *testing.T, m stage.Member) (messages []string) {
	t.Helper()
	var records []cluster.AuditRecord
	if err := json.Unmarshal([]byte(m.Jaco("audit", "--type", string(cluster.EventManualExec), "-o", "json")), &records); err != nil {
		t.Fatal(err)
	}
	for _, r := range records {
		messages = append(messages, strings.Split(r.Message, "; ")...)
	}
	return messages
}

// awaitHealthchecks waits until the engine has run n more healthchecks in a container.
func awaitHealthchecks(t *testing.T, docker *rig.Docker, id string, n int) {
	t.Helper()
	since := time.Now()
	rig.Eventually(t, 2*time.Minute, "healthchecks to run", func(ctx context.Context) (bool, string) {
		var details struct {
			State struct {
				Health struct{ Log []struct{ Start time.Time } }
			}
		}
		err := docker.Do(ctx, http.MethodGet, "/containers/"+id+"/json", nil, &details)
		log := details.State.Health.Log
		return len(log) >= n && log[len(log)-n].Start.After(since), fmt.Sprint(log, err)
	})
}
