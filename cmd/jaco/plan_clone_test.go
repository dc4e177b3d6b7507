package main

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

func TestPlanWarnsOfUnreadFiles(t *testing.T) {
	const folder = "deployments/shop/"
	const override = "services: {web: {init: true}}\n"
	m := newStagingTeam(t)
	check(t, m.Write(map[string]string{folder + ".env": "DB=16\n", folder + "other.env": "X=1\n", folder + "env/prod/old.env": "X=1\n"}))
	m.pushAll("alice")
	unread := func() string {
		plan := m.offlinePlan("")
		if len(plan.Refused) > 0 {
			t.Fatalf("refused: %+v", plan.Refused)
		}
		var names []string
		for _, found := range regexp.MustCompile(folder+`(\S+) is not read`).FindAllStringSubmatch(strings.Join(plan.Warnings, "\n"), -1) {
			names = append(names, found[1])
		}
		return strings.Join(names, " ")
	}
	for _, step := range []struct{ file, text, want string }{
		{"env/prod/.env.example", "X=1\n", ""},
		{"env/prod/compose.example.yaml", override, ""},
		{"env/prod/.sops.yaml", "creation_rules: []\n", ""},
		{"compose.dev.yaml", override, ""},
		{"env/staging/jaco.yaml", "environment: [other.env]\n", ""}, // production reads .env
		{"jaco.yaml", "environment: [other.env]\n", ".env"},
		{"jaco.yaml", "environment: [.env, other.env]\n", ""},
		{"env/staging/compose.override.yaml", override, ""}, // the compiler warns
		{"env/staging/jaco.yaml", "files: [compose.yaml]\n", "env/staging/compose.override.yaml"},
		{"env/staging/jaco.yaml", "files: [compose.yaml, compose.override.yaml]\n", ""},
		{"env/prod/old.env", "X=2\n", "env/prod/old.env"},
		{"env/prod/compose.yaml", teamShop + "    volumes: ['./old.env:/old.env:ro']\n", ""},
	} {
		check(t, m.Write(map[string]string{folder + step.file: step.text}))
		if got := unread(); got != step.want {
			t.Errorf("%+v: the plan warns of %q", step, got)
		}
	}
	m.pushAll("alice")
	m.setSecret("1", folder+"env/staging/key.sops.txt")
	wantParts(t, unread(), "env/staging/key.sops.txt")
	check(t, m.Write(map[string]string{folder + "env/staging/compose.yaml": teamShop + "    secrets: [key]\nsecrets: {key: {file: key.sops.txt}}\n"}))
	wantParts(t, unread(), "!key")
}

func TestPlanBehindABotCommit(t *testing.T) {
	m := newTeam(t, teamRules(1))
	m.as("bot").edit(shopImages, "s/1/2/").push()
	m.servePlans()
	m.as("alice").sh("git reset -q --hard HEAD~ && git update-ref refs/remotes/origin/main HEAD && git reflog expire --expire=now --all && git prune")
	wantParts(t, m.run("", "status plan"), "merge of both", "!images.env", "!image: ", "!error")

	m.sh("sed -i s/a0/a1/ " + shopFile)
	const state = "git status --porcelain && git rev-parse HEAD && git count-objects"
	before := m.sh(state)
	wantParts(t, m.run("", "status plan"), "a1", "!images.env", "!image: ", "!error")
	wantParts(t, m.sh(state), before)

	m.sh("echo TAG=3 > " + shopImages)
	out := m.run("", "status plan")
	wantParts(t, out, "git cannot merge")
	m.obey(out)
	m.sh("echo TAG=3 > " + shopImages + " && git add -A")
	wantParts(t, m.run("", "status plan"), "a1", "shop:2 → 3", "!HEAD lacks")
}

// pollingNode reports an earlier status, and knows no owner of a token, until it polls.
type pollingNode struct {
	*verifyingNode
	earlier *status.Status
	polls   atomic.Int32
}

func (n *pollingNode) StatusOf([]string) *status.Status { return n.Status() }

func (n *pollingNode) Status() *status.Status {
	st := *n.earlier
	if n.polls.Load() > 0 {
		st = *n.verifyingNode.Status()
	}
	st.Cluster.Leader = "node-1"
	return &st
}

func (n *pollingNode) IssueToken(ctx context.Context, caller string, r rpc.TokenRequest) (*rpc.IssuedToken, error) {
	if n.polls.Load() == 0 {
		return nil, errors.New("unknown owner")
	}
	return n.verifyingNode.IssueToken(ctx, caller, r)
}

func TestCommandsSeeARecentPush(t *testing.T) {
	m := newTeam(t, teamRules(2))
	m.as("alice").edit(shopFile, "s/a0/a1/").push()
	m.wantWaiting("shop")
	n := &pollingNode{verifyingNode: m.node, earlier: m.node.Status()}
	n.onRefresh = func() { n.polls.Add(1) }
	m.as("bob").sh("git tag -s -m Approve approve/shop/2 && git push -q --tags")
	m.wantWaiting()
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	m.listen(server)
	for _, line := range []string{"status", "status shop", "status sync", "bootstrap token --read --owner bot"} {
		n.polls.Store(0)
		wantParts(t, m.run("", line), "!audit review", "!error")
		polls := n.polls.Load()
		m.run("", "status")
		if polls == 0 || n.polls.Load() != polls {
			t.Errorf("%s polled %d times, and a status without waiting changes %d times", line, polls, n.polls.Load()-polls)
		}
	}
}
