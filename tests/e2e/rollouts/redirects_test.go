package rollouts

import (
	_ "embed"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//go:embed testdata/django_site.py
var djangoSite string

const djangoCompose = `services:
  web:
    image: django:1
    pull_policy: never
    command: [/usr/bin/python3, /site.py]
    stop_signal: SIGKILL
    environment: {TRUST_PROXY: "%s"}
    x-jaco-healthcheck: {path: /, interval: 1s, start_period: %s}
`

// TestRedirectLoop releases a Django site that redirects every request to its own HTTPS address.
func TestRedirectLoop(t *testing.T) {
	stage.Full(t)
	if _, err := os.Stat("/usr/lib/python3/dist-packages/django"); err != nil {
		t.Fatalf("%v; install Django with build/deps.sh test-all", err)
	}
	image := rig.Image{
		Ref: "django:1", Binary: "/usr/bin/env", Files: map[string]string{"/site.py": djangoSite},
		Copies: stage.PythonFiles(t, "django", "asgiref", "sqlparse", "pytz", "typing_extensions"),
	}
	for _, name := range []string{"tzdata.zi", "zone1970.tab", "UTC"} { // pytz reads them
		image.Copies["/usr/share/zoneinfo/"+name] = "/usr/share/zoneinfo/" + name
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{image}})
	c.Deploy(map[string]string{
		stage.Path("shop"):           fmt.Sprintf(djangoCompose, "yes", settleTime),
		"deployments/shop/jaco.yaml": "routes: [{domain: django.test, tls: internal, service: web, port: 8080}]\n",
	})
	c.Settle(settleTime)
	before := c.Started("shop")

	c.Commit(map[string]string{stage.Path("shop"): fmt.Sprintf(djangoCompose, "no", "30s")})
	c.Push()
	out := c.Any().JacoFails(3, "status", "--wait", "--timeout", failTime.String())
	if !strings.Contains(out, "was rolled back") || !strings.Contains(out, "X-Forwarded-Proto") {
		t.Errorf("status --wait reports no rollback for the loop:\n%s", out)
	}
	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(djangoCompose, "yes", settleTime)})
	c.Settle(settleTime)
	if now := c.Started("shop"); !maps.Equal(now, before) {
		t.Errorf("the containers %v became %v", before, now)
	}
}
