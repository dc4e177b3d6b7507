package plan_test

import (
	"context"
	"crypto/rand"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestMergedConfig(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	wantParts(t, p.Jaco(t, "", "status plan --config shop@staging"), "image: shop:1.5", "SITE: test", "DB_PASSWORD: (hidden)", "!hunter")
	wantParts(t, p.Jaco(t, "", "status plan --config shop"), "write DEPLOYMENT@ENVIRONMENT")
}

func TestPlanWarnsOfUnreadFiles(t *testing.T) {
	const folder = "deployments/shop/"
	const override = "services: {web: {init: true}}\n"
	m := clitest.NewStagingTeam(t)
	check(t, m.Write(map[string]string{folder + ".env": "DB=16\n", folder + "other.env": "X=1\n", folder + "env/prod/old.env": "X=1\n"}))
	m.PushAll("alice")
	unread := func() string {
		plan := m.OfflinePlan("")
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
		{"env/prod/compose.yaml", clitest.TeamShop + "    volumes: ['./old.env:/old.env:ro']\n", ""},
	} {
		check(t, m.Write(map[string]string{folder + step.file: step.text}))
		if got := unread(); got != step.want {
			t.Errorf("%+v: the plan warns of %q", step, got)
		}
	}
	m.PushAll("alice")
	m.SetSecret("1", folder+"env/staging/key.sops.txt")
	wantParts(t, unread(), "env/staging/key.sops.txt")
	check(t, m.Write(map[string]string{folder + "env/staging/compose.yaml": clitest.TeamShop + "    secrets: [key]\nsecrets: {key: {file: key.sops.txt}}\n"}))
	wantParts(t, unread(), "!key")
}

func TestPlanBehindABotCommit(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
	m.ServePlans()
	m.As("alice").Sh("git reset -q --hard HEAD~ && git update-ref refs/remotes/origin/main HEAD && git reflog expire --expire=now --all && git prune")
	wantParts(t, m.Run("", "status plan"), "merge of both", "!images.env", "!image: ", "!error")

	m.Sh("sed -i s/a0/a1/ " + clitest.ShopFile)
	const state = "git status --porcelain && git rev-parse HEAD && git count-objects"
	before := m.Sh(state)
	wantParts(t, m.Run("", "status plan"), "a1", "!images.env", "!image: ", "!error")
	wantParts(t, m.Sh(state), before)

	m.Sh("echo TAG=3 > " + clitest.ShopImages)
	out := m.Run("", "status plan")
	wantParts(t, out, "git cannot merge")
	m.Obey(out)
	m.Sh("echo TAG=3 > " + clitest.ShopImages + " && git add -A")
	wantParts(t, m.Run("", "status plan"), "a1", "shop:2 → 3", "!HEAD lacks")
}

// pollingNode reports an earlier status, and knows no owner of a token, until it polls.
type pollingNode struct {
	*clitest.VerifyingNode
	earlier *status.Status
	polls   atomic.Int32
}

func (n *pollingNode) StatusOf([]string) *status.Status { return n.Status() }

func (n *pollingNode) Status() *status.Status {
	st := *n.earlier
	if n.polls.Load() > 0 {
		st = *n.VerifyingNode.Status()
	}
	st.Cluster.Leader = "node-1"
	return &st
}

func (n *pollingNode) IssueToken(_ context.Context, _ string, r rpc.TokenRequest) (*rpc.IssuedToken, error) {
	if n.polls.Load() == 0 {
		return nil, errors.New("unknown owner")
	}
	token, err := rpc.NewToken(rand.Reader, r.Kind, [32]byte{}, [32]byte{})
	return &rpc.IssuedToken{Token: token, Name: "bot", Owner: r.Owner}, err
}

func TestCommandsSeeARecentPush(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.As("alice").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	m.WantWaiting("shop")
	n := &pollingNode{VerifyingNode: m.Node, earlier: m.Node.Status()}
	n.OnRefresh = func() { n.polls.Add(1) }
	m.As("bob").Sh("git tag -s -m Approve approve/shop/2 && git push -q --tags")
	m.WantWaiting()
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	m.Listen(server)
	for _, line := range []string{"status", "status shop", "status sync", "bootstrap token --read --owner bot"} {
		n.polls.Store(0)
		wantParts(t, m.Run("", line), "!audit review", "!error")
		polls := n.polls.Load()
		m.Run("", "status")
		if polls == 0 || n.polls.Load() != polls {
			t.Errorf("%s polled %d times, and a status without waiting changes %d times", line, polls, n.polls.Load()-polls)
		}
	}
}
