package commands

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func checkStatus(f *fleet) {
	running := f.containers()
	for _, unit := range f.deployments {
		r := f.try(f.alice, "jaco status --exit-code -o json "+f.name(unit))
		d := decode[status.Deployment](f, r)
		if isSynced := f.deployment(unit).Sync == status.AxisSynced; d.Name != unit || isSynced != (r.code == 0) {
			f.t.Errorf("want %s, which is synced: %t\n%s", unit, isSynced, r)
		}
		f.wantText(r, running[unit+"/web"].ID)
	}
}

func (f *fleet) webReplica(unit string) status.Replica {
	for _, s := range f.deployment(unit).Services {
		if s.Name == "web" {
			return s.Replicas[0]
		}
	}
	f.t.Fatalf("%s has no service web", unit)
	return status.Replica{}
}

func checkLogs(f *fleet) {
	for _, unit := range f.deployments {
		f.wantText(f.run(f.alice, "jaco status logs -o json "+f.name(unit)), f.webReplica(unit).ID)
	}
}

// checkUsage checks only the selected deployment, because the node takes its first sample after a minute.
func checkUsage(f *fleet) {
	for _, unit := range f.deployments {
		r := f.run(f.alice, "jaco status usage -o json "+f.name(unit))
		f.wantSame("the deployments", []string{decode[status.Usage](f, r).Deployment}, []string{unit}, r)
	}
}

func checkEvents(f *fleet) { checkEntries(f, "jaco status events") }
func checkAudit(f *fleet)  { checkEntries(f, "jaco audit") }

// checkEntries checks that a deployment's audit entries name the revision that runs.
func checkEntries(f *fleet, command string) {
	for _, unit := range f.deployments {
		f.wantText(f.run(f.alice, command+" -o json --deployment "+f.name(unit)), f.deployment(unit).Revision, fmt.Sprintf("%q", unit))
	}
}

func checkAuditShow(f *fleet) {
	for _, unit := range f.deployments {
		f.wantText(f.run(f.alice, "jaco audit show -o json "+f.deployment(unit).Revision), fmt.Sprintf("%q", unit))
	}
}

func checkAuditTrace(f *fleet) {
	for _, unit := range f.deployments {
		replica := f.webReplica(unit)
		r := f.run(f.alice, "jaco audit trace "+replica.ContainerID)
		f.wantText(r, replica.Revision[:12])
		for _, p := range f.approvers {
			f.wantText(r, p.key.Name)
		}
	}
}

// checkToken issues a token for each deployment, and reads the status with it.
func checkToken(f *fleet) {
	remote := fmt.Sprintf("%q --server %s --token-file ~/token", rig.Must[string](f.t)(rig.Bin("jaco")), f.node.Server())
	for _, unit := range f.deployments {
		f.run(f.alice, "(umask 077; jaco bootstrap token --read --owner alice --deployment "+f.name(unit)+" >~/token)")
		r := f.run(f.alice, remote+" status -o json")
		var visible []string
		for _, d := range decode[status.Status](f, r).Deployments {
			visible = append(visible, d.Name)
		}
		f.wantSame("the token's deployments", []string{unit}, visible, r)
	}
	if f.isSigner("mallory") {
		f.t.Error("a token's owner need not be in the policy in force")
	}
}

// isSigner reports whether the node accepts a person as the owner of a token.
func (f *fleet) isSigner(name string) bool {
	return f.try(f.alice, "jaco bootstrap token --read --owner "+name).code == 0
}

// checkVerify verifies a history that ends with a commit that only tags have approved.
func checkVerify(f *fleet) {
	head := f.CommitAs(nil, map[string]string{"deployments/blog/notes.md": fmt.Sprintln("Note", f.next())})
	f.Push()
	for _, p := range f.approvers {
		f.pushTag(p, "approve/blog", head)
	}
	f.waitUntil("blog to run the tagged commit", func(*status.Status) bool { return f.deployment(blog).Revision == head })
	f.wantVerified("--repo .")

	r := f.run(f.alice, "jaco audit verify")
	_, claims, _ := strings.Cut(r.stdout, "SIGNED BY")
	_, last, _ := strings.Cut(claims, head[:12])
	for _, name := range f.deployment(blog).Signers {
		if !strings.Contains(last, name) {
			f.t.Errorf("the claims for %.12s do not name %s, who approved it by tag:\n%s", head, name, r)
		}
	}
	if strings.Contains(claims, "mallory") {
		f.t.Errorf("the stranger is listed as a signer:\n%s", r)
	}
}

func checkBundle(f *fleet) {
	f.run(f.alice, "jaco audit export --output ~/bundle")
	f.wantVerified("--bundle ~/bundle")
}

func (f *fleet) wantVerified(flags string) {
	f.t.Helper()
	st := f.node.Status()
	for _, name := range st.Cluster.Environments {
		flags += " --environment " + name
	}
	r := f.run(f.alice, fmt.Sprintf("jaco audit verify -o json --anchor %s --ca-hash %s %s", f.Anchor, st.Keys.CA.Hash, flags))
	report := decode[proof.BundleReport](f, r)
	if report.Accepted.String() != st.Sync.Accepted || len(report.Warnings) > 0 {
		f.t.Errorf("the report ends at %s with the warnings %q, and the node has accepted %s", report.Accepted, report.Warnings, st.Sync.Accepted)
	}
	f.wantSame("the environments", report.Environments, st.Cluster.Environments, r.line)
	for _, request := range report.Requests {
		if !request.Verified {
			f.t.Errorf("the node has accepted the tag %s, which is not verified: %s", request.Tag, request.Problem)
		}
	}
}
