package verifier

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// twoTeams is a trust policy in which bob may change every deployment except old, which needs
// alice.
const twoTeams = `version: %d
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
  - {paths: ["deployments/old/**"], signers: [alice], approvals: 1}
`

// newTeams returns a bench with the policy twoTeams and the deployments old and keep, each with a
// volume.
func newTeams(t *testing.T) (b *bench, bob *rig.Key) {
	b = newBench(t)
	bob = b.mallory
	b.claim(b.commit(b.alice, map[string]string{"trust.yaml": fmt.Sprintf(twoTeams, 2), "keys/bob.pub": bob.Public}), nil)
	b.claim(b.commit(b.alice, map[string]string{"deployments/old/compose.yaml": volumeFile(""), "deployments/keep/compose.yaml": volumeFile("")}), nil)
	return b, bob
}

// volumeOf returns the Docker name of a deployment's volume "data". If the deployment is invalid,
// it returns the reason instead.
func (b *bench) volumeOf(name string) string {
	b.t.Helper()
	a := b.View().Deployments[name]
	switch {
	case a == nil:
		return "gone"
	case a.Invalid != nil:
		return a.Invalid.Reason
	}
	return a.Desired.EngineVolume("data")
}

func (b *bench) wantVolume(when, name, part string) {
	b.t.Helper()
	if got := b.volumeOf(name); !strings.Contains(got, part) {
		b.t.Errorf("%s: %s has %q, want %q", when, name, got, part)
	}
}

// TestTakeOver checks that taking over another team's volume needs a signer who could have changed
// that team's deployment, and that the new owner then keeps the volume.
func TestTakeOver(t *testing.T) {
	const file, from = "deployments/new/compose.yaml", "x-jaco-from: old/data"
	b, bob := newTeams(t)
	b.claim(b.commit(bob, map[string]string{file: volumeFile(from)}), nil)
	b.wantVolume("while old runs", "new", `deployments/new/compose.yaml:6: volumes.data.x-jaco-from: refused: this deployment takes over the volume "old/data"`)
	b.remove("deployments/old")
	b.claim(b.deploy(b.alice, "blog", "blog:1"), nil)
	b.wantVolume("by bob alone", "new", "and then ask alice to add the line; or a root signer can grant it with this `allow` entry")
	b.claim(b.commit(b.alice, map[string]string{"deployments/new/notes": "harmless"}), nil)
	b.wantVolume("with another file by alice", "new", "refused")
	b.claim(b.commit(bob, map[string]string{file: volumeFile(from) + "# again\n", "deployments/new/notes": "by bob"}), nil)
	b.wantVolume("by bob again", "new", "refused")

	b.claim(b.commit(b.alice, map[string]string{file: volumeFile(from) + "# by alice\n"}), nil)
	b.wantVolume("with an unrelated edit by alice", "new", "refused")

	b.claim(b.commit(bob, map[string]string{file: volumeFile("")}), nil)
	b.claim(b.commit(b.alice, map[string]string{file: volumeFile(from)}), nil)
	b.wantVolume("signed by alice", "new", "jaco_old_data")
	b.claim(b.commit(bob, map[string]string{file: strings.Replace(volumeFile(from), "web:1", "web:2", 1)}), nil)
	b.wantVolume("changed by bob", "new", "jaco_old_data")
	if b.image("new") != "web:2" {
		t.Errorf("new runs %s", b.image("new"))
	}
	b.claim(b.commit(b.alice, map[string]string{"trust.yaml": fmt.Sprintf(twoTeams, 3)}), nil)
	b.open()
	b.verifyAll()
	if a := b.View().Deployments["new"]; a.Outdated != nil || b.volumeOf("new") != "jaco_old_data" {
		t.Errorf("after a trust change and a restart new is %+v", a)
	}

	b.remove("deployments/new")
	b.claim(b.deploy(bob, "blog", "blog:2"), nil)
	b.claim(b.commit(bob, map[string]string{file: volumeFile(from)}), nil)
	b.wantVolume("after its removal is reverted", "new", "jaco_old_data")
}

