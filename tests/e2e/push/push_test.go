package push

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/stopwatch"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "push") }

// services returns three services with three replicas each.
func services(tag string, env map[string]string) []stage.Service {
	var all []stage.Service
	for _, name := range []string{"api", "web", "worker"} {
		all = append(all, stage.Service{Name: name, Tag: tag, Replicas: 3, Env: env})
	}
	return all
}

// TestTransports pushes over each transport and checks that jacod detects the push: with fsnotify
// for the embedded repository, by webhook for HTTP, and by polling for SSH. The node with the
// embedded repository also runs the deployment lifecycle tests.
func TestTransports(t *testing.T) {
	for _, transport := range []stage.Transport{stage.Embedded, stage.HTTP, stage.SSH} {
		t.Run(string(transport), func(t *testing.T) {
			if transport == stage.HTTP {
				stage.Full(t) // the cluster suite also covers HTTP and webhooks
			}
			settings := map[string]any{}
			s := stage.New(t, stage.Config{Transport: transport, Settings: settings})
			if transport == stage.SSH { // shorten the poll interval
				s.Commit(map[string]string{"cluster.yaml": "sync: {interval: 5s}\n"})
				s.Push()
				s.Converge()
			}
			commit := s.Commit(map[string]string{stage.Path("shop"): stage.Compose(services("1", nil)...)})
			s.Push()
			if transport == stage.HTTP {
				deliver(t, s)
			}
			s.Eventually(time.Minute, "9 healthy replicas", func(st *status.Status) (bool, string) {
				return running(st, "shop", commit, 3, 3), stage.Summary(st)
			})
			containers := s.Containers()
			if len(containers) != 9 {
				t.Errorf("the engine has %d containers, want 9", len(containers))
			}
			for _, c := range containers {
				if c.State != "running" || c.Labels["sh.jaco.revision"] != commit {
					t.Errorf("container %s is %s with labels %v", c.Names, c.State, c.Labels)
				}
			}
			if transport != stage.Embedded { // the embedded repository has no credential
				keepsSecrets(t, s)
				return
			}
			t.Run("life of a deployment", func(t *testing.T) { life(t, s) })
			t.Run("drift", func(t *testing.T) { drift(t, s) })
			t.Run("the repository moves to a server", func(t *testing.T) { moves(t, s) })
		})
	}
}

// moves switches the cluster from its embedded repository to a git server.
func moves(t *testing.T, s *stage.Stage) {
	root := filepath.Join(t.TempDir(), "served")
	fleet := filepath.Join(root, "fleet.git")
	s.Check(s.Git.InitBare(t.Context(), fleet))
	push := func() { rig.Must[string](t)(s.Repo.Git(t.Context(), "push", "-q", fleet, "HEAD:refs/heads/main")) }
	push()
	server := rig.StartGitHTTP(t, &s.Rig.LAN.Space, root)
	token := filepath.Join(t.TempDir(), "token")
	s.Check(os.WriteFile(token, []byte(server.User+":"+server.Password), 0o600))
	s.Jaco("bootstrap", "repo", "--url", server.URL("fleet.git"), "--token-file", token)
	commit := s.Commit(map[string]string{stage.Path("moved"): stage.Compose(stage.Service{Name: "api", Tag: "1", Replicas: 1})})
	push()
	s.Jaco("status", "--wait", "--revision", commit, "--timeout", "60s") // queries the node that polls the repository
}

// deliver posts two push webhooks. The one with a forged signature must be rejected, and the valid
// one accepted.
func deliver(t *testing.T, s *stage.Stage) {
	t.Helper()
	body := []byte(`{"ref":"refs/heads/main"}`)
	mac := hmac.New(sha256.New, []byte(stage.WebhookSecret))
	mac.Write(body)
	post := func(signature string) int {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.WebhookAddress()+"/webhook", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("X-Hub-Signature-256", "sha256="+signature)
		response, err := s.Rig.LAN.NetNS.HTTPClient().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response.StatusCode
	}
	if code := post(strings.Repeat("0", 64)); code != http.StatusUnauthorized {
		t.Errorf("status for a forged webhook delivery = %d, want 401", code)
	}
	if code := post(hex.EncodeToString(mac.Sum(nil))); code != http.StatusAccepted {
		t.Errorf("status for a valid webhook delivery = %d, want 202", code)
	}
}

