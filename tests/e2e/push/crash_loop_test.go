package push

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestCrashesAreReported runs a container that exits every 20 s, a container that exceeds its memory
// limit, and a job that succeeds.
func TestCrashesAreReported(t *testing.T) {
	stage.Full(t)
	const hogImage = "jaco-stage/hog:1"
	s := stage.New(t, stage.Config{})
	hog := filepath.Join(t.TempDir(), "hog")
	s.Check(rig.BuildStatic(t.Context(), "./tests/e2e/badinput/hog", hog))
	rig.Must[string](t)(s.Node.Engine.Build(t.Context(), rig.Image{Ref: hogImage, Binary: hog}))
	e := listen(t, s, "")
	web := "\n    image: " + stage.Image + ":1\n    pull_policy: never\n"
	s.Commit(map[string]string{
		"cluster.yaml":      "notifications:\n  channels: {chat: {type: slack, url: 'http://" + e.address + "/chat', insecure: true}}\n",
		stage.Path("crash"): "services:\n  web:" + web + "    restart: unless-stopped\n    environment: {EXIT_AFTER: '20', EXIT_CODE: '7'}\n",
		stage.Path("hog"):   "services:\n  web:\n    image: " + hogImage + "\n    pull_policy: never\n    mem_limit: 16m\n",
		stage.Path("once"):  "services:\n  web:" + web + "    deploy: {mode: replicated-job}\n    environment: {EXIT_AFTER: '0', EXIT_CODE: '0'}\n",
	})
	s.Push()
	s.Eventually(5*time.Minute, "a crash loop, OOM kills and a complete job", func(st *status.Status) (bool, string) {
		crash, hog, once := stage.FindService(st, "crash", "web"), stage.FindService(st, "hog", "web"), stage.FindService(st, "once", "web")
		if crash == nil || hog == nil || once == nil {
			return false, stage.Summary(st)
		}
		d := stage.Deployment(st, "crash")
		degraded := d.Health == status.HealthDegraded && strings.Contains(d.Reason, "crash loop")
		return degraded && crash.CrashLoop && crash.Running == 1 && crash.Restarts >= 3 && hog.OOMKills >= 2 && once.Healthy == 1, stage.Summary(st)
	})
	e.hears(t, "*degraded* [stage] deployment crash at ")

	request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:7080/metrics", nil))
	response, err := s.Node.NetNS.HTTPClient().Do(request)
	s.Check(err)
	defer response.Body.Close()
	for want, out := range map[string]string{
		`jaco_service_crash_loop{deployment="crash",service="web"} 1`: string(rig.Must[[]byte](t)(io.ReadAll(response.Body))),

		" restarts since ":             s.Jaco("status", "crash", "-o", "wide"),
		" OOM) since ":                 s.Jaco("status", "hog", "-o", "wide"),
		"crash/web.1 crashed on node":  s.Jaco("status", "events", "--deployment", "crash"),
		"Complete: exited with code 0": s.Jaco("audit", "-o", "json"),
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if out := s.Jaco("status", "events", "--deployment", "once"); strings.Contains(out, "crashed") {
		t.Errorf("the successful job has a crash event:\n%s", out)
	}
}
