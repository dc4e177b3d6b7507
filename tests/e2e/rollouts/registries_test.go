package rollouts

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestRegistries covers tags that move and passwords that expire, with a real registry.
func TestRegistries(t *testing.T) {
	stage.Full(t)
	helpers := t.TempDir()
	r := registries{helpers: helpers, Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP, Registry: true, Daemon: func(_ *rig.Node, config *rig.DaemonConfig) {
		config.Env = append(config.Env, "PATH="+helpers+":"+os.Getenv("PATH")+":/usr/sbin:/sbin")
	}})}
	for _, test := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"rollback of a moved tag", r.movedTag},
		{"scaling keeps the image", r.scalingKeepsImage},
		{"pin ends mixed images", r.pinEndsMixedImages},
		{"a move keeps the image", r.moveKeepsImage},
		{"commit retries with a rebuilt image", r.commitRetriesWithRebuiltImage},
		{"image arrives after its commit", r.lateImage},
		{"new password retries the held revision", r.newPassword},
		{"credential helper", r.credentialHelper}, // last, because it protects the registry
	} {
		t.Run(test.name, func(t *testing.T) {
			r.In(t)
			test.run(t)
		})
	}
}

// registries is a cluster of two nodes with a registry.
type registries struct {
	*stage.Cluster
	helpers string // a directory on the PATH of jacod
}

// publish pushes an image with the variable BUILD, and returns its digest. Neither node keeps the
// image's name.
func (r registries) publish(t *testing.T, ref string, build int, env ...string) string {
	t.Helper()
	engine := r.Member(0).Node.Engine.Docker
	r.Check(engine.Derive(t.Context(), stage.Image+":1", ref, map[string]any{"Env": append(env, fmt.Sprint("BUILD=", build))}))
	digest := rig.Must[string](t)(r.Registry.Push(t.Context(), engine, ref))
	r.Check(engine.RemoveImage(t.Context(), r.Registry.Name(ref)))
	return digest
}

// awaitBuild waits until a deployment's only container is healthy and has the given build. It
// returns that container.
func (r registries) awaitBuild(t *testing.T, deployment string, build int, accept func(stage.Placed) bool) (found stage.Placed) {
	t.Helper()
	r.Eventually(failTime, fmt.Sprintf("%s to run build %d", deployment, build), func(st *status.Status) (bool, string) {
		placed, err := r.TryContainers(t.Context())
		placed = slices.DeleteFunc(placed, func(p stage.Placed) bool { return p.Labels["sh.jaco.deployment"] != deployment })
		service := stage.FindService(st, deployment, "web")
		if err != nil || len(placed) != 1 || placed[0].State != "running" || service == nil || service.Healthy != 1 || service.Updated != 1 || accept != nil && !accept(placed[0]) {
			return false, stage.Summary(st)
		}
		found = placed[0]
		var details struct{ Config struct{ Env []string } }
		err = r.Named(found.Node).Node.Engine.Do(t.Context(), http.MethodGet, "/containers/"+found.ID+"/json", nil, &details)
		return err == nil && slices.Contains(details.Config.Env, fmt.Sprint("BUILD=", build)), fmt.Sprint(details, err)
	}, r.Member(0))
	return found
}

func (r registries) awaitHeld(deployment string) {
	r.Eventually(failTime, deployment+" to be held", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, deployment)
		return d != nil && d.Sync == status.AxisHeld, stage.Summary(st)
	})
}

// stopFirst returns a deployment whose update stops the old replica before it starts the new one.
func stopFirst(deployment, image string, release int) map[string]string {
	return map[string]string{stage.Path(deployment): fmt.Sprintf(`services:
  web:
    image: %s
    pull_policy: always
    environment: {RELEASE: "%d"}
    deploy: {update_config: {order: stop-first}}
`, image, release)}
}

// lateImage publishes a tag half a minute after the commit that names it, for both orders of an update.
func (r registries) lateImage(t *testing.T) {
	release := func(number int) map[string]string {
		image := r.Registry.Name(fmt.Sprint("late:", number))
		files := stopFirst("late-stop", image, number)
		files[stage.Path("late-start")] = strings.Replace(files[stage.Path("late-stop")], "stop-first", "start-first", 1)
		return files
	}
	r.publish(t, "late:1", 1)
	r.Deploy(release(1))
	r.Settle(settleTime)
	r.Commit(release(2))
	r.Push()
	pushed := time.Now()
	r.Eventually(failTime, "the pulls to fail for a while", func(st *status.Status) (bool, string) {
		return time.Since(pushed) > 30*time.Second, stage.Summary(st)
	})
	r.publish(t, "late:2", 2)
	r.awaitBuild(t, "late-stop", 2, nil)
	r.awaitBuild(t, "late-start", 2, nil)
}

