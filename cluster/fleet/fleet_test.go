package fleet

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// repository is a clone whose root signer is alice.
type repository struct {
	t      *testing.T
	repo   *rig.Repo
	alice  *rig.Key
	source signing.Source
}

func newRepository(t *testing.T) *repository {
	git, bare := rig.StartGit(t), t.TempDir()
	if err := git.InitBare(t.Context(), bare); err != nil {
		t.Fatal(err)
	}
	r := &repository{t: t, repo: rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, ""))}
	r.alice = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	r.commit(r.alice, map[string]string{"trust.yaml": r.policy(1)})
	head := rig.Must[*localgit.Head](t)(localgit.OpenHead(t.Context(), r.repo.Dir))
	t.Cleanup(func() { _ = head.Close() })
	r.source = head
	return r
}

func (r *repository) policy(version int) string {
	const format = "version: %d\nroot: {signers: [alice]}\nunsigned_commits: wait\nenvironments: [prod, staging]\nsigners: {alice: {keys: [%q]}}\n" +
		"rules: [{paths: ['deployments/**']}]\n"
	return fmt.Sprintf(format, version, strings.TrimSpace(r.alice.Public))
}

func (r *repository) commit(key *rig.Key, files map[string]string) signing.Hash {
	id := rig.Must[string](r.t)(r.repo.CommitFiles(r.t.Context(), files, rig.CommitOptions{Message: "Change", Key: key}))
	return rig.Must[signing.Hash](r.t)(signing.ParseHash(id))
}

func TestPolicyInForce(t *testing.T) {
	r := newRepository(t)
	r.commit(r.alice, map[string]string{"README.md": "fleet\n"})
	approved := r.commit(r.alice, map[string]string{"trust.yaml": r.policy(2)})
	unapproved := r.commit(nil, map[string]string{"trust.yaml": r.policy(3)})
	invalid := r.commit(nil, map[string]string{"trust.yaml": "version: ["})
	reanchored := &rpc.Position{Position: signing.Position{Commit: unapproved}, Rules: cluster.RulesOf(cluster.FormatNewest)}
	for _, test := range []struct {
		name            string
		tip             signing.Hash
		node            *rpc.Position
		inForce, newest int
	}{
		{"an approved policy", approved, nil, 2, 2},
		{"an unapproved policy", unapproved, nil, 2, 3},
		{"an invalid policy", invalid, nil, 2, 2},
		{"a node that knows more", unapproved, reanchored, 3, 3},
	} {
		branch := Branch{Source: r.source, Name: "main", Tip: test.tip, Now: time.Now, Node: test.node}
		p := rig.Must[Policy](t)(branch.Policy())
		if p.Version != test.inForce || p.Newest().Version != test.newest || (p.Doubt() != "") != (test.inForce != test.newest) {
			t.Errorf("%s: version %d, newest %d, doubt %q; want %d and %d", test.name, p.Version, p.Newest().Version, p.Doubt(), test.inForce, test.newest)
		}
	}
}

func TestDraftApprovedAndRunningDiffer(t *testing.T) {
	r := newRepository(t)
	shop := func(field string) map[string]string {
		return map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: 'web:${TAG:-plain}'" + field + "}}\n"}
	}
	beforeEnvironments := r.commit(r.alice, shop(""))
	running := r.commit(r.alice, map[string]string{
		"deployments/shop/env/prod/.env":     "TAG=prod\n",
		"deployments/shop/env/staging/.env":  "TAG=staging\n",
		"deployments/wiki/compose.yaml":      "services: {web: {image: 'wiki:1', env_file: env/web/plain.env}}\n",
		"deployments/wiki/env/web/plain.env": "A=1\n",
	})
	approved := r.commit(r.alice, shop(", pid: host"))
	unapproved := r.commit(nil, shop(", privileged: true"))

	c := Cluster{Source: r.source, Environments: []string{"prod", "staging"}}
	for _, test := range []struct {
		name   string
		commit signing.Hash
		want   string
	}{
		{"shop", beforeEnvironments, "shop web:plain"},
		{"shop", running, "shop@prod web:prod"},
		{"shop--staging", running, "shop@staging web:staging"},
		{"wiki", running, "wiki wiki:1"},
	} {
		revision := rig.Must[Running](t)(c.Running(test.name, test.commit.String()))
		d := rig.Must[*desired.Deployment](t)(revision.Compile())
		if got := revision.String() + " " + d.Services[0].Container.Image; got != test.want {
			t.Errorf("%s runs %q, want %q", test.name, got, test.want)
		}
	}
	if _, err := c.Running("shop--staging", beforeEnvironments.String()); err == nil {
		t.Error("staging runs at a commit that lacks it")
	}
	sync := &status.Sync{Accepted: unapproved.String(), Pending: []status.Pending{{Deployment: "shop", Base: approved.String()}}}
	needs := rig.Must[Approved](t)(c.Approved(sync, "shop")).Privileges()
	if !slices.Equal(needs, []string{"pid:host"}) {
		t.Errorf("the approved revision needs %q", needs)
	}
	drafts := rig.Must[map[string]Draft](t)(rig.Must[*Tree](t)(OpenCommit(r.source, unapproved)).AllDrafts())
	if names := slices.Sorted(maps.Keys(drafts)); !slices.Equal(names, []string{"shop@prod", "shop@staging", "wiki"}) {
		t.Errorf("the drafts are %q", names)
	}
	onlyStaging := r.commit(nil, map[string]string{"deployments/wiki/env/staging/.env": "A=1\n"})
	root := rig.Must[*signing.Commit](t)(signing.ReadCommit(r.source, onlyStaging)).Tree
	if wiki := rig.Must[map[string]Draft](t)(c.Drafts(root))["wiki"]; !wiki.OnlyIfRunning || wiki.String() != "wiki" {
		t.Errorf("after the folder has gained env/staging, the draft for production is %+v", wiki)
	}
	if missing := drafts["shop@prod"].MissingPrivileges(); !slices.Equal(missing, []string{"privileged"}) {
		t.Errorf("the draft lacks %q", missing)
	}
}
