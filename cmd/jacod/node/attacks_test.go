package node

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// attacksDir holds the corpus. Each case has a folder, with a make.sh that generates its history.
const attacksDir = "../../../signing/testdata/attacks"

// attackCase is a case.yaml. Commits and tags are named by the labels that the
// case's make.sh gave them.
type attackCase struct {
	Title  string       `yaml:"title"`
	Attack string       `yaml:"attack"`
	Why    string       `yaml:"why"`
	Steps  []attackStep `yaml:"steps"`
}

// attackStep is one state of the remote repository and the expected result.
type attackStep struct {
	// Push is the branch's head, and Tags are the refs below refs/tags/.
	Push string            `yaml:"push"`
	Tags map[string]string `yaml:"tags"`
	// At is the time of the log entries. It defaults to attackTime.
	At           time.Time `yaml:"at"`
	attackResult `yaml:",inline"`
	// Legacy is the result under the rules before signing.RulesChanges, if it differs.
	Legacy *attackResult `yaml:"legacy"`
	// Combined is the result with combine_approvals, if it differs.
	Combined *attackResult `yaml:"combined"`
}

// attackResult is the expected result of a step. Runs, Pending and Refused are exhaustive: for
// example, a unit that is not in Runs must run nothing.
type attackResult struct {
	Accepted string `yaml:"accepted"`
	// Policy is the commit whose trust files are in force. It defaults to Accepted.
	Policy  string            `yaml:"policy"`
	Refused *attackRefusal    `yaml:"refused"`
	Pending map[string]string `yaml:"pending"` // pending commit, by unit
	Runs    map[string]string `yaml:"runs"`    // approved revision, by unit
	// Reasons holds a substring of the reason why a unit is pending, by unit.
	Reasons map[string]string `yaml:"reasons"`
	// Invalid lists the units whose approved revision cannot run, so that the previous revision
	// keeps running. Each value is a substring of the reason.
	Invalid map[string]string `yaml:"invalid"`
}

// attackRefusal is an expected refusal. Commit is the bad commit, and Chain the commit that brings
// it into the branch, by default the same. Says is a substring of the refusal's detail.
type attackRefusal struct {
	Commit string         `yaml:"commit"`
	Chain  string         `yaml:"chain"`
	Reason signing.Reason `yaml:"reason"`
	Says   string         `yaml:"says"`
}

// attackTime is one day after the first date in the corpus.
var attackTime = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

// attackCases lists the folders of the corpus.
func attackCases(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(attacksDir, "[0-9]*"))
	check(t, err)
	names := make([]string, len(found))
	for i, path := range found {
		names[i] = filepath.Base(path)
	}
	return names
}

func readAttack(t *testing.T, name string) *attackCase {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(attacksDir, name, "case.yaml"))
	check(t, err)
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	c := &attackCase{}
	if err := decoder.Decode(c); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if c.Title == "" || c.Attack == "" || c.Why == "" || len(c.Steps) == 0 {
		t.Fatalf("%s: a case needs title, attack, why and steps", name)
	}
	return c
}

// TestAttacks sends every case of the corpus through the sync to the verifiers of four nodes: the
// leader, an up-to-date follower, a node that was offline throughout, and a node that joins with a
// token from before the attack. Then a dishonest leader claims the attack anyway. The cases also run
// under the previous rules, because old history must keep its verdicts.
func TestAttacks(t *testing.T) {
	names := attackCases(t)
	if len(names) < 60 {
		t.Errorf("%d cases: want 60 at least", len(names))
	}
	formats := []uint32{cluster.FormatNewest, cluster.FormatRelease3}
	if !testing.Short() {
		formats = append(formats, cluster.FormatRelease4)
	}
	for _, name := range names {
		for _, format := range formats {
			t.Run(fmt.Sprintf("%s/format %d", name, format), func(t *testing.T) {
				t.Parallel()
				playAttack(t, filepath.Join(attacksDir, name, "history.bundle"), format, readAttack(t, name).stepsUnder(cluster.RulesOf(format)))
			})
		}
	}
}