func (r registries) movedTag(t *testing.T) {
	image := r.Registry.Name("shop:latest")
	digest := r.publish(t, "shop:latest", 1)
	r.Deploy(stopFirst("moving", image, 1))
	first := r.awaitBuild(t, "moving", 1, nil)
	for _, m := range r.Members() {
		r.Eventually(failTime, m.Name()+" to record the digest", func(*status.Status) (bool, string) {
			data, _ := os.ReadFile(filepath.Join(m.DataDir, "spec-images", "moving.json"))
			return strings.Contains(string(data), digest), string(data)
		}, m)
	}

	r.publish(t, "shop:latest", 2, "PORT=invalid")
	r.Commit(stopFirst("moving", image, 2))
	r.Push()
	r.awaitHeld("moving")
	back := r.awaitBuild(t, "moving", 1, nil)

	m := r.Named(back.Node)
	r.Kill(m)
	r.Check(m.Node.Engine.Remove(t.Context(), back.ID))
	r.Start(m)
	restarted := r.awaitBuild(t, "moving", 1, func(p stage.Placed) bool { return p.ID != back.ID })

	t.Logf("build 1 ran on %s, then on %s, then on %s", first.Node, back.Node, restarted.Node)
	r.Commit(map[string]string{"cluster.yaml": fmt.Sprintf("nodes: {%s: {availability: drain}}\n", restarted.Node)})
	r.Push()
	r.awaitBuild(t, "moving", 1, func(p stage.Placed) bool { return p.Node != restarted.Node })

	r.publish(t, "shop:latest", 3)
	r.Commit(map[string]string{"cluster.yaml": "nodes: {}\n"})
	r.Deploy(stopFirst("moving", image, 3))
	r.awaitBuild(t, "moving", 3, nil)
}

// startGate serves the registry on another port, where it answers a wrong password as cloud
// registries answer an expired token. It returns the gate's address.
func (r registries) startGate(t *testing.T, password *atomic.Value) string {
	t.Helper()
	lan := &r.Rig.LAN.Space
	listener := rig.Must[net.Listener](t)(lan.NetNS.Listen(t.Context(), "tcp", net.JoinHostPort(lan.Address.String(), "0")))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.Registry.Addr})
	proxy.Transport = lan.NetNS.HTTPClient().Transport
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		switch _, given, ok := request.BasicAuth(); {
		case !ok:
			w.Header().Set("WWW-Authenticate", `Basic realm="gate"`)
			w.WriteHeader(http.StatusUnauthorized)
		case given != password.Load():
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusForbidden)
			_, _ = w.Write([]byte(`{"errors": [{"code": "DENIED", "message": "the token has expired"}]}`))
		default:
			proxy.ServeHTTP(w, request)
		}
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

func (r registries) newPassword(t *testing.T) {
	var password atomic.Value
	gate := r.startGate(t, &password)
	recipient := strings.TrimSpace(r.Any().Jaco("status", "recipient", "cluster"))
	account := func(password string) map[string]string {
		encrypted := strings.TrimSpace(rig.Must[string](t)(stage.Encrypt(recipient, []byte(password))))
		return map[string]string{"cluster.yaml": fmt.Sprintf("registries:\n  %s:\n    username: deploy\n    password: |\n      %s\n", gate, strings.ReplaceAll(encrypted, "\n", "\n      "))}
	}
	r.publish(t, "private:1", 1)
	r.publish(t, "private:2", 2)
	password.Store("first")
	r.Commit(account("first"))
	r.Deploy(stopFirst("private", gate+"/private:1", 1))
	running := r.awaitBuild(t, "private", 1, nil)

	password.Store("second")
	r.Commit(stopFirst("private", gate+"/private:2", 2))
	r.Push()
	r.awaitHeld("private")
	if text := r.Any().Jaco("status", "private"); !strings.Contains(text, "credentials in cluster.yaml retries it") {
		t.Errorf("status does not name the remedy:\n%s", text)
	}

	r.Commit(account("still wrong"))
	r.Push()
	r.Eventually(failTime, "the second rollback", func(*status.Status) (bool, string) {
		events := r.Any().Jaco("audit", "--type", "taken-back")
		return strings.Count(events, "of private was rolled back") == 2, events
	}, r.Member(0))
	if now := r.awaitBuild(t, "private", 1, nil); now.ID != running.ID {
		t.Error("a retry with a wrong password replaced the running container")
	}

	r.Deploy(account("second"))
	r.awaitBuild(t, "private", 2, nil)
}

func (r registries) credentialHelper(t *testing.T) {
	r.publish(t, "ecr:1", 1)
	r.publish(t, "ecr:2", 2)
	rotate := func(password string) {
		r.Check(r.Registry.Protect(t.Context(), "AWS", password))
		r.Check(os.WriteFile(filepath.Join(r.helpers, "password"), []byte(password), 0o600))
	}
	r.Check(os.WriteFile(filepath.Join(r.helpers, "docker-credential-rig"), fmt.Appendf(nil, `#!/bin/sh
test "$1 $(cat)" = "get %s" || exit 1
password=$(cat %s/password 2>/dev/null) || { echo "no role is attached"; exit 1; }
printf '{"Username": "AWS", "Secret": "%%s"}' "$password"
`, r.Registry.Addr, r.helpers), 0o700))
	for _, m := range r.Members() {
		config := rig.Must[[]byte](t)(os.ReadFile(m.ConfigFile))
		r.Check(os.WriteFile(m.ConfigFile, fmt.Appendf(config, "credential_helpers: {%q: rig}\n", r.Registry.Addr), 0o600))
		r.Kill(m)
		r.Start(m)
	}

	r.Commit(stopFirst("ecr", r.Registry.Name("ecr:1"), 1))
	r.Push()
	r.Eventually(failTime, "status to show the helper's error", func(st *status.Status) (bool, string) {
		service := stage.FindService(st, "ecr", "web")
		return service != nil && len(service.Replicas) > 0 && strings.Contains(service.Replicas[0].Reason, "no role is attached"), stage.Summary(st)
	})
	rotate("first")
	r.awaitBuild(t, "ecr", 1, nil)
	rotate("second")
	r.Deploy(stopFirst("ecr", r.Registry.Name("ecr:2"), 2))
	r.awaitBuild(t, "ecr", 2, nil)
}
