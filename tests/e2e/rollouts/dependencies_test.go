package rollouts

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// toolsImage has the example web server, and this machine's shell and nginx.
const toolsImage = "tools:1"

// TestDependencies tests services that depend on each other. Each subtest has its own deployment.
func TestDependencies(t *testing.T) {
	stage.Full(t)
	tools := rig.Image{
		Ref: toolsImage, Binary: rig.Must[string](t)(rig.Bin("web")),
		Copies: rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh", "/bin/cat", "/bin/sleep", "/usr/sbin/nginx")),
		Files:  map[string]string{"/etc/passwd": "root:x:0:0::/:\n", "/etc/group": "root:x:0:\n"},
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{tools}})
	for _, tt := range []struct {
		name string
		run  func(*scenario)
	}{
		{"nginx", nginxFollowsAPI},
		{"retry", retryWaitsForDatabase},
		{"rollback", oneShotRunsAfterRollback},
		{"next-commit", oneShotFinishesFirst},
		{"shared-network", sharedNetworkConverges},
		{"timeout", runExceedsTimeLimit},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c.In(t)
			tt.run(&scenario{t: t, c: c, deployment: tt.name})
		})
	}
}

// scenario is one subtest of TestDependencies.
type scenario struct {
	t          *testing.T
	c          *stage.Cluster
	deployment string
}

// script returns a service that runs a shell script. fields are more entries of the service's flow
// mapping.
func script(name, commands string, fields ...string) string {
	return fmt.Sprintf("  %s: {image: %q, pull_policy: never, stop_grace_period: 1s, entrypoint: [/bin/sh, -c, %q], %s}\n",
		name, toolsImage, strings.ReplaceAll(commands, "$", "$$"), strings.Join(fields, ", "))
}

const (
	mountsData = "volumes: ['data:/data']"
	runsOnce   = "restart: 'no'"
	probesWeb  = "healthcheck: {test: [CMD, /web, -probe, 'http://127.0.0.1:8080/healthz'], interval: 5s, timeout: 10s, retries: 20}"
)

// push commits and pushes a compose file with the given services.
func (s *scenario) push(services ...string) {
	s.t.Helper()
	s.c.Commit(map[string]string{stage.Path(s.deployment): "services:\n" + strings.Join(services, "") + "volumes: {data: {}}\n"})
	s.c.Push()
}

// deploy pushes the services and waits until they have converged.
func (s *scenario) deploy(services ...string) {
	s.t.Helper()
	s.push(services...)
	s.converge()
}

func (s *scenario) converge() {
	s.t.Helper()
	s.c.Any().Jaco("status", s.deployment, "--wait", "--timeout", (2 * settleTime).String())
}

// fails pushes the services, and returns the output of the wait that must fail.
func (s *scenario) fails(services ...string) string {
	s.t.Helper()
	s.push(services...)
	return s.c.Any().JacoFails(3, "status", s.deployment, "--wait", "--timeout", (2 * settleTime).String())
}

