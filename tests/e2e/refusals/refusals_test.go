package refusals

import (
	"bytes"
	"compress/zlib"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "refusals") }

// trustWithBob is a trust policy in which bob is a signer but not a root signer.
const trustWithBob = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`

// play holds the cluster and the signing keys that all test cases share.
type play struct {
	*stage.Stage
	bob, mallory *rig.Key
	round        int
}

// files returns a deployment whose MESSAGE variable is message, so that each message yields a
// different revision.
func (p *play) files(message string) map[string]string {
	return map[string]string{stage.Path("shop"): stage.Compose(stage.Service{
		Name: "web", Tag: "1", Replicas: 1, Env: map[string]string{"MESSAGE": message},
	})}
}

// refusal is a test case: a way to push an unacceptable commit, and the expected reason for its
// refusal.
type refusal struct {
	name string
	// spoil pushes the bad change. It returns the commit that the refusal must name, or "" for the
	// branch head.
	spoil func(*play) string
	want  signing.Reason
	// mend repairs the repository if no command in the advice can. If mend is nil, the test follows
	// the advice.
	mend func(*play)
	// waits is true if the bad commit's change awaits approval after the repair.
	waits bool
}

var refusals = []refusal{
	{"unsigned", func(p *play) string {
		bad := p.CommitAs(nil, p.files("evil"))
		p.Push()
		return bad
	}, signing.ReasonUnsigned, nil, true},
	{"unknown signer", func(p *play) string {
		bad := p.CommitAs(p.mallory, p.files("evil"))
		p.Push()
		return bad
	}, signing.ReasonUnknownSigner, nil, true},
	{"unsigned ancestor", func(p *play) string {
		bad := p.CommitAs(nil, p.files("evil"))
		p.Commit(map[string]string{"README": fmt.Sprint("signed on top ", p.round)})
		p.Push()
		return bad
	}, signing.ReasonUnsigned, nil, true},
	{"rewritten branch", func(p *play) string {
		p.Check(p.Repo.Reset(p.T.Context(), "HEAD~1"))
		p.Commit(map[string]string{"README": "another history"})
		p.Check(p.Repo.ForcePush(p.T.Context()))
		return ""
	}, signing.ReasonRewritten, nil, false},
	{"tampered object", tamper, signing.ReasonTampered, mendTampered, false},
}

// TestRefusals runs every case on one cluster. A refused push must change nothing, and deployments
// must work again after the repair.
func TestRefusals(t *testing.T) {
	s := stage.New(t, stage.Config{})
	p := &play{Stage: s, bob: s.NewKey("bob"), mallory: s.NewKey("mallory")}
	s.Commit(map[string]string{"trust.yaml": trustWithBob, "keys/bob.pub": p.bob.Public})
	s.Deploy(p.files("start"))
	parent := t
	for _, test := range refusals {
		t.Run(test.name, func(t *testing.T) {
			if test.name == "unknown signer" || test.name == "unsigned ancestor" {
				stage.Full(t) // variants of the unsigned commit
			}
			p.T = t
			defer func() { p.T = parent }()
			p.round++
			p.Deploy(p.files(fmt.Sprint("before ", test.name)))
			before, accepted := p.containerIDs(), p.Status().Sync.Accepted

			bad := test.spoil(p)
			head := p.remoteHead()
			if bad == "" {
				bad = head
			}
			entry := p.waitRefused(head)
			if entry.Code != string(test.want) || entry.Revision != bad {
				t.Errorf("refused %s for %s (%s), want %s for %s", entry.Revision, entry.Code, entry.Reason, bad, test.want)
			}
			p.wantUnchanged(t, before, accepted)
			p.wantSaid(t, bad, entry)

			if test.mend != nil {
				test.mend(p)
			} else {
				p.follow(t, entry.Advice)
			}
			if test.waits {
				p.wantWaiting(t, "shop", bad, before)
				p.revert(bad)
			}
			p.Deploy(p.files(fmt.Sprint("after ", test.name)))
			if state := p.Status().Sync.State; state != cluster.SyncSynced {
				t.Errorf("sync state after following the advice = %s, want synced", state)
			}
			after := p.containerIDs()
			if len(after) != 1 || after[0] == before[0] {
				t.Errorf("containers after following the advice = %v, want one that replaces %v", after, before)
			}
		})
	}
	t.Run("trust changed by a signer who is not root", func(t *testing.T) {
		s.In(t)
		before := p.containerIDs()
		bad := p.CommitAs(p.bob, map[string]string{"trust.yaml": strings.NewReplacer("version: 2", "version: 3", "[alice]", "[bob]").Replace(trustWithBob)})
		p.Push()
		if w := p.wantWaiting(t, signing.TrustUnit, bad, before); !slices.Equal(w.Eligible, []string{"alice"}) {
			t.Errorf("eligible signers = %v, want [alice]", w.Eligible)
		}
		p.revert(bad)
		p.Deploy(p.files("after the trust change"))
	})
	out := s.Jaco("audit", "verify", "--anchor", s.Anchor)
	if !strings.HasPrefix(out, "verified") {
		t.Errorf("audit verify output does not start with \"verified\":\n%s", out)
	}
}

func (p *play) revParse(rev string) string {
	p.T.Helper()
	return rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "rev-parse", rev))
}

func (p *play) bare() string { return filepath.Join(p.Daemon.DataDir, "repo.git") }

func (p *play) remoteHead() string {
	p.T.Helper()
	return rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "--git-dir", p.bare(), "rev-parse", "main"))
}

func (p *play) containerIDs() []string {
	p.T.Helper()
	var ids []string
	for _, c := range p.Containers() {
		ids = append(ids, c.ID)
	}
	return ids
}

func (p *play) waitRefused(head string) status.Refusal {
	p.T.Helper()
	var found status.Refusal
	p.Eventually(30*time.Second, "the refusal of "+head, func(st *status.Status) (bool, string) {
		for _, r := range st.Sync.Refused {
			if r.Head == head && st.Sync.State == cluster.SyncStalled {
				found = r
				return true, ""
			}
		}
		return false, stage.Summary(st)
	})
	return found
}

func (p *play) wantUnchanged(t *testing.T, before []string, accepted string) {
	t.Helper()
	if after := p.containerIDs(); strings.Join(after, " ") != strings.Join(before, " ") {
		t.Errorf("containers changed from %v to %v", before, after)
	}
	if got := p.Status().Sync.Accepted; got != accepted {
		t.Errorf("accepted commit changed from %s to %s", accepted, got)
	}
}

// wantWaiting waits until the head is accepted, and the change that the bad commit made to a
// deployment or to the trust policy is pending. It checks that the containers are unchanged.
func (p *play) wantWaiting(t *testing.T, name, bad string, before []string) status.Pending {
	t.Helper()
	head := p.remoteHead()
	var found status.Pending
	p.Eventually(30*time.Second, name+" to await approval", func(st *status.Status) (bool, string) {
		if st.Sync.State != cluster.SyncSynced || st.Sync.Accepted != head || len(st.Sync.Pending) != 1 {
			return false, stage.Summary(st)
		}
		found = st.Sync.Pending[0]
		return found.Deployment == name && found.Revision == bad, fmt.Sprintf("%+v", found)
	})
	p.wantUnchanged(t, before, head)
	return found
}

// revert reverts a commit in alice's clone.
func (p *play) revert(commit string) {
	p.T.Helper()
	rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "revert", "-S", "--no-edit", commit))
}

// wantSaid checks that the refusal appears in `jaco status sync`, in `jaco status --wait`, and
// exactly once in the audit log.
func (p *play) wantSaid(t *testing.T, bad string, entry status.Refusal) {
	t.Helper()
	out := p.Jaco("status", "sync")
	for _, part := range []string{"Stalled", bad[:12], entry.Code, strings.TrimSpace(strings.Split(entry.Advice, "\n")[0])} {
		if !strings.Contains(out, part) {
			t.Errorf("status sync output does not contain %q:\n%s", part, out)
		}
	}
	if out := p.JacoFails(3, "status", "--wait", "--timeout", "20s"); !strings.Contains(out, "refused") {
		t.Errorf("status --wait output does not contain \"refused\":\n%s", out)
	}
	var records []cluster.AuditRecord
	if err := json.Unmarshal([]byte(p.Jaco("audit", "--type", string(cluster.KindRecordRefusal), "-o", "json")), &records); err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, r := range records {
		if r.Revision == bad {
			count++
		}
	}
	if count != 1 {
		t.Errorf("audit log has %d refusals of %s, want 1", count, bad)
	}
}

// follow runs the first command of the advice in alice's clone.
func (p *play) follow(t *testing.T, advice string) {
	t.Helper()
	for line := range strings.Lines(advice) {
		if strings.HasPrefix(line, "  ") {
			if out, err := p.Repo.Shell(t.Context(), strings.TrimSpace(line)); err != nil {
				t.Fatalf("the advised command failed: %s\n%v\n%s", line, err, out)
			}
			rig.Must[string](t)(p.Repo.Git(t.Context(), "pull", "-q", "--ff-only", "origin", "main"))
			return
		}
	}
	t.Fatalf("the advice contains no command:\n%s", advice)
}

// tamper replaces the bytes of one pushed blob in the repository itself, as
// someone with access to the git host's disk could.
func tamper(p *play) string {
	commit := p.Commit(p.files("tampered"))
	p.Check(p.Repo.Push(p.T.Context(), "HEAD:refs/heads/elsewhere"))
	blob := p.revParse(commit + ":" + stage.Path("shop"))
	path := filepath.Join(p.bare(), "objects", blob[:2], blob[2:])
	good := rig.Must[[]byte](p.T)(os.ReadFile(path))
	p.Check(os.WriteFile(path+".good", good, 0o600))
	evil := p.otherObject()
	p.Check(os.Chmod(path, 0o600))
	p.Check(os.WriteFile(path, evil, 0o600))
	rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "--git-dir", p.bare(), "update-ref", "refs/heads/main", commit))
	return commit
}

// otherObject returns a loose git object that contains a compose file that no signed commit refers
// to.
func (p *play) otherObject() []byte {
	p.T.Helper()
	var b bytes.Buffer
	content := p.files("evil")[stage.Path("shop")]
	w := zlib.NewWriter(&b)
	_, err := fmt.Fprintf(w, "blob %d\x00%s", len(content), content)
	p.Check(errors.Join(err, w.Close()))
	return b.Bytes()
}

func mendTampered(p *play) {
	matches := rig.Must[[]string](p.T)(filepath.Glob(filepath.Join(p.bare(), "objects", "??", "*.good")))
	for _, good := range matches {
		p.Check(os.Rename(good, strings.TrimSuffix(good, ".good")))
	}
}