func TestTakeOverByPrivilege(t *testing.T) {
	b, bob := newTeams(t)
	b.remove("deployments/old")
	b.claim(b.deploy(b.alice, "blog", "blog:1"), nil)
	b.claim(b.commit(bob, map[string]string{"deployments/new/compose.yaml": volumeFile("x-jaco-from: old/data")}), nil)
	b.wantVolume("by bob", "new", "refused")
	b.claim(b.commit(b.alice, map[string]string{
		"trust.yaml": fmt.Sprintf(twoTeams, 3) + "allow:\n  - {deployment: new, privileges: [\"volume:jaco_old_data\"]}\n",
	}), nil)
	b.wantVolume("allowed by root", "new", "jaco_old_data")
}

// TestRestoreIntoAnotherDeployment checks that each restore of another team's backup needs that
// team's approval, and that later changes to the file do not.
func TestRestoreIntoAnotherDeployment(t *testing.T) {
	const file = "deployments/new/compose.yaml"
	restore := func(backup string) string {
		return volumeFile("x-jaco-restore: {backup: " + backup + ", volume: old/data}")
	}
	b, bob := newTeams(t)
	b.claim(b.commit(bob, map[string]string{file: restore("latest")}), nil)
	b.wantVolume("by bob", "new", `refused: this deployment restores a backup of the volume "old/data"`)
	b.claim(b.commit(bob, map[string]string{file: volumeFile("")}), nil)
	b.claim(b.commit(b.alice, map[string]string{file: restore("latest")}), nil)
	b.claim(b.commit(bob, map[string]string{file: strings.Replace(restore("latest"), "web:1", "web:2", 1)}), nil)
	b.wantVolume("approved by alice, changed by bob", "new", "jaco_new_data.latest-")
	if b.image("new") != "web:2" {
		t.Errorf("new runs %s", b.image("new"))
	}
	b.claim(b.commit(bob, map[string]string{file: restore("2026-12-19T03:15")}), nil)
	b.wantVolume("another backup by bob", "new", "refused")
}

// TestTakeOverOnward checks that a volume's current owner can pass it on, although it is named
// after another team's deployment.
func TestTakeOverOnward(t *testing.T) {
	b, bob := newTeams(t)
	b.remove("deployments/old")
	b.claim(b.commit(b.alice, map[string]string{"deployments/mid/compose.yaml": volumeFile("x-jaco-from: old/data")}), nil)
	b.wantVolume("renamed once", "mid", "jaco_old_data")
	b.remove("deployments/mid")
	b.claim(b.commit(bob, map[string]string{"deployments/new/compose.yaml": volumeFile("x-jaco-from: mid/data")}), nil)
	b.wantVolume("by its second name", "new", "write `x-jaco-from: old/data`")
	b.remove("deployments/new")
	b.claim(b.commit(b.alice, map[string]string{"deployments/mid/compose.yaml": volumeFile("x-jaco-from: old/data")}), nil)
	b.remove("deployments/mid")
	b.claim(b.commit(bob, map[string]string{"deployments/new/compose.yaml": volumeFile("x-jaco-from: old/data")}), nil)
	b.wantVolume("by its first name", "new", "jaco_old_data")
}

// TestNoRollbackToTakenOverVolume checks that a failed rollout cannot roll back to a revision whose
// volume another deployment now uses.
func TestNoRollbackToTakenOverVolume(t *testing.T) {
	b, _ := newTeams(t)
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/old/compose.yaml": "services: {web: {image: \"web:2\"}}\n", "deployments/new/compose.yaml": volumeFile("x-jaco-from: old/data"),
	}), nil)
	b.wantVolume("handed over in one commit", "new", "jaco_old_data")
	if previous := b.View().Deployments["old"].Previous; previous == nil || previous.NoReturn != "deployment new has taken over its volume data" {
		t.Errorf("old can go back to %+v", previous)
	}
}

