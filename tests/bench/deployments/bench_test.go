package deployments

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "bench/deployments") }

// BenchmarkPushOne reports jacod's mean CPU time for a push that changes one deployment, from the
// fetch until the node is idle again.
func BenchmarkPushOne(b *testing.B) {
	const pushes = 20 // enough to include garbage collection
	f := newFleet(b)
	for b.Loop() {
		for _, size := range []int{10, 1000} {
			f.grow(size)
			before := f.idle()
			for i := range pushes {
				f.release++
				f.push(deployment(i%10, f.release))
			}
			b.ReportMetric(milliseconds(f.idle()-before)/pushes, fmt.Sprint("cpu-ms/push-", size))
		}
	}
}

// BenchmarkPlan reports jacod's mean CPU time for `jaco status plan` with one changed deployment,
// divided by the number of deployments.
func BenchmarkPlan(b *testing.B) {
	const plans = 5
	f := newFleet(b)
	for b.Loop() {
		for _, size := range []int{100, 1000} {
			f.grow(size)
			f.release++
			f.Commit(deployment(0, f.release))
			before := f.idle()
			for range plans {
				f.Jaco("status", "plan", f.Repo.Dir)
			}
			b.ReportMetric(milliseconds(f.idle()-before)/plans/float64(size), fmt.Sprint("cpu-ms/deployment-", size))
		}
	}
}

// BenchmarkStatusOne reports jacod's mean CPU time for `jaco status NAME`.
func BenchmarkStatusOne(b *testing.B) {
	const requests = 200
	f := newFleet(b)
	for b.Loop() {
		for _, size := range []int{10, 1000} {
			f.grow(size)
			before := f.idle()
			for range requests {
				f.Jaco("status", "app0000")
			}
			b.ReportMetric(milliseconds(f.idle()-before)/requests, fmt.Sprint("cpu-ms/status-", size))
		}
	}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// fleet is one node with many deployments.
type fleet struct {
	*stage.Stage
	size, release int
}

func newFleet(b *testing.B) *fleet {
	b.Helper()
	return &fleet{Stage: stage.New(b, stage.Config{Settings: map[string]any{"log": map[string]string{"format": "text", "level": "info"}}})}
}

// grow adds deployments in one push until the fleet has the given size.
func (f *fleet) grow(size int) {
	files := map[string]string{}
	for ; f.size < size; f.size++ {
		maps.Copy(files, deployment(f.size, 0))
	}
	f.push(files)
	f.Converge()
}

// push commits files, and waits until the node has accepted them and is idle. It reads the trust
// store, because a status request would add to the CPU time.
func (f *fleet) push(files map[string]string) {
	commit := f.Commit(files)
	f.Push()
	rig.Eventually(f.T, 5*time.Minute, "the commit is accepted", func(context.Context) (bool, string) {
		record, err := os.ReadFile(filepath.Join(f.Daemon.DataDir, "trust", "trust.json"))
		return bytes.Contains(record, []byte(commit)), fmt.Sprint("read error: ", err)
	})
	f.idle()
}

// idle waits until jacod is idle, and returns its total CPU time.
func (f *fleet) idle() time.Duration { return stage.IdleCPUTime(f.T, f.Daemon.Proc().PID) }

// deployment returns the files of a deployment with three services, an env file and a route. The
// services have no replicas, because one engine cannot run thousands of containers.
func deployment(number, release int) map[string]string {
	name := fmt.Sprintf("app%04d", number)
	service := func(role, networks string, release int) string {
		return fmt.Sprintf(`  %[1]s:
    image: %[2]s:1
    env_file: [app.env]
    environment: {ROLE: %[1]s, RELEASE: "%[3]d"}
    networks: [%[4]s]
    healthcheck: {test: [CMD, /web, check], interval: 10s, timeout: 2s, retries: 3}
    deploy:
      replicas: 0
      update_config: {order: start-first, parallelism: 1}
      resources: {limits: {memory: 256M}}
`, role, stage.Image, release, networks)
	}
	var settings strings.Builder
	for i := range 15 {
		fmt.Fprintf(&settings, "SETTING_%d=%s-value-%d\n", i, name, i)
	}
	folder := "deployments/" + name + "/"
	return map[string]string{
		folder + "compose.yaml": "services:\n" + service("web", "front, back", release) + service("api", "back", 0) + service("worker", "back", 0) +
			"networks: {front: {}, back: {}}\n",
		folder + "app.env":   settings.String(),
		folder + "jaco.yaml": fmt.Sprintf("deployment: %[1]s\nroutes:\n  - {domain: %[1]s.example.test, service: web, port: 8080, tls: \"off\"}\n", name),
	}
}
