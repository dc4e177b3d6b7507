package verifier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// delegating is a trust.yaml in which root is alice, and the bot bob may change cluster.yaml.
const delegating = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {class: bot, keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], signers: [alice], approvals: 1}
  - {paths: ["cluster.yaml"], signers: [bob], approvals: 1}
`

// clusterFile returns a cluster.yaml with a node label and, unless version is empty, both guarded
// sections.
func clusterFile(zone, version string) map[string]string {
	text := fmt.Sprintf("nodes: {n1: {labels: {zone: %q}}}\n", zone)
	if version != "" {
		text += fmt.Sprintf("upgrade: {version: %s, url: \"https://example.invalid/jacod\", sha256: {amd64: %s}}\n", version, strings.Repeat("a", 64)) +
			"backup: {targets: {mine: {path: /tmp/elsewhere}}, cluster: {schedule: \"* * * * *\"}}\n"
	}
	return map[string]string{"cluster.yaml": text}
}

// withOldRules makes the node look like one that an earlier release initialized.
func (b *bench) withOldRules() *bench {
	b.t.Helper()
	b.setRules(signing.RulesWholeFile)
	return b
}

func (b *bench) delegate() (bob *rig.Key) {
	b.t.Helper()
	b.claimWithEvidence(b.commit(b.alice, map[string]string{"keys/bob.pub": b.mallory.Public, "trust.yaml": delegating}))
	return b.mallory
}

func (b *bench) raiseFormat() {
	b.t.Helper()
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatNewest})
	b.verifyAll()
}

// wantCluster checks the cluster.yaml in force, and that the node followed the last claim.
func (b *bench) wantCluster(zone, version string) {
	b.t.Helper()
	c, have := b.View().Cluster, ""
	if c.Upgrade != nil {
		have = c.Upgrade.Version
	}
	if c.Nodes["n1"].Labels["zone"] != zone || have != version || (c.Backup != nil) != (version != "") || b.Record().Refusal != nil {
		b.t.Fatalf("in force: %+v with version %q, want zone %q and version %q; refusal %+v", c, have, zone, version, b.Record().Refusal)
	}
}

func (b *bench) status() *status.Status {
	return diagnosis.Build(diagnosis.Input{Snapshot: b.state.Read(), View: b.View(), Now: b.now, Soft: diagnosis.Soft{Quorum: true}})
}

func TestDelegatedClusterFile(t *testing.T) {
	b := newBench(t)
	bob := b.delegate()
	b.claimWithEvidence(b.commit(bob, clusterFile("a", "")))
	change := b.commit(bob, clusterFile("b", "v9"))
	b.claimWithEvidence(change)
	b.wantCluster("a", "")
	if !b.View().GuardBackupSecrets {
		t.Error("the secrets of backup are not guarded against the delegate")
	}
	if p := b.status().Sync.Pending; len(p) != 1 || !strings.Contains(p[0].Reason, "waiting for alice") || p[0].Command == "" {
		t.Errorf("pending: %+v", p)
	}
	b.tag(b.alice, "approve/cluster/1", change)
	b.claimWithEvidence(change)
	b.wantCluster("b", "v9")
	b.claimWithEvidence(b.commit(bob, clusterFile("c", "v9")))
	b.wantCluster("c", "v9")
	b.follower(t).wantCluster("c", "v9")
}

func TestSectionsAfterUpgrade(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	lagging := b.follower(t).withOldRules()
	bob := b.delegate()
	old := b.commit(bob, clusterFile("a", "v1"))
	b.claimWithEvidence(old)
	b.wantCluster("a", "v1")
	early := b.join(t, rig.Must[[]byte](t)(b.Checkpoint(b.state.Read())))

	b.raiseFormat()
	b.wantCluster("a", "v1")
	w := strings.Join(b.status().Cluster.Warnings, "\n")
	if !strings.Contains(w, "cluster.yaml needs a new approval") || !strings.Contains(w, "jaco audit review cluster --sign") {
		t.Errorf("warnings after the format is raised: %q", w)
	}
	b.claimWithEvidence(b.commit(bob, clusterFile("b", "v1")))
	b.tag(b.alice, "approve/cluster/1", b.Record().Position.Commit)
	b.claimWithEvidence(b.Record().Position.Commit)
	b.claimWithEvidence(b.commit(bob, clusterFile("c", "v2")))

	late := b.join(t, rig.Must[[]byte](t)(b.Checkpoint(b.state.Read())))
	for _, node := range []*bench{lagging, early, late} {
		node.install(b)
	}
	for _, node := range []*bench{b, lagging, early, late} {
		node.wantCluster("b", "v1")
		warnings := slices.DeleteFunc(node.status().Cluster.Warnings, func(w string) bool {
			return strings.HasPrefix(w, "the backups have no recovery keys")
		})
		if _, refusals := node.lastEntry(); refusals > 0 || len(warnings) > 0 || len(node.View().Pending) != 1 {
			t.Errorf("%d refusals, warnings %q, pending %+v", refusals, warnings, node.View().Pending)
		}
	}
}

// TestLeaderCannotChooseOldRules offers a node a claim that is valid only under the old rules.
func TestLeaderCannotChooseOldRules(t *testing.T) {
	for name, offer := range map[string]func(node, leader *bench){
		"in the log": func(node, leader *bench) { node.replay(leader.log[len(leader.log)-2:]...); node.verifyAll() },
		"in a snapshot without the format, after a restart": func(node, leader *bench) { node.reopen(); node.install(leader) },
	} {
		t.Run(name, func(t *testing.T) {
			leader := newBenchAt(t, cluster.FormatRelease1)
			node := leader.follower(t).withOldRules()
			bob := leader.delegate()
			node.catchUp(leader)
			node.raiseFormat()
			leader.claim(leader.commit(bob, clusterFile("a", "v9")), nil)
			leader.wantCluster("a", "v9")
			offer(node, leader)
			if refusal := node.Record().Refusal; refusal == nil || refusal.Reason != ReasonDigest || node.View().Cluster.Upgrade != nil {
				t.Errorf("refusal %+v, upgrade %+v", refusal, node.View().Cluster.Upgrade)
			}
		})
	}
}

// TestSectionOfInvalidFile covers a guarded section that was accepted under the old rules but never
// took effect.
func TestSectionOfInvalidFile(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	bob := b.delegate()
	b.claimWithEvidence(b.commit(bob, clusterFile("a", "")))
	b.claimWithEvidence(b.commit(bob, clusterFile("not a label", "v9")))
	b.raiseFormat()
	fixed := b.commit(bob, clusterFile("b", "v9"))
	b.claimWithEvidence(fixed)
	b.wantCluster("a", "")
	if view := b.View(); view.ClusterInvalid == nil || len(view.Outdated) != 1 || view.Outdated[0].Command == "" {
		t.Fatalf("invalid %+v, outdated %+v", view.ClusterInvalid, view.Outdated)
	}
	b.tag(b.alice, "approve/cluster/1", fixed)
	b.claimWithEvidence(fixed)
	b.wantCluster("b", "v9")
}

func TestTagClearsStanding(t *testing.T) {
	for axis, compromised := range map[status.SyncAxis]bool{status.AxisPolicyOutdated: false, status.AxisSuspect: true} {
		t.Run(string(axis), func(t *testing.T) {
			b, bob := withTeam(t)
			b.claimWithEvidence(b.deploy(bob, "blog", "nginx:1"))
			before := b.View().Deployments["blog"]
			revoked := fmt.Sprintf("revoked: [{key: %q, compromised: %t}]\n", before.Signers[0].Key, compromised)
			tip := b.commit(b.alice, map[string]string{"trust.yaml": strings.Replace(team, "version: 2", "version: 3", 1) + revoked})
			b.tag(bob, "approve/blog/1", tip)
			b.claimWithEvidence(tip)
			st := b.status()
			if d, o := st.Deployments[0], st.Sync.Outdated; d.Sync != axis || len(o) != 1 || o[0].Sync != axis ||
				!strings.Contains(o[0].Command, tip.String()) || !strings.HasSuffix(d.Reason, "\n"+o[0].Review) {
				t.Fatalf("deployment %+v, outdated %+v", d, o)
			}

			b.tag(b.alice, "approve/blog/2", tip)
			if e, err := b.Evaluate(b.objectsOf(), tip, b.tags); err != nil || !e.Moved() {
				t.Fatalf("the tag gives nothing to claim (%v)", err)
			}
			b.claimWithEvidence(tip)
			for _, node := range []*bench{b, b.follower(t)} {
				after := node.View().Deployments["blog"]
				if after.Outdated != nil || len(node.View().Outdated) > 0 || after.Signers[0].Signer != "alice" ||
					after.Revision != before.Revision || after.Claim != before.Claim || after.Previous != nil {
					t.Errorf("after the tag: %+v", after)
				}
			}
			if e, err := b.Evaluate(b.objectsOf(), tip, b.tags); err != nil || e.Moved() {
				t.Errorf("the tag is claimed again (%v)", err)
			}
		})
	}
}

func TestSuspectSurvivesChangeOfAnotherFile(t *testing.T) {
	b, bob := withTeam(t)
	b.claimWithEvidence(b.deploy(bob, "blog", "nginx:1"))
	revoked := fmt.Sprintf("revoked: [{key: %q, compromised: true}]\n", b.View().Deployments["blog"].Signers[0].Key)
	b.claimWithEvidence(b.commit(b.alice, map[string]string{"trust.yaml": strings.Replace(team, "version: 2", "version: 3", 1) + revoked}))
	b.claimWithEvidence(b.commit(b.alice, map[string]string{"deployments/blog/README": "unrelated"}))
	if o := b.View().Outdated; len(o) != 1 || !o[0].Suspect || o[0].Command == "" {
		t.Errorf("outdated: %+v", o)
	}
}

func TestTagDoesNotRestorePrivilege(t *testing.T) {
	b := newBench(t)
	allow := "allow: [{deployment: blog, privileges: [privileged]}]\n"
	b.claimWithEvidence(b.commit(b.alice, map[string]string{"trust.yaml": strings.Replace(trustText, "version: 1", "version: 2", 1) + allow}))
	b.claimWithEvidence(b.deploy(b.alice, "blog", "nginx:1\n    privileged: true"))
	tip := b.commit(b.alice, map[string]string{"trust.yaml": strings.Replace(trustText, "version: 1", "version: 3", 1)})
	b.tag(b.alice, "approve/blog/1", tip)
	b.claimWithEvidence(tip)
	d := b.status().Deployments[0]
	if d.Sync != status.AxisPolicyOutdated || strings.Contains(d.Reason, "git tag") ||
		!strings.Contains(d.Reason, "`allow` entry") || !strings.Contains(d.Reason, "an approval does not lift") {
		t.Errorf("deployment %+v", d)
	}
}