// running reports whether the named deployment is synced and healthy at revision, with count
// services that each have the given number of healthy replicas.
func running(st *status.Status, name, revision string, count, replicas int) bool {
	d := stage.Deployment(st, name)
	if d == nil || d.Revision != revision || d.Sync != status.AxisSynced || d.Health != status.HealthHealthy || len(d.Services) != count {
		return false
	}
	for _, s := range d.Services {
		if s.Healthy != replicas || len(s.Replicas) != replicas {
			return false
		}
	}
	return true
}

// life tests a deployment's lifecycle: a rollout, scaling, a commit that makes one of two
// deployments invalid, and the removal of a service and a deployment.
func life(t *testing.T, s *stage.Stage) {
	s.In(t)
	s.Deploy(map[string]string{
		stage.Path("shop"): stage.Compose(services("1", nil)...),
		stage.Path("blog"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1}),
	})

	changed := services("2", map[string]string{"MESSAGE": "hi"})
	t.Run("a changed image and environment roll", func(t *testing.T) {
		before := ids(s)
		roll(t, s, map[string]string{stage.Path("shop"): stage.Compose(changed...)})
		wantReplaced(t, s, before)
		for _, c := range s.Containers() {
			if c.Labels["sh.jaco.deployment"] != "shop" {
				continue
			}
			details := rig.Must[rig.Details](t)(s.Node.Engine.Inspect(t.Context(), c.ID))
			if !strings.HasSuffix(c.Image, ":2") || !slices.Contains(details.Config.Env, "MESSAGE=hi") {
				t.Errorf("container %v runs %s with %v", c.Names, c.Image, details.Config.Env)
			}
		}
	})
	t.Run("scaling replaces nothing", func(t *testing.T) {
		before := ids(s)
		scaled := slices.Clone(changed)
		scaled[0].Replicas = 4
		s.Deploy(map[string]string{stage.Path("shop"): stage.Compose(scaled...)})
		after := ids(s)
		for id := range before {
			if !after[id] {
				t.Errorf("container %s was replaced by scaling", id)
			}
		}
		if len(after) != len(before)+1 {
			t.Errorf("%d containers after scaling, want %d", len(after), len(before)+1)
		}
	})
	t.Run("an invalid deployment holds back no other", func(t *testing.T) {
		commit := s.Commit(map[string]string{
			stage.Path("shop"): "services:\n  api:\n    image: x\n    privileged: true\n",
			stage.Path("blog"): stage.Compose(stage.Service{Name: "web", Tag: "2", Replicas: 1}),
		})
		before := idsOf(s, "shop")
		s.Push()
		s.Eventually(time.Minute, "blog to run the new revision", func(st *status.Status) (bool, string) {
			return running(st, "blog", commit, 1, 1), stage.Summary(st)
		})
		shop := stage.Deployment(s.Status(), "shop")
		if shop.Sync != status.AxisInvalid || !strings.Contains(shop.Reason, stage.Path("shop")+":4") || !strings.Contains(shop.Reason, "privileged") {
			t.Errorf("shop is %s: %s; want a refusal that names privileged and its line", shop.Sync, shop.Reason)
		}
		if after := idsOf(s, "shop"); !equal(before, after) {
			t.Errorf("the invalid deployment's containers changed from %v to %v", before, after)
		}
		s.JacoFails(3, "status", "--wait", "--timeout", "3s")
		s.Deploy(map[string]string{stage.Path("shop"): stage.Compose(changed...)})
	})
	t.Run("a retired service goes", func(t *testing.T) {
		s.Deploy(map[string]string{stage.Path("shop"): stage.Compose(changed[:2]...)})
		if n := len(idsOf(s, "shop")); n != 6 {
			t.Errorf("%d containers after retiring a service, want 6", n)
		}
	})
	t.Run("a retired deployment goes", func(t *testing.T) {
		s.Check(s.Repo.Remove("deployments/shop"))
		s.Commit(nil)
		s.Push()
		s.Converge()
		s.Eventually(30*time.Second, "shop to be removed", func(st *status.Status) (bool, string) {
			return stage.Deployment(st, "shop") == nil && len(idsOf(s, "shop")) == 0, stage.Summary(st)
		})
		if len(idsOf(s, "blog")) != 1 {
			t.Error("the other deployment was touched")
		}
	})
}

