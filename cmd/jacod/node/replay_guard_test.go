package node

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// bootedAt is the /proc file system of a machine that booted at this time.
type bootedAt time.Time

func (b bootedAt) Open(name string) (fs.File, error) {
	return fstest.MapFS{"uptime": {Data: fmt.Appendf(nil, "%.2f 0\n", time.Since(time.Time(b)).Seconds())}}.Open(name)
}

func TestReplayGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset atomic.Int64
		clock := func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		guard := newReplayGuard("n1", bootedAt(time.Now().Add(-time.Hour)), clock)
		go guard.run(t.Context())
		wantOldest := func(what string, age time.Duration) {
			t.Helper()
			oldest := clock().Add(-age)
			if at, before := guard.check(oldest), guard.check(oldest.Add(-time.Second)); at != nil || before == nil {
				t.Errorf("%s: a tag that is %s old gets %v, and an older tag %v", what, age, at, before)
			}
		}
		wantOldest("jacod starts an hour after the boot", time.Hour)
		<-time.After(time.Hour)
		wantOldest("an idle hour", 2*time.Hour)
		offset.Add(int64(time.Minute))
		wantOldest("the clock jumps", 0)
		<-time.After(time.Hour)
		offset.Add(int64(-5 * time.Hour))
		wantOldest("the clock is set back", time.Hour)
	})
}

func TestApprovedAt(t *testing.T) {
	at := func(id byte) cluster.TagRequest {
		return cluster.TagRequest{ID: cluster.RunID{id}, SignedAt: time.Unix(int64(id), 0)}
	}
	request := at(1)
	if got := approvedAt(&request, []cluster.TagRequest{at(2), at(3)}, []cluster.RunID{{1}, {2}}); !got.Equal(at(2).SignedAt) {
		t.Errorf("approved at %s, want the date of the approval that counted", got)
	}
}

// TestCommandsFromBeforeABootOrResume covers both states of a restored machine: it has no record of a tag, or it has
// accepted the tag but not started the command.
func TestCommandsFromBeforeABootOrResume(t *testing.T) {
	const later = time.Hour
	for what, interrupt := range map[string]func(*signedFleet){
		"boot": func(f *signedFleet) {
			f.node.adjust = func(m *Machine) { m.Proc = bootedAt(time.Now()) }
			f.restartAt(later)
		},
		"resume": func(f *signedFleet) {
			var offset atomic.Int64
			f.node.stop(f.t)
			f.node.clock = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
			f.node.start(f.t)
			f.node.waitLeader(f.t)
			f.sync()
			offset.Store(int64(later))
		},
	} {
		t.Run(what, func(t *testing.T) {
			f, head := shopFleet(t)
			refusal := func(name string) string {
				all := f.requests()
				return all[slices.IndexFunc(all, func(q cluster.TagRequest) bool { return q.Tag == name })].Refused
			}
			isReplay := func(text string) bool { return strings.Contains(text, "check whether the command took effect") }
			f.tagAt("alice", "exec/shop/web/accepted", head, time.Now())
			f.push()
			interrupt(f)
			if _, _, err := f.member().logGate.requests.verifyCommand(&f.requests()[0], nil); err == nil ||
				!isReplay(err.Error()) {
				t.Errorf("the accepted command gets %v", err)
			}

			for _, name := range []string{"exec/shop/web/old", "run/shop/bill/old", "restart/shop/web/old"} {
				f.tagAt("alice", name, head, time.Now().Add(later/2))
			}
			f.tagAt("alice", "exec/shop/web/again", head, f.node.clock().Add(time.Second)) // the remedy
			f.push()
			for _, name := range []string{"exec/shop/web/old", "run/shop/bill/old"} {
				if !isReplay(refusal(name)) {
					t.Errorf("the refusal of %s is %q", name, refusal(name))
				}
			}
			for _, name := range []string{"restart/shop/web/old", "exec/shop/web/again"} {
				if refusal(name) != "" {
					t.Errorf("%s was refused: %s", name, refusal(name))
				}
			}
		})
	}
}
