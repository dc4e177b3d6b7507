package verifier

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// onCall is a cluster whose deployment shop needs the approvals of alice and bob.
type onCall struct {
	*bench
	bob  *rig.Key
	head signing.Hash
}

func newOnCall(t *testing.T) *onCall {
	c := &onCall{bench: newBench(t)}
	c.claim(c.deploy(c.alice, "shop", "nginx:1"), nil)
	c.bob, c.head = c.requireTwoApprovals()
	return c
}

// record returns what an honest node would propose for a new tag.
func (c *onCall) record(key *rig.Key, name string) cluster.TagRequest {
	c.t.Helper()
	c.now = c.now.Add(time.Second)
	content := c.actionTag(key, name, "On call", c.head)
	q, _, err := c.VerifyTag(rig.Must[*signing.RequestTag](c.t)(signing.DecodeRequestTag(content)))
	if err != nil {
		c.t.Fatal(err)
	}
	q.Content = content
	return q
}

func (c *onCall) propose(requests ...cluster.TagRequest) {
	c.t.Helper()
	for _, q := range requests {
		c.apply(c.now, &cluster.RequestRun{Request: q})
	}
	if !c.interventions.hasChanged(c.state.Read()) {
		return
	}
	if err := c.publish(c.Record(), nil); err != nil {
		c.t.Fatal(err)
	}
}

// want checks the node's view of shop, and the number of replicas that the node would accept.
func (c *onCall) want(when string, inMaintenance bool, replicas int) {
	c.t.Helper()
	a := c.View().Intervened.Scale(c.View()).Deployments["shop"]
	isOn := a.Interventions.HasMaintenance()
	if got := a.Desired.Service("web").Replicas; isOn != inMaintenance || got != replicas {
		c.t.Errorf("%s: maintenance is %t with %d replicas, want %t with %d",
			when, isOn, got, inMaintenance, replicas)
	}
	limits := c.View().Limits("shop", "web")
	if slices.ContainsFunc(limits, func(l verified.Limit) bool { return l.Replicas > 2 }) != (replicas > 1) {
		c.t.Errorf("%s: the limits are %+v", when, limits)
	}
}

func TestInterventionNeedsItsSigners(t *testing.T) {
	c := newOnCall(t)
	c.propose(c.record(c.alice, "scale/shop/web/4/1"), c.record(c.alice, "scale/shop/web/4/2"))
	c.propose(c.record(c.bob, "scale/shop/web/5/1"))
	c.want("without two signers for one count", false, 1)
	waiting := c.status().Deployments[0].Actions[1]
	if waiting.State != status.TagPending || waiting.Approve != "jaco audit review shop/web --scale 4 --sign" {
		t.Errorf("the waiting request is %+v", waiting)
	}

	c.propose(c.record(c.bob, "scale/shop/web/4/3"))
	c.propose(c.record(c.alice, "maintenance/shop/on/1"), c.record(c.bob, "maintenance/shop/on/2"))
	c.want("with two signers", true, 4)
	c.propose(c.record(c.alice, "scale/shop/web/5/2"))
	c.want("after a count that was superseded while it waited", true, 4)

	c.now = c.now.Add(30 * 24 * time.Hour)
	log := c.log
	c.reopen()
	c.replay(log...)
	if !c.View().Intervened.IsBehind(c.state.Read()) {
		t.Error("the first view after a restart would end the maintenance")
	}
	c.propose(c.record(c.alice, "maintenance/shop/off/1"))
	c.want("a month later, after a restart", true, 4)
	if c.View().Intervened.IsBehind(c.state.Read()) {
		t.Error("the view is still behind the state")
	}
	c.propose(c.record(c.bob, "maintenance/shop/off/2"))
	c.want("after the maintenance", false, 4)
	shown := c.status().Deployments[0].Interventions
	if len(shown) != 1 || shown[0].String() != "web is scaled from 1 to 4, as alice and bob requested" {
		t.Errorf("status shows %+v", shown)
	}
}

func TestWithheldTagUndoesNoLaterDecision(t *testing.T) {
	c := newOnCall(t)
	withheld := []cluster.TagRequest{
		c.record(c.alice, "maintenance/shop/off/1"),
		c.record(c.bob, "maintenance/shop/off/2"),
	}
	c.propose(c.record(c.alice, "maintenance/shop/on/1"), c.record(c.bob, "maintenance/shop/on/2"))
	c.propose(withheld...)
	c.want("after older tags", true, 1)
}

func TestLeaderCannotForgeAnIntervention(t *testing.T) {
	for name, forge := range map[string]func(*onCall, *cluster.TagRequest) []cluster.TagRequest{
		"fewer signers": func(_ *onCall, q *cluster.TagRequest) []cluster.TagRequest {
			q.Need = 1
			return nil
		},
		"the same tag as a second signer": func(_ *onCall, q *cluster.TagRequest) []cluster.TagRequest {
			second := *q
			second.ID[0]++
			second.Signer = "bob"
			return []cluster.TagRequest{second}
		},
		"a signature for another count": func(c *onCall, q *cluster.TagRequest) []cluster.TagRequest {
			second := c.record(c.bob, "scale/shop/web/2/1")
			second.Tag = q.Tag
			return []cluster.TagRequest{second}
		},
		"expired tags": func(c *onCall, _ *cluster.TagRequest) []cluster.TagRequest {
			second := c.record(c.bob, "scale/shop/web/9/2")
			c.now = c.now.Add(2 * cluster.RunRequestAge)
			return []cluster.TagRequest{second}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newOnCall(t)
			q := c.record(c.alice, "scale/shop/web/9/1")
			others := forge(c, &q)
			c.propose(append(others, q)...)
			c.want("after the forgery", false, 1)
		})
	}
}

func TestInterventionEndsWithItsSigner(t *testing.T) {
	c := newOnCall(t)
	policy := strings.Replace(team, "version: 2", "version: 3", 1) + "emergency_approvals: 1\n"
	c.claim(c.commit(c.alice, map[string]string{"trust.yaml": policy}), nil)
	c.propose(c.record(c.bob, "maintenance/shop/on/1"))
	c.want("with bob's tag", true, 1)
	c.claim(c.commitTrust(4, ""), nil)
	c.want("without bob", false, 1)
	if a := c.status().Deployments[0].Actions[0]; a.State != status.TagFailed {
		t.Errorf("the request is %+v", a)
	}
}

func TestScaleRespectsData(t *testing.T) {
	b := newBench(t)
	b.claim(b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": `services:
  web: {image: web, volumes: ["uploads:/uploads", "data:/data:ro"]}
  db: {image: db, volumes: ["data:/data"]}
  mailer: {image: mailer, deploy: {replicas: 0}}
  agent: {image: agent, deploy: {mode: global}}
  vpn: {image: vpn}
  client: {image: client, network_mode: "service:vpn"}
volumes: {data: {}, uploads: {x-jaco-shared: true}}
`}), nil)
	for request, want := range map[string]string{
		"web 0": "", "web 5": "", "db 0": "", "db 1": "", "mailer 0": "",
		"db 2":      "cannot share",
		"web 60000": "at most",
		"mailer 1":  "declare no replica",
		"agent 0":   "each node",
		"vpn 0":     "network namespace",
		"client 2":  "network namespace",
		"cache 1":   "no such service",
	} {
		var service string
		var replicas int
		if _, err := fmt.Sscan(request, &service, &replicas); err != nil {
			t.Fatal(err)
		}
		err := verified.CheckScale(b.View().Deployments["shop"].Desired, service, replicas)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", request, err, want)
		}
	}
}
