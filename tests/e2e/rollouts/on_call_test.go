package rollouts

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

const onCallRoutes = `routes:
  - {domain: shop.test, service: web, port: 8080, tls: "off"}
  - {domain: page.test, service: web, port: 8080, tls: "off", unavailable_page: later.html}
`

// onCall is a cluster whose deployment shop needs two approvals, except in an emergency.
type onCall struct {
	*stage.Cluster
	t    *testing.T
	chat *stage.Chat
	bob  *stage.Shell
}

// TestOnCall lets one of two approvers start and end maintenance and replica counts, with the printed commands.
func TestOnCall(t *testing.T) {
	c := newOnCall(t)
	started := c.Started("shop")

	c.bob.Run("jaco audit review shop --maintenance --sign --yes")
	c.wantPage("shop.test", http.StatusServiceUnavailable, "down for maintenance")
	c.wantPage("page.test", http.StatusServiceUnavailable, "<p>Back soon</p>")
	c.wantMessage("the routes are in maintenance, as bob requested")
	if now := c.Started("shop"); !maps.Equal(now, started) {
		t.Errorf("maintenance turned the containers %v into %v", started, now)
	}

	wantText(t, c.bob.Run("jaco audit review shop/web --scale 0 --sign --yes"), "web has 0 of 0 replicas healthy")
	c.wantContainers(1)
	out, code := c.bob.Try("jaco audit review shop/db --scale 2 --sign --yes")
	if code != 1 || !strings.Contains(out, "which more replicas cannot share") || strings.Contains(out, "Pushed") {
		t.Errorf("a second database: exit code %d\n%s", code, out)
	}
	wantText(t, c.bob.Run("jaco audit review shop/web --scale 3 --sign --yes"), "web has 3 of 3 replicas healthy")
	c.wantContainers(4)
	wantText(t, c.Any().Jaco("status", "shop"), "web is scaled from 1 to 3, as bob requested")

	resume := regexp.MustCompile(`jaco audit review \S+ --resume --sign`)
	for _, line := range resume.FindAllString(c.Any().Jaco("status"), -1) {
		c.bob.Run(stage.WithYes(line))
	}
	c.wantContainers(2)
	c.wantPage("shop.test", http.StatusOK, "")
	c.wantMessage("the maintenance has ended")
	c.wantMessage("all services run their declared number of replicas again")
	if alarms := c.chat.Messages("not served"); len(alarms) > 0 {
		t.Errorf("the chat got alarms: %q", alarms)
	}
	wantText(t, c.Any().Jaco("audit"), "maintenance-requested", "scale-requested", "resume-requested")
}

func newOnCall(t *testing.T) *onCall {
	c := &onCall{Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 1}), t: t}
	c.chat = c.NewChat(t)
	channel := fmt.Sprintf("{type: slack, url: %q, insecure: true}", c.chat.URL)
	c.Deploy(map[string]string{
		"cluster.yaml":                "notifications: {channels: {chat: " + channel + "}}\n",
		"deployments/shop/jaco.yaml":  onCallRoutes,
		"deployments/shop/later.html": "<p>Back soon</p>\n",
		stage.Path("shop"): stage.Compose(
			stage.Service{Name: "web", Tag: "1", Replicas: 1},
			stage.Service{Name: "db", Tag: "1", Replicas: 1, Extra: "    volumes: [\"data:/data\"]\n"},
		) + "volumes: {data: {}}\n",
	})
	bob := c.NewKey("bob")
	const rule = "  - {paths: [\"deployments/shop/**\"], approvals: 2}\n"
	policy := trustfile.Extend(stage.TrustFile, 2, "  bob: {keys: [keys/bob.pub]}\n", rule)
	c.Commit(map[string]string{"keys/bob.pub": bob.Public, "trust.yaml": policy})
	c.Push()
	c.Eventually(settleTime, "the new policy", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "shop").Sync == status.AxisPolicyOutdated, stage.Summary(st)
	})
	c.bob = c.NewShell(t, c.Any(), bob, c.Clone(bob))
	c.wantPage("shop.test", http.StatusOK, "")
	return c
}

func (c *onCall) wantPage(domain string, code int, text string) {
	c.T.Helper()
	client := c.Rig.LAN.NetNS.HTTPClient()
	url := "http://" + c.Member(0).Node.Address.String()
	c.Eventually(settleTime, "the response of "+domain, func(*status.Status) (bool, string) {
		request := rig.Must[*http.Request](c.T)(http.NewRequestWithContext(c.T.Context(), http.MethodGet, url, nil))
		request.Host = domain
		response, err := client.Do(request)
		if err != nil {
			return false, err.Error()
		}
		body := string(rig.Must[[]byte](c.T)(io.ReadAll(response.Body)))
		c.Check(response.Body.Close())
		return response.StatusCode == code && strings.Contains(body, text), response.Status + ": " + body
	})
}

func (c *onCall) wantMessage(text string) {
	c.T.Helper()
	c.Eventually(settleTime, "the message "+text, func(*status.Status) (bool, string) {
		return len(c.chat.Messages(text)) > 0, fmt.Sprint(c.chat.Messages(""))
	})
}

// wantContainers checks the number of running containers. The command that scales a service has waited for them.
func (c *onCall) wantContainers(want int) {
	c.T.Helper()
	running := 0
	for _, container := range c.Containers() {
		if container.State == "running" {
			running++
		}
	}
	if running != want {
		c.t.Errorf("%d containers run, want %d:\n%s", running, want, c.Any().Jaco("status", "shop"))
	}
}