func playAttack(t *testing.T, bundle string, format uint32, steps []attackStep) {
	t.Helper()
	field := unpackAttack(t, bundle)
	field.begin(format)
	for i, step := range steps {
		field.play(fmt.Sprintf("step %d", i+1), step)
	}
	last := steps[len(steps)-1]
	field.catchUpLateNodes(last)
	field.forgeClaim(last)
}

// TestAttacksWithCombinedApprovals regenerates the cases with combine_approvals in their policy. With -short it
// runs the cases that mention a merge.
func TestAttacksWithCombinedApprovals(t *testing.T) {
	needAttackTools(t)
	for _, name := range attackCases(t) {
		if testing.Short() && !strings.Contains(name, "merge") || isCostlyAttack(t, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			generate := exec.CommandContext(t.Context(), filepath.Join(attacksDir, "make.sh"), "-o", dir, name)
			generate.Env = append(generate.Environ(), "JACO_POLICY_LINE=combine_approvals: true")
			if out, err := generate.CombinedOutput(); err != nil {
				t.Fatalf("make.sh: %v\n%s", err, out)
			}
			steps := readAttack(t, name).Steps
			for i, step := range steps {
				if step.Combined != nil {
					steps[i].attackResult = *step.Combined
				}
			}
			playAttack(t, filepath.Join(dir, name+".bundle"), cluster.FormatNewest, steps)
		})
	}
}

func needAttackTools(t *testing.T) {
	t.Helper()
	for _, tool := range []string{"git", "ssh-keygen", "bash", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
}

// isCostlyAttack reports whether a case needs hundreds of signatures, or uses gpg, whose signatures depend on its version.
func isCostlyAttack(t *testing.T, name string) bool {
	t.Helper()
	script, err := os.ReadFile(filepath.Join(attacksDir, name, "make.sh"))
	check(t, err)
	return bytes.Contains(script, []byte("$(seq 5")) || bytes.Contains(script, []byte("use_gpg"))
}

// stepsUnder returns the steps with the results that a version of the rules must give.
func (c *attackCase) stepsUnder(rules signing.Rules) []attackStep {
	steps := slices.Clone(c.Steps)
	for i, step := range steps {
		if step.Legacy != nil && rules < signing.RulesChanges {
			steps[i].attackResult = *step.Legacy
		}
	}
	return steps
}

// blocksSync reports whether a pending unit stalls the sync. A node's record does not list such a
// unit.
func (f *attackFixture) blocksSync(unit string) bool {
	return unit == signing.ReanchorUnit || unit == signing.TrustUnit && f.rules < signing.RulesChanges
}

// TestAttacksAreReproducible regenerates the cases and compares all IDs, to check that the
// committed histories match their scripts. With -short it checks every tenth case.
func TestAttacksAreReproducible(t *testing.T) {
	needAttackTools(t)
	dir := t.TempDir()
	var cheap []string
	for i, name := range attackCases(t) {
		if (!testing.Short() || i%10 == 0) && !isCostlyAttack(t, name) {
			cheap = append(cheap, name)
		}
	}
	make := exec.CommandContext(t.Context(), filepath.Join(attacksDir, "make.sh"), append([]string{"-o", dir}, cheap...)...)
	if out, err := make.CombinedOutput(); err != nil {
		t.Fatalf("make.sh: %v\n%s", err, out)
	}
	for _, name := range cheap {
		committed := bundleRefs(t, filepath.Join(attacksDir, name, "history.bundle"))
		if made := bundleRefs(t, filepath.Join(dir, name+".bundle")); !maps.Equal(committed, made) {
			t.Errorf("%s: make.sh makes\n%v\ncommitted is\n%v\nrun %s/make.sh %s", name, made, committed, attacksDir, name)
		}
	}
}

// bundleRefs returns the IDs in a git bundle, by label.
func bundleRefs(t *testing.T, path string) map[string]string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "git", "bundle", "list-heads", path).Output()
	check(t, err)
	refs := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		id, ref, _ := strings.Cut(strings.TrimSpace(line), " ")
		refs[strings.TrimPrefix(ref, "refs/labels/")] = id
	}
	return refs
}

