package month

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// failOrders releases a shop that passes its healthcheck, but fails every fourth order. The shop has one replica and a
// volume, so no canary can compare it.
func failOrders(m *month) {
	chat := m.NewChat(m.root)
	m.openYAML("cluster.yaml").set("notifications", "{channels: {chat: {type: slack, url: '"+chat.URL+"', insecure: true}}}")
	m.pushAllApproved("Notify the team")
	m.shop.deploy("old-checkout") // an earlier step's release may have had errors too
	waitForSamples(m)

	good := m.shop.expected
	m.shop.configure("new-checkout", "orders")
	m.shop.pushApproved("Release the new checkout")
	m.shop.waitForRollout()
	began := time.Now()
	cause := "with status 500; this began after release " + m.Head()[:12]
	var message string
	rig.Eventually(m.t, 3*time.Minute, "a notification that names the release", func(context.Context) (bool, string) {
		message = strings.Join(chat.Messages(cause), "\n")
		return message != "", strings.Join(chat.Messages(""), "\n")
	}, m)
	m.t.Logf("after %s:\n%s", time.Since(began).Round(time.Second), message)
	m.mustPrint("jaco status shop@prod",
		`Requests +\d+ in the last 2 minutes,.* \d+ errors.*\nFailing +web: \d+ for "/`)
	m.mustPrint(printedCommand(m, m.Any().Jaco("status", "shop@prod"), "To read the logs"), "the order was refused")

	m.bob.Run(printedCommand(m, message, "To roll back") + " --yes")
	m.shop.expected = good
	m.shop.checkServed()
	_, failures := m.customer.waitForOrders()
	m.shop.waitForStatus("to be Healthy", func(d *status.Deployment) bool { return d.Health == status.HealthHealthy })
	for range 8 {
		checkNoOrderFailed(m, failures, "the time after the rollback")
	}
	if all := chat.Messages(cause); len(all) != 1 {
		m.t.Errorf("the team got %d notifications: %q", len(all), all)
	}
	m.shop.deploy("fixed-checkout")
}

// waitForSamples waits until the shop's request count has changed about three times for each node, because each node sends its own samples.
func waitForSamples(m *month) {
	var counted int64
	changes := 0
	m.Eventually(waitTimeout, "further samples of the shop's requests", func(st *status.Status) (bool, string) {
		if requests := stage.Deployment(st, m.shop.name).Requests; requests != nil && requests.Total != counted {
			counted, changes = requests.Total, changes+1
		}
		return changes >= 3*len(m.Running()) && counted >= 30, fmt.Sprintf("%d changes, %d requests", changes, counted)
	}, m.Any())
}

// printedCommand returns the command that a text prints for a purpose.
func printedCommand(m *month, text, purpose string) string {
	m.t.Helper()
	match := regexp.MustCompile(purpose + ", run:\\s+`*([^`\n]+)").FindStringSubmatch(text)
	if match == nil {
		m.t.Fatalf("no command %q in:\n%s", purpose, text)
	}
	return match[1]
}

// catchWithCanary gives the blog a canary. A release whose pages fail is rolled back, and the old process keeps serving.
func catchWithCanary(m *month) {
	running := m.blog.checkServed()
	m.openYAML(m.blog.file("compose.yaml")).set("services.web.x-jaco-canary", "1m")
	m.blog.configure("broken-article", "articles")
	m.blog.pushApproved("Release broken articles")
	m.Eventually(waitTimeout, "the canary to fail", func(st *status.Status) (bool, string) {
		for range 5 {
			_, _ = m.blog.request(m.t.Context(), m.Any().Node, "GET", "/article") // the new replica fails
		}
		return stage.Deployment(st, "blog").Sync == status.AxisHeld, stage.Summary(st)
	}, m.Any())
	m.waitUntilPrinted("jaco status blog", `the previous release is serving(?s:.*)the new replicas failed \d+ of \d+ requests`)
	m.blog.waitUntilServed()
	if now := m.blog.checkServed(); now != running {
		m.t.Errorf("the old replica was replaced: %v became %v", running, now)
	}
	if !testing.Short() {
		catchHangWithCanary(m)
	}
	m.openYAML(m.blog.file("compose.yaml")).cut("services.web.x-jaco-canary")
	m.blog.deploy("fixed-article")
}

// catchHangWithCanary releases a blog that passes its healthcheck, but responds to no reader. The readers give up.
func catchHangWithCanary(m *month) {
	m.blog.configure("silent-article", "silent")
	m.blog.pushApproved("Release articles that hang")
	var readers sync.WaitGroup
	defer readers.Wait()
	m.Eventually(2*waitTimeout, "the canary to fail", func(st *status.Status) (bool, string) {
		node := m.Any().Node
		readers.Go(func() {
			ctx, cancel := context.WithTimeout(m.t.Context(), traffic.ImpatientTimeout+2*time.Second)
			defer cancel()
			_, _ = m.blog.request(ctx, node, "GET", "/article")
		})
		d := stage.Deployment(st, "blog")
		return d.Sync == status.AxisHeld && d.Target == m.Head(), stage.Summary(st)
	}, m.Any())
	m.waitUntilPrinted("jaco status blog", `the new replicas failed \d+ of \d+ requests \(\d+ without a response\)`)
	m.blog.waitUntilServed()
}
