package plan_test

import (
	"cmp"
	"context"
	"net"
	"path"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// reportingNode adds the problems of one deployment to the status of a verifying node.
type reportingNode struct {
	*clitest.VerifyingNode
	reported status.Deployment // guarded by mu
}

func serveReports(m *clitest.Team) *reportingNode {
	n := &reportingNode{VerifyingNode: m.Node}
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	listener := rig.Must[net.Listener](m.T)(net.Listen("unix", m.Socket))
	m.Background(func(ctx context.Context) error { return server.Serve(ctx, listener) })
	return n
}

func (n *reportingNode) report(name string, sync status.SyncAxis, waits ...verified.Verdict) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	n.reported = status.Deployment{Name: name, Sync: sync, Target: n.At.Commit.String(), DataWaits: waits}
	if sync == status.AxisInvalid && len(waits) == 0 {
		n.reported.Target = "" // an invalid revision never becomes the target
	}
}

func (n *reportingNode) StatusOf([]string) *status.Status { return n.Status() }

func (n *reportingNode) Status() *status.Status {
	st := n.VerifyingNode.Status()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	for i, p := range n.Pending {
		st.Sync.Pending[i].Invalid = p.Invalid
	}
	if i := slices.IndexFunc(st.Deployments, func(d status.Deployment) bool { return d.Name == n.reported.Name }); i >= 0 {
		d := &st.Deployments[i]
		d.Revision = cmp.Or(n.reported.Revision, d.Revision)
		d.Sync, d.Target, d.DataWaits, d.Folder = n.reported.Sync, n.reported.Target, n.reported.DataWaits, n.At.Units[d.Name].Folder
	}
	return st
}

func TestStatusPatchEndsAHold(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			node, flags, target := serveReports(m), "", "shop"
			if l.environments != nil {
				flags, target = "--environment prod --environment staging", "shop@staging"
			}
			m.Sh(renameVolume + "$(find deployments/shop/" + path.Dir(l.edited) + " -name 'compose*.yaml')")
			waits := m.OfflinePlan(flags).DataWaits
			wait := waits[len(waits)-1]
			m.As("alice").Sh("git commit -qam Rename")
			m.Push()
			node.report(wait.Deployment, status.AxisHeld, wait.Verdict)
			wantParts(t, m.Run("", "status "+target), "jaco status "+target+" --patch")
			wantParts(t, m.Run("", "status "+target+" -o json"), "!--patch")
			m.WantNoPatch("status "+target+" --patch --wait", "cannot be combined")

			m.Sh("git checkout -q HEAD~")
			m.WantNoPatch("status "+target+" --patch", "this clone is behind", "git pull")
			m.Sh("git checkout -q main")

			patch, notes := m.ApplyPatch("status " + target + " --patch")
			wantParts(t, patch, "deployments/shop/"+l.edited, "!env/prod")
			if left := m.OfflinePlan(flags + " --base HEAD~").DataWaits; len(left) != len(waits)-1 {
				t.Errorf("the waits %+v remain", left)
			}
			m.SignPrinted(notes)
			m.WantNoPatch("status "+target+" --patch", "commit and push")
		})
	}
}

func TestStatusPatchFixesPushedMistakesInTheTrustPolicy(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	node := serveReports(m)
	m.As("root").Edit("trust.yaml", "s/bob, carol/bob, erin/").Push()
	m.WantWaiting(signing.TrustUnit)
	wantParts(t, m.Run("", "status"), "jaco status trust --patch")
	named, _ := m.Streams("status trust --patch")
	patch, notes := m.ApplyPatch("status --patch")
	if named != patch {
		t.Errorf("status trust --patch printed:\n%s", named)
	}
	m.SignPrinted(notes)
	m.WantWaiting()

	m.As("alice").Edit("deployments/shop/compose.yaml", `s/^    image: .*/&\n    pid: host/`).Push()
	node.report("shop", status.AxisPolicyOutdated) // a withdrawn privilege is no mistake
	m.WantNoPatch("status shop --patch")
	node.report("shop", status.AxisInvalid)
	wantParts(t, m.Run("", "status shop"), "jaco status shop --patch")
	patch, notes = m.ApplyPatch("status shop --patch")
	wantParts(t, patch, "+version: 3", "pid:host")
	m.As("root").SignPrinted(notes)
	m.WantWaiting()
	wantCleanPlan(m)
}

func TestStatusPatchDistrustsTheNode(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	node := serveReports(m)
	report := func(r verified.Remedy) {
		node.report("shop", status.AxisInvalid, verified.Verdict{Problem: "waits\x1b[2J", Remedies: []verified.Remedy{r}})
	}
	set := func(key, value string) verified.Remedy {
		return verified.Remedy{Purpose: "fix it", File: "trust.yaml", Volume: "data", Set: []verified.Setting{{Key: key, Value: value}}}
	}
	for _, r := range []verified.Remedy{
		set("driver_opts", "{type: none, o: bind, device: /}"), set("x-jaco-prune", "true"), set("name", "a\nservices: {}"),
		set("name", "${SECRET}"), set("x-jaco-from", "shop/a # b"), set("x-jaco-restore", `{backup: "2026-01-02T03:04"} # text`),
		set("x-jaco-restore", `{backup: "2026-01-02T03:04", other: 1}`), set("x-jaco-backup", "!reset null"),
		{Volume: "data", Remove: []string{"x-jaco-backup"}}, {Volume: "other", Set: []verified.Setting{{Key: "name", Value: "a"}}},
	} {
		report(r)
		m.WantNoPatch("status shop --patch --choose 1", "!\x1b")
	}
	for _, r := range []verified.Remedy{ // the node does not admit that these hide data
		set("x-jaco-from", "none"), set("x-jaco-restore", "none"), set("x-jaco-restore", `{backup: "2026-01-02T03:04"}`), set("x-jaco-home", "node-2"),
	} {
		report(r)
		m.WantNoPatch("status shop --patch", "may no longer see", "--choose NUMBER", "!\x1b")
	}
	report(set("name", "secret_data"))
	patch, notes := m.ApplyPatch("status shop --patch")
	wantParts(t, patch, "+    name: secret_data", "!trust.yaml")
	wantParts(t, notes, "then needs the privilege volume:secret_data")
}

func TestStatusPatchGrantsOnlyWhatIsApproved(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	node := serveReports(m)
	m.As("alice").Edit(clitest.ShopFile, `s/^    image: .*/&\n    pid: host/`).Push()
	node.report("shop", status.AxisInvalid)
	m.As("erin").Edit(clitest.ShopFile, `s/^    image: .*/&\n    privileged: true/`).Push()
	m.WantWaiting("shop")
	m.As("root").WantNoPatch("status --patch", "leaves out the privilege pid:host for shop", "jaco status shop")
	patch, _ := m.ApplyPatch("status shop --patch")
	wantParts(t, patch, "pid:host", "!privileged")
}