// containers returns the IDs of a service's running containers.
func (s *scenario) containers(service string) (ids []string) {
	for _, c := range s.c.Containers() {
		if c.Labels["sh.jaco.deployment"] == s.deployment && c.Labels["sh.jaco.service"] == service && c.State == "running" {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// exec runs a command in the only running container of a service.
func (s *scenario) exec(ctx context.Context, service string, command ...string) (string, error) {
	ids := s.containers(service)
	if len(ids) != 1 {
		return "", fmt.Errorf("%s has %d running containers", service, len(ids))
	}
	return s.c.Any().Node.Engine.Exec(ctx, ids[0], command...)
}

// awaitFile waits until a file in a service's container has the given content.
func (s *scenario) awaitFile(service, path, want string) {
	s.t.Helper()
	rig.Eventually(s.t, settleTime, fmt.Sprintf("%s to contain %q", path, want), func(ctx context.Context) (bool, string) {
		got, err := s.exec(ctx, service, "/bin/cat", path)
		return err == nil && strings.Join(strings.Fields(got), " ") == want, fmt.Sprint(got, err)
	})
}

// nginxFollowsAPI updates the upstream of an nginx that resolves its name only at startup.
func nginxFollowsAPI(s *scenario) {
	const config = `daemon off; user root root; pid /tmp/pid; events {}
http { access_log off;
  client_body_temp_path /tmp/a; proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
  server { listen 80; location / { proxy_connect_timeout 3s; proxy_pass http://api:8080; } } }`
	front := script("front", "echo '"+config+"' > /tmp/nginx.conf; exec /usr/sbin/nginx -e stderr -c /tmp/nginx.conf",
		"tmpfs: /tmp", "depends_on: {api: {condition: service_started, restart: true}}")
	for version := 1; version <= 2; version++ {
		s.deploy(front, script("api", "exec /web", fmt.Sprintf("environment: {VERSION: '%d'}", version)))
		if out, err := s.exec(s.t.Context(), "front", "/web", "-probe", "http://127.0.0.1/healthz"); err != nil {
			s.t.Fatalf("nginx does not reach version %d of api after --wait: %v\n%s", version, err, out)
		}
	}
	// The update has freed a lower address, which the replacement usually gets.
	crashed := s.containers("api")[0]
	s.c.Check(s.c.Any().Node.Engine.Remove(s.t.Context(), crashed))
	rig.Eventually(s.t, settleTime, "nginx to reach the replacement of api", func(ctx context.Context) (bool, string) {
		out, err := s.exec(ctx, "front", "/web", "-probe", "http://127.0.0.1/healthz")
		return err == nil, fmt.Sprint(out, err)
	})
	s.converge()
}

// retryWaitsForDatabase fixes a failed migration with a commit that changes only the database.
func retryWaitsForDatabase(s *scenario) {
	services := func(answer string) []string {
		return []string{
			script("db", "sleep 3; echo "+answer+" > /data/answer; exec /web", mountsData, probesWeb),
			script("migrate", "test $(cat /data/answer) = right", mountsData, runsOnce, "depends_on: {db: {condition: service_healthy}}"),
			script("web", "exec /web", "depends_on: {migrate: {condition: service_completed_successfully}}"),
		}
	}
	if out := s.fails(services("wrong")...); !strings.Contains(out, "migrate: rollout paused") {
		s.t.Fatalf("the output does not name the failed migration:\n%s", out)
	}
	s.deploy(services("right")...)
}

func oneShotRunsAfterRollback(s *scenario) {
	services := func(version, web string) []string {
		return []string{
			script("assets", "echo "+version+" >> /data/runs", mountsData, runsOnce),
			script("web", web, mountsData, "depends_on: {assets: {condition: service_completed_successfully}}"),
		}
	}
	s.deploy(services("1", "exec /web")...)
	s.fails(services("2", "exit 1")...)
	s.awaitFile("web", "/data/runs", "1 2 1")
	s.deploy(services("1", "exec /web")...)
	s.awaitFile("web", "/data/runs", "1 2 1")
}

// oneShotFinishesFirst changes a one-shot service without dependents while it runs.
func oneShotFinishesFirst(s *scenario) {
	services := func(version, work string) []string {
		return []string{
			script("task", fmt.Sprintf("echo begin%s >> /data/log; %s; echo end%[1]s >> /data/log", version, work), mountsData, runsOnce),
			script("web", "exec /web", mountsData),
		}
	}
	s.deploy(services("1", "true")...)
	s.deploy(services("2", "until test -e /data/done; do sleep 1; done")...)
	s.push(services("3", "true")...)
	s.c.Eventually(settleTime, "status to name the run", func(st *status.Status) (bool, string) {
		return strings.Contains(stage.Deployment(st, s.deployment).Reason, "waiting for the job task"), stage.Summary(st)
	})
	rig.Must[string](s.t)(s.exec(s.t.Context(), "web", "/bin/sh", "-c", "echo > /data/done"))
	s.converge()
	s.awaitFile("web", "/data/log", "begin1 end1 begin2 end2 begin3 end3")
}

func sharedNetworkConverges(s *scenario) {
	s.deploy(script("app", "exec sleep 100000", "network_mode: 'service:vpn'", probesWeb), script("vpn", "exec /web"))
}

// runExceedsTimeLimit starts a run that hangs, and that exits with status 0 when it is stopped.
func runExceedsTimeLimit(s *scenario) {
	const why = "time limit of 3s (x-jaco-timeout)"
	if out := s.fails(script("task", "trap 'exit 0' TERM; sleep 100000 & wait", runsOnce, "x-jaco-timeout: 3s")); !strings.Contains(out, why) {
		s.t.Errorf("the output does not name the limit:\n%s", out)
	}
	if ids := s.containers("task"); len(ids) > 0 {
		s.t.Errorf("the containers %v still run", ids)
	}
	for _, job := range s.c.Any().Status().Jobs {
		if job.Deployment == s.deployment && (len(job.Runs) != 1 || job.Runs[0].Phase != cluster.Failed || !strings.Contains(job.Runs[0].Reason, why)) {
			s.t.Errorf("the runs are %+v, want one that has failed", job.Runs)
		}
	}
}