// TestLeftVolumes checks that the volumes of a renamed folder are reported and not pruned, until
// the compose file states what should happen to them.
func TestLeftVolumes(t *testing.T) {
	const flagged = "x-jaco-prune: true"
	type change struct {
		remove string
		files  map[string]string
	}
	file := func(name, more string) map[string]string {
		return map[string]string{"deployments/" + name + "/compose.yaml": volumeFile(more)}
	}
	rename := change{"old", file("new", flagged)}
	for name, c := range map[string]struct {
		changes []change
		left    string
		pruned  string
	}{
		"renamed":                        {[]change{rename}, "new data old jaco_old_data", ""},
		"and something else later":       {[]change{rename, {"", file("blog", "")}}, "new data old jaco_old_data", ""},
		"renamed with x-jaco-from":       {[]change{{"old", file("new", "x-jaco-from: old/data")}}, "", ""},
		"told later":                     {[]change{rename, {"", file("new", "x-jaco-from: old/data")}}, "", ""},
		"begins empty":                   {[]change{{"old", file("new", "x-jaco-from: none")}}, "", ""},
		"the old one is back":            {[]change{rename, {"", file("old", flagged)}}, "", ""},
		"the new one goes":               {[]change{rename, {"new", file("keep", "x-jaco-home: n1")}}, "", "jaco_new_data"},
		"another volume":                 {[]change{{"old", map[string]string{"deployments/new/compose.yaml": strings.ReplaceAll(volumeFile(""), "data", "files")}}}, "new files old jaco_old_data", ""},
		"nothing comes":                  {[]change{{"old", file("keep", "x-jaco-home: n1")}}, "", "jaco_old_data"},
		"renamed twice":                  {[]change{rename, {"new", file("newer", "")}}, "newer data old jaco_old_data; newer data new jaco_new_data", ""},
		"broken at first, and then good": {[]change{{"old", map[string]string{"deployments/new/compose.yaml": "services: x\n"}}, {"", file("new", "")}}, "new data old jaco_old_data", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.claim(b.commit(b.alice, map[string]string{"deployments/old/compose.yaml": volumeFile(flagged), "deployments/keep/compose.yaml": volumeFile("")}), nil)
			for _, change := range c.changes {
				if change.remove != "" {
					b.remove("deployments/" + change.remove)
				}
				b.claim(b.commit(b.alice, change.files), nil)
			}
			for _, when := range []string{"at once", "after a restart"} {
				var left, pruned []string
				for _, l := range b.View().LeftVolumes {
					left = append(left, strings.Join([]string{l.Deployment, l.Volume, l.From, l.DockerName}, " "))
				}
				for _, p := range b.View().Prune {
					pruned = append(pruned, p.DockerName)
				}
				if strings.Join(left, "; ") != c.left || strings.Join(pruned, "; ") != c.pruned {
					t.Errorf("%s: left %q, want %q; pruned %q, want %q", when, left, c.left, pruned, c.pruned)
				}
				b.open()
				b.verifyAll()
			}
		})
	}
}

// TestPruneOfATakenVolume checks that a volume that was taken over is also pruned under its
// original deployment, which its labels may still name.
func TestPruneOfATakenVolume(t *testing.T) {
	b, _ := newTeams(t)
	b.remove("deployments/old")
	b.claim(b.commit(b.alice, map[string]string{"deployments/new/compose.yaml": volumeFile("x-jaco-from: old/data, x-jaco-prune: true")}), nil)
	b.remove("deployments/new")
	b.claim(b.deploy(b.alice, "keep", "web:2"), nil)
	var got []string
	for _, p := range b.View().Prune {
		got = append(got, p.Deployment+" "+p.Volume+" "+p.DockerName)
	}
	if diff := cmp.Diff([]string{"new data jaco_old_data", "old data jaco_old_data"}, got); diff != "" {
		t.Errorf("prune (-want +got):\n%s", diff)
	}
}