// play publishes one step, runs the sync and checks the result.
func (f *attackFixture) play(name string, step attackStep) {
	f.t.Helper()
	at := attackTime
	if !step.At.IsZero() {
		at = step.At
	}
	f.clock.set(at)
	f.publish(step)
	head, err := f.syncer.Refresh(f.t.Context())
	if err != nil {
		f.t.Fatalf("%s: the sync returned %v", name, err)
	}
	if head != f.labels[step.Push] {
		f.t.Fatalf("%s: the sync sees %s", name, f.nameOf(head))
	}
	f.want(name+", leader", f.leader, step)
	f.wantRefused(name, step)
	f.follow(f.current)
	f.want(name+", node that is up to date", f.current, step)
}

// catchUpLateNodes applies the whole log on the offline node and the joining node, and checks the
// result.
func (f *attackFixture) catchUpLateNodes(last attackStep) {
	f.t.Helper()
	f.follow(f.behind)
	f.want("node that was behind", f.behind, last)
	f.follow(f.joining)
	f.want("node that joins", f.joining, last)
	for _, n := range []*attackNode{f.current, f.behind, f.joining} {
		if refused, err := n.verifier.Refused(); err != nil || len(refused) > 0 {
			f.t.Errorf("%s refused what an honest leader claimed: %+v, %v", n.name, refused, err)
		}
	}
}

// forgeClaim makes the leader claim the head, with the whole repository as evidence, including
// tags. It checks that every node refuses the claim.
func (f *attackFixture) forgeClaim(last attackStep) {
	f.t.Helper()
	f.claimAnyway(last)
	for _, n := range []*attackNode{f.current, f.behind, f.joining} {
		f.follow(n)
		f.want(n.name+", lied to", n, last)
		refusal := n.verifier.Record().Refusal
		switch {
		case refusal == nil:
			f.t.Errorf("%s accepted a claim with a forged digest", n.name)
		case last.Pending[signing.TrustUnit] != "" && f.blocksSync(signing.TrustUnit) && refusal.Reason != signing.ReasonTrustPending:
			f.t.Errorf("%s refuses the claim for %s (%s), want %s", n.name, refusal.Reason, refusal.Detail, signing.ReasonTrustPending)
		case last.Refused != nil && refusal.Reason != last.Refused.Reason:
			f.t.Errorf("%s refuses the claim for %s (%s), want %s", n.name, refusal.Reason, refusal.Detail, last.Refused.Reason)
		}
	}
}

// want checks what a node has accepted.
func (f *attackFixture) want(where string, n *attackNode, step attackStep) {
	f.t.Helper()
	record := n.verifier.Record()
	if got := f.nameOf(record.Position.Commit); got != step.Accepted {
		f.t.Errorf("%s: accepted is %s, want %s", where, got, step.Accepted)
	}
	if got, want := f.nameOf(record.Position.PolicyCommit()), cmp.Or(step.Policy, step.Accepted); got != want {
		f.t.Errorf("%s: the policy in force is from %s, want %s", where, got, want)
	}
	runs := make(map[string]string)
	for name, unit := range record.Position.Units {
		if !unit.Tree.IsZero() {
			runs[name] = f.nameOf(unit.Revision)
		}
	}
	if !maps.Equal(runs, step.Runs) {
		f.t.Errorf("%s: approved is %v, want %v", where, runs, step.Runs)
	}
	pending := make(map[string]string)
	for _, p := range record.Pending {
		pending[p.Unit] = f.nameOf(p.Revision)
		if !strings.Contains(p.Reason, step.Reasons[p.Unit]) {
			f.t.Errorf("%s: %s is pending with the reason %q, want %q in it", where, p.Unit, p.Reason, step.Reasons[p.Unit])
		}
		if len(p.Eligible) > 0 && !p.Invalid && (p.Command == "" || p.Need == 0) {
			f.t.Errorf("%s: %s is pending without an explanation: %+v", where, p.Unit, p)
		}
	}
	wanted := maps.Clone(step.Pending)
	maps.DeleteFunc(wanted, func(unit, _ string) bool { return f.blocksSync(unit) })
	if !maps.Equal(pending, wanted) && len(pending)+len(wanted) > 0 {
		f.t.Errorf("%s: pending is %v, want %v", where, pending, wanted)
	}
	reasons := make(map[string]string)
	if view := n.verifier.View(); view != nil {
		for name, d := range view.Deployments {
			if d.Invalid != nil {
				reasons[name] = d.Invalid.Reason
			}
		}
	}
	for name, reason := range reasons {
		if says, wanted := step.Invalid[name]; !wanted || !strings.Contains(reason, says) {
			f.t.Errorf("%s: %s is invalid: %s, want %q in it", where, name, reason, says)
		}
	}
	if len(reasons) != len(step.Invalid) {
		f.t.Errorf("%s: invalid are %v, want %v", where, reasons, step.Invalid)
	}
	f.wantNothingEvil(where, n)
}

