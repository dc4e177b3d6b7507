package everyday

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestHabits plays all habits in one long history and verifies it as a node would. Each habit is
// first played on copies of the repository, with a different commit unsigned in each copy.
func TestHabits(t *testing.T) {
	git := rig.StartGit(t)
	w := &team{t: t, git: git, home: t.TempDir(), keys: newKeys(t, git, nil)}
	w.dir = rig.Must[string](t)(os.MkdirTemp(w.home, "first"))
	w.sh(w.dir, "git config --global core.fsync none; git config --global maintenance.auto false; git init -q --bare --template= origin.git")
	first := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), w.origin(), ""))
	anchor := rig.Must[string](t)(first.CommitFiles(t.Context(), w.policyFiles(1), rig.CommitOptions{Message: "Policy"}))
	if err := first.Push(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.join()
	at := signing.Position{Commit: w.hash(anchor), Anchor: true}
	for _, h := range habits {
		w.begin()
		at = w.judge(at, w.tip()).Position
		t.Run(h.name+", not signed", func(t *testing.T) {
			for _, place := range slices.Sorted(maps.Keys(h.waits)) {
				t.Run(place, func(t *testing.T) {
					t.Parallel()
					w.spoil(t, h, place, at)
				})
			}
		})
		if h.refused {
			continue
		}
		t.Run(h.name, func(t *testing.T) {
			w.t = t
			tips := w.play(h.script, "")
			if h.waitsIfSigned != "" {
				at = w.approveWaiting(at, h.waitsIfSigned, h.want, "polled once")
				return
			}
			w.accepted(w.judge(at, tips...), h.want, "polled at each push")
			v := w.judge(at, w.tip())
			w.accepted(v, h.want, "polled once")
			at = v.Position
		})
		w.t = t
	}
}

// accepted checks that the verdict has no refusal and no pending change, and that the approved
// content matches want.
func (w *team) accepted(v *signing.Verdict, want, when string) {
	w.t.Helper()
	if v.Refusal != nil {
		w.t.Errorf("%s: refused %s: %s\n%s", when, v.Refusal.Reason, v.Refusal.Detail, w.graph())
	} else if got := w.runs(v.Position); got != want || len(v.Pending) > 0 {
		w.t.Errorf("%s: accepted\n%s\nwant\n%s; pending %+v\n%s", when, got, want, v.Pending, w.graph())
	}
}

func (w *team) graph() string {
	return w.sh(w.origin(), "git log -25 --graph --format='%h %an %s' main")
}

// spoil plays a habit with the commit at place unsigned. It runs the repair that the refusal
// suggests, and then the approval commands of the changes that wait.
func (w *team) spoil(t *testing.T, h habit, place string, at signing.Position) {
	bad := w.copy(t, slices.Collect(maps.Keys(w.keys))...)
	tips := bad.play(h.script, place)
	v := bad.judge(at, bad.tip())
	if v.Refusal == nil {
		t.Fatalf("accepted\n%s", bad.graph())
	}
	polled := bad.judge(at, tips...).Position
	bad.follow(remedies(v.Refusal.Advice)[0])
	want, differs := h.waitsIfPolledOnce[place]
	if !differs {
		want = h.waits[place]
	}
	bad.copy(t, "bob").approveWaiting(at, want, h.want, "polled once")
	bad.approveWaiting(polled, h.waits[place], h.want, "polled at each push")
}

// approveWaiting checks which changes are pending for a node that starts at from. Bob then runs
// their approval commands, which must result in the content want. It returns the final position.
func (w *team) approveWaiting(from signing.Position, pending, want, when string) signing.Position {
	w.t.Helper()
	v := w.judge(from, w.tip())
	var units []string
	for _, p := range v.Pending {
		units = append(units, p.Unit)
		w.sh(filepath.Join(w.dir, "bob"), p.Command)
	}
	if got := strings.Join(units, " "); got != pending || v.Refusal != nil {
		w.t.Errorf("%s: after the repair, %q is pending, want %q; refusal: %+v\n%s", when, got, pending, v.Refusal, w.graph())
	}
	v = w.judge(v.Position, w.tip())
	w.accepted(v, want, when+", and approved")
	return v.Position
}