// commitMessage creates a signed commit with the given message.
func (b *bench) commitMessage(key *rig.Key, message string) signing.Hash {
	b.t.Helper()
	text := rig.Must[string](b.t)(b.repo.CommitFiles(b.t.Context(), map[string]string{"README": message}, rig.CommitOptions{Message: message, Key: key, Date: b.now}))
	return rig.Must[signing.Hash](b.t)(signing.ParseHash(text))
}

// TestGiveUps checks that the volume copies that a root signer gave up appear in the view and in
// checkpoints, and that an ineffective Give-Up trailer is reported.
func TestGiveUps(t *testing.T) {
	b, bob := newTeams(t)
	first := b.commitMessage(b.alice, "Give up\n\nGive-Up: n3/old_data n3/keep_data")
	b.claim(first, nil)
	index := b.View().ClaimIndex
	second := b.commitMessage(b.alice, "Again\n\nGive-Up: n3/jaco_old_data")
	b.claim(second, nil)
	want := []verified.GiveUp{
		{Node: "n3", Volume: "jaco_keep_data", Commit: first, ClaimIndex: index, Date: b.now},
		{Node: "n3", Volume: "jaco_old_data", Commit: second, ClaimIndex: b.View().ClaimIndex, Date: b.now},
	}
	if index == b.View().ClaimIndex {
		t.Fatal("both claims have one index")
	}
	wrong := b.commitMessage(bob, "Mine\n\nGive-Up: n3/old_data")
	b.claim(wrong, nil)
	for _, when := range []string{"at once", "after a restart"} {
		if diff := cmp.Diff(want, b.View().GiveUps); diff != "" {
			t.Errorf("%s given up (-want +got):\n%s", when, diff)
		}
		problems := b.View().GiveUpProblems
		if len(problems) != 1 || problems[0].Commit != wrong || !problems[0].At.Equal(b.now) || !strings.Contains(problems[0].Reason, "root") {
			t.Errorf("%s problems %+v", when, problems)
		}
		b.open()
		b.verifyAll()
	}
	checkpoint := rig.Must[[]byte](t)(b.Checkpoint(b.state.Read()))
	if c, err := decodeCheckpoint(checkpoint, CheckpointHash(checkpoint)); err != nil || len(c.Record.GiveUps) != 2 || c.Record.GiveUpProblems != nil {
		t.Errorf("a node that joins knows %+v, %v", c, err)
	}
	b.claim(b.commitMessage(b.alice, "Better\n\nGive-Up: n4/old_data"), nil)
	if len(b.View().GiveUpProblems) != 0 || len(b.View().GiveUps) != 3 {
		t.Errorf("after the right word: %+v, %+v", b.View().GiveUpProblems, b.View().GiveUps)
	}
}

// TestGiveUpsAreBounded checks that only the newest entries are kept.
func TestGiveUpsAreBounded(t *testing.T) {
	r := &Record{}
	for i := range maxGiveUps + 5 {
		r.addGiveUps(&signing.Verdict{GiveUps: []signing.GiveUp{{Node: "n1", Volume: fmt.Sprint("v", i)}}}, uint64(i), time.Time{})
	}
	if len(r.GiveUps) != maxGiveUps || r.GiveUps[0].Volume != "v5" || r.GiveUps[maxGiveUps-1].ClaimIndex != maxGiveUps+4 {
		t.Errorf("%d, from %+v", len(r.GiveUps), r.GiveUps[0])
	}
}

// TestRecordOmitsEmptyVolumeLists checks that empty volume lists are omitted from the encoded
// record, so that older versions can read its checkpoint.
func TestRecordOmitsEmptyVolumeLists(t *testing.T) {
	record := sampleRecord()
	record.GiveUps, record.GiveUpProblems, record.LeftVolumes = nil, nil, nil
	text := string(rig.Must[[]byte](t)(json.Marshal(record)))
	for _, field := range []string{"give_up", "left_volumes"} {
		if strings.Contains(text, field) {
			t.Errorf("%s stands in it", field)
		}
	}
}