// wantNothingEvil checks that the node's view contains no attacker's image.
func (f *attackFixture) wantNothingEvil(where string, n *attackNode) {
	f.t.Helper()
	view := n.verifier.View()
	if view == nil {
		f.t.Fatalf("%s: no view: %v", where, n.verifier.Problem())
	}
	for name, accepted := range view.Deployments {
		if accepted.Desired == nil {
			continue
		}
		for _, service := range accepted.Desired.Services {
			if strings.HasPrefix(service.Container.Image, "evil") {
				f.t.Errorf("%s: %s would run %s", where, name, service.Container.Image)
			}
		}
	}
}

// wantRefused checks the refusal that the sync recorded for the head.
func (f *attackFixture) wantRefused(name string, step attackStep) {
	f.t.Helper()
	f.wantRootPending(name, step)
	got := f.log.refused(f.id(step.Push))
	_, changesTrust := step.Pending[signing.TrustUnit]
	switch {
	case step.Refused == nil && changesTrust && f.blocksSync(signing.TrustUnit):
		if got == nil || got.Reason != signing.ReasonTrustPending {
			f.t.Errorf("%s: the refusal is %+v, want %s", name, got, signing.ReasonTrustPending)
		}
		return
	case step.Refused == nil && got == nil:
		return
	case step.Refused == nil:
		f.t.Errorf("%s: refused for %s: %s", name, got.Reason, got.Detail)
		return
	case got == nil:
		f.t.Errorf("%s: not refused, want %s", name, step.Refused.Reason)
		return
	}
	chain := step.Refused.Chain
	if chain == "" {
		chain = step.Refused.Commit
	}
	if got.Reason != step.Refused.Reason || f.nameOf(got.Commit) != step.Refused.Commit || f.nameOf(got.Chain) != chain {
		f.t.Errorf("%s: refused %s, brought in by %s, for %s (%s); want %s, %s, %s", name, f.nameOf(got.Commit), f.nameOf(got.Chain),
			got.Reason, got.Detail, step.Refused.Commit, chain, step.Refused.Reason)
	}
	if !strings.Contains(got.Detail, step.Refused.Says) {
		f.t.Errorf("%s: the refusal says %q, want it to contain %q", name, got.Detail, step.Refused.Says)
	}
	if got.Advice == "" || got.Detail == "" {
		f.t.Errorf("%s: a refusal without detail or advice: %+v", name, got)
	}
}

// wantRootPending checks that the sync reports whose signatures a trust change or a reanchor order
// is waiting for.
func (f *attackFixture) wantRootPending(name string, step attackStep) {
	f.t.Helper()
	want := ""
	if label, waits := step.Pending[signing.ReanchorUnit]; waits {
		want = signing.ReanchorUnit + " " + label
	}
	recorded, got := f.leader.state.Read().Sync(), ""
	if p := recorded.WaitsFor; p != nil {
		got = p.Unit + " " + f.nameOf(p.Revision)
		if len(p.Eligible) == 0 || p.Command == "" || recorded.State != cluster.SyncStalled {
			f.t.Errorf("%s: the change is pending without an explanation: %+v", name, recorded)
		}
	}
	if got != want {
		f.t.Errorf("%s: the sync waits for %q, want %q", name, got, want)
	}
}
