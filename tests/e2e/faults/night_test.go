package faults

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// site has a healthcheck, and a second domain that never gets a certificate.
const (
	siteCompose = `services:
  web:
    image: ` + stage.PeerImage + `
    pull_policy: never
    x-jaco-healthcheck: {path: /healthz, port: 8080, interval: 1s, timeout: 10s}
    x-jaco-replace-unhealthy: false
`
	siteRoutes = `routes:
  - {domain: site.example.com, service: web, port: 8080, tls: "off"}
  - {domain: new.example.com, service: web, port: 8080}
`
)

// badNight follows the chat through a standing fault, an outage without visitors, and a power cut of all nodes.
func badNight(f *trial) {
	chat := f.NewChat(f.t)
	hear := func(text string) {
		f.t.Helper()
		rig.Eventually(f.t, 4*time.Minute, "a message with "+text, func(context.Context) (bool, string) {
			return len(chat.Messages(text)) == 1, strings.Join(chat.Messages(""), "\n")
		})
	}
	channel := fmt.Sprintf("url: %q, insecure: true", chat.URL)
	f.Commit(map[string]string{
		"cluster.yaml": "sync: {interval: 5s}\nnotifications:\n  channels:\n" +
			"    alive: {type: heartbeat, " + channel + "}\n    ops: {type: slack, events: [degraded], " + channel + "}\n",
		stage.Path("site"):           siteCompose,
		"deployments/site/jaco.yaml": siteRoutes,
	})
	f.Push()
	hear("new.example.com/: the domain has no valid certificate")
	f.Eventually(settleTime, "the site to be deployed", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "site").Outcome.State == status.OutcomeDeployed, stage.Summary(st)
	})
	if chat.Heartbeats() == 0 {
		f.t.Error("the heartbeat's URL was not requested")
	}

	for _, e := range f.Endpoints() {
		if e.Deployment == "site" {
			signal(f, e, "SIGSTOP") // a replica that responds with errors would keep its traffic
			hear("clients are not served: web: clients get errors from new.example.com/, site.example.com/")
			if text := f.Any().Jaco("status", "site"); !strings.Contains(text, "no valid certificate") {
				f.t.Errorf("the outage hides the standing fault:\n%s", text)
			}
			signal(f, e, "SIGCONT")
		}
	}
	hear("the outage of web has ended, but another fault remains: the fault of the certificate for new.example.com")

	powerCut(f, 40*time.Second)
	hear("the cluster was down or had no leader for about")
	rig.Eventually(f.t, settleTime, "the events of the night", func(context.Context) (bool, string) {
		events := f.Any().Jaco("status", "events", "-n", "0", "-o", "json")
		return strings.Contains(events, "has booted after a power loss") && strings.Contains(events, "is unhealthy"), events
	})

	f.Commit(map[string]string{
		"cluster.yaml":               "sync: {interval: 5s}\n",
		"deployments/site/jaco.yaml": "routes: []\n",
	})
	f.Push()
}

func signal(f *trial, e *stage.Endpoint, name string) {
	f.Check(e.Node.Engine.Do(f.t.Context(), http.MethodPost, "/containers/"+e.ID+"/kill?signal="+name, nil, nil))
}

// powerCut switches all nodes off for some time. The last node must first notice that it has no leader.
func powerCut(f *trial, period time.Duration) {
	last := f.follower()
	for _, m := range f.but(last) {
		f.Check(m.CutPower(f.t.Context()))
	}
	last.Eventually(settleTime, "the health to be unknown", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "calm").Code == status.CodeNoLeader, stage.Summary(st)
	})
	f.Check(last.CutPower(f.t.Context()))
	stage.Pass(f.t, period)
	for _, m := range f.Members() {
		f.Check(m.Node.PowerOn(f.t.Context()))
	}
	f.Start()
}