// roll pushes a change and polls the engine until the rollout is complete. At least 2 of each
// service's 3 replicas must be healthy throughout. Until the engine has run a container's first
// healthcheck, the agent's result counts instead.
func roll(t *testing.T, s *stage.Stage, files map[string]string) {
	t.Helper()
	commit := s.Commit(files)
	s.Push()
	rig.Eventually(t, 90*time.Second, "the change to roll out", func(ctx context.Context) (bool, string) {
		status, err := s.TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		passed := healthyReplicas(status, "shop")
		healthy := map[string]int{}
		containers, err := s.Node.Engine.Containers(ctx, "sh.jaco.deployment=shop")
		if err != nil {
			return false, err.Error()
		}
		for _, c := range containers {
			early := strings.Contains(c.Status, "(health: starting)") && passed[c.Labels["sh.jaco.replica"]]
			if early || strings.Contains(c.Status, "(healthy)") {
				healthy[c.Labels["sh.jaco.service"]]++
			}
		}
		for _, service := range []string{"api", "web", "worker"} {
			if healthy[service] < 2 {
				t.Errorf("only %d healthy replicas of %s during the rollout", healthy[service], service)
			}
		}
		return running(status, "shop", commit, 3, 3), stage.Summary(status)
	}, s.Daemon)
}

// healthyReplicas returns the IDs of the deployment's replicas that status reports as healthy.
func healthyReplicas(st *status.Status, deployment string) map[string]bool {
	healthy := map[string]bool{}
	for _, service := range stage.Deployment(st, deployment).Services {
		for _, r := range service.Replicas {
			if r.Phase == cluster.Healthy {
				healthy[r.ID] = true
			}
		}
	}
	return healthy
}

func wantReplaced(t *testing.T, s *stage.Stage, before map[string]bool) {
	t.Helper()
	for id := range idsOf(s, "shop") {
		if before[id] {
			t.Errorf("old container %s still exists", id)
		}
	}
}

func ids(s *stage.Stage) map[string]bool {
	all := idsOf(s, "shop")
	for id := range idsOf(s, "blog") {
		all[id] = true
	}
	return all
}

func idsOf(s *stage.Stage, deployment string) map[string]bool {
	found := map[string]bool{}
	for _, c := range s.Containers() {
		if c.Labels["sh.jaco.deployment"] == deployment {
			found[c.ID] = true
		}
	}
	return found
}

func equal(a, b map[string]bool) bool {
	if len(a) != len(b) {
		return false
	}
	for id := range a {
		if !b[id] {
			return false
		}
	}
	return true
}

// drift removes, stops and kills containers directly in the engine. A replacement for each must be
// created within 2 s.
func drift(t *testing.T, s *stage.Stage) {
	s.In(t)
	s.Deploy(map[string]string{stage.Path("shop"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 3})})
	for _, test := range []struct {
		name string
		hurt func(id string) error
	}{
		{"removed", func(id string) error { return s.Node.Engine.Remove(t.Context(), id) }},
		{"stopped", func(id string) error {
			return s.Node.Engine.Do(t.Context(), "POST", "/containers/"+id+"/stop", nil, nil)
		}},
		{"killed", func(id string) error {
			return s.Node.Engine.Do(t.Context(), "POST", "/containers/"+id+"/kill", nil, nil)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			watch := stopwatch.Start(t)
			victim := slices.Collect(maps.Keys(idsOf(s, "shop")))[0]
			if err := test.hurt(victim); err != nil {
				t.Fatal(err)
			}
			hurt := time.Now()
			rig.Eventually(t, 30*time.Second, "a replacement", func(ctx context.Context) (bool, string) {
				containers, err := s.Node.Engine.Containers(ctx, "sh.jaco.deployment=shop")
				if err != nil {
					return false, err.Error()
				}
				gone := true
				for _, c := range containers {
					gone = gone && c.ID != victim
				}
				return len(containers) == 3 && gone, fmt.Sprintf("%d containers, victim gone: %t", len(containers), gone)
			}, s.Daemon)
			// The limit excludes the time that the engine takes to start the container.
			if took := watch.Since(hurt); stopwatch.Exceeds(took, 2*time.Second) {
				t.Errorf("the replacement was created after %s, want at most 2 s", took)
			}
			s.Eventually(30*time.Second, "the deployment to be healthy again", func(st *status.Status) (bool, string) {
				d := stage.Deployment(st, "shop")
				return d != nil && d.Health == status.HealthHealthy, stage.Summary(st)
			})
		})
	}
	if out := s.Jaco("audit", "--type", string(cluster.EventDriftCorrected), "-o", "json"); strings.Count(out, "manually") < 3 {
		t.Errorf("audit log does not contain the three corrections:\n%s", out)
	}
}
