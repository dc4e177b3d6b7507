package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// fakeDemands is the part of the state that requests backups. Its slices are never modified in
// place.
type fakeDemands struct {
	tags     []cluster.TagRequest
	results  []cluster.BackupResult
	services []cluster.Service
	refuse   error // returned by BackupResult
}

func (d fakeDemands) TagRequests() []cluster.TagRequest     { return d.tags }
func (d fakeDemands) BackupResults() []cluster.BackupResult { return d.results }
func (d fakeDemands) Services() []cluster.Service           { return d.services }

func (s *fakeState) BackupResult(_ context.Context, r *cluster.ReportBackupResult) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.demanded.refuse != nil {
		return s.demanded.refuse
	}
	others := slices.DeleteFunc(slices.Clone(s.demanded.results), func(o cluster.BackupResult) bool {
		return o.DataName == r.Result.DataName && o.Request == r.Result.Request
	})
	others = append(others, r.Result)
	s.demanded.results = others
	s.changedLocked()
	return nil
}

// withDemands runs a scenario on a node that accepts the tags that alice signed. No scheduled
// backup is due for months.
func withDemands(t *testing.T, change func(*desired.VolumeBackup), scenario func(*world)) {
	t.Helper()
	withBackups(t, rarelyBackedUp(change), func(w *world) {
		w.kill()
		w.requested = func(q *cluster.TagRequest) error {
			if q.Signer != "alice" {
				return errors.New("unknown signer")
			}
			return nil
		}
		w.start()
		w.advance(time.Minute)
		scenario(w)
	})
}

func rarelyBackedUp(change func(*desired.VolumeBackup)) *verified.View {
	return backedUp(func(b *desired.VolumeBackup) {
		b.Schedule.Cron = "0 0 1 12 *"
		change(b)
	})
}

func (w *world) changeState(change func(*fakeState)) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	change(w.state)
	w.state.changedLocked()
}

func (w *world) pushTag(name, signer string) {
	w.changeState(func(s *fakeState) {
		s.demanded.tags = append(slices.Clone(s.demanded.tags), cluster.TagRequest{
			ID: cluster.RunID{byte(1 + len(s.demanded.tags))}, Tag: name, Deployment: "shop", Volumes: []string{"data"}, Signer: signer, SignedAt: time.Now(),
		})
	})
}

// lastResult returns the result that was reported last.
func (w *world) lastResult() (last cluster.BackupResult) {
	for _, r := range w.state.Read().BackupResults() {
		last = r
	}
	return last
}

func (w *world) savedBackups() []fakeBackup {
	w.archive.mu.Lock()
	defer w.archive.mu.Unlock()
	return slices.Clone(w.archive.saved["main"])
}

func TestBackupTagIsServedOnce(t *testing.T) {
	withDemands(t, func(b *desired.VolumeBackup) { b.KeepOnDemand = 48 * time.Hour }, func(w *world) {
		w.changeState(func(s *fakeState) { s.demanded.refuse = errors.New("no leader") })
		pushed := time.Now()
		w.pushTag("backup/shop/1", "alice")
		w.advance(time.Hour)
		w.changeState(func(s *fakeState) { s.demanded.refuse = nil })
		w.advance(time.Minute)
		w.kill()
		w.start()
		w.advance(time.Hour)
		saved, result := w.savedBackups(), w.lastResult()
		if len(saved) != 1 || saved[0].Reason != "backup/shop/1" || !saved[0].KeepUntil.Equal(pushed.Add(48*time.Hour)) || !result.Saved.Equal(saved[0].At) {
			t.Fatalf("saved %+v, reported %+v", saved, result)
		}
		w.pushTag("backup/shop/2", "alice")
		w.pushTag("backup/shop/3", "alice")
		w.advance(time.Hour)
		if saved := w.savedBackups(); len(saved) != 3 {
			t.Errorf("three tags made %d backups", len(saved))
		}
	})
}

func TestBackupTagIsVerifiedByTheNode(t *testing.T) {
	withDemands(t, commands, func(w *world) {
		w.pushTag("backup/shop/forged", "mallory")
		w.advance(time.Hour)
		if r := w.lastResult(); len(w.savedBackups()) > 0 || r.Problem != "node node-1 does not accept the tag: unknown signer" {
			t.Errorf("saved %+v, reported %+v", w.savedBackups(), r)
		}
		w.pushTag("backup/shop/signed", "alice")
		w.advance(5 * time.Minute)
		if r := w.lastResult(); !r.Done() {
			t.Errorf("the forged tag blocks the next tag: %+v", r)
		}
	})
}

func TestBackupTagIsRetriedUntilItExpires(t *testing.T) {
	withDemands(t, commands, func(w *world) {
		w.archive.breaks("main", errors.New("the target is full"))
		w.pushTag("backup/shop/1", "alice")
		w.advance(time.Hour)
		if r := w.lastResult(); !strings.Contains(r.Problem, "the target is full") {
			t.Fatalf("reported %+v", r)
		}
		w.archive.breaks("main", nil)
		w.advance(backup.MaxRetryDelay + time.Minute)
		if r := w.lastResult(); !r.Done() {
			t.Fatalf("the backup was not retried: %+v", r)
		}
		w.archive.breaks("main", errors.New("the target is full"))
		w.pushTag("backup/shop/2", "alice")
		w.advance(cluster.RunRequestAge + time.Minute)
		w.archive.breaks("main", nil)
		w.advance(time.Hour)
		if r := w.lastResult(); r.Done() {
			t.Errorf("an expired tag was served: %+v", r)
		}
	})
}

// TestRepairRetriesBackupTag repairs the cause of a failed backup early in the longest delay.
func TestRepairRetriesBackupTag(t *testing.T) {
	for name, repair := range map[string]func(*world){
		"a commit": func(w *world) {
			view := *w.state.View()
			view.Claim++
			w.state.accept(&view)
		},
		"a ready replica": func(w *world) {
			other := replica("b", cluster.Healthy)
			other.Node = "node-2"
			w.state.assign(other)
		},
		"another backup": func(w *world) { w.pushTag("backup/shop/2", "alice") },
	} {
		t.Run(name, func(t *testing.T) {
			withDemands(t, commands, func(w *world) {
				w.archive.breaks("main", errors.New("the target is full"))
				w.pushTag("backup/shop/1", "alice")
				w.advance(time.Hour)
				for failed := w.backup().Ended; w.backup().Ended.Equal(failed); {
					w.advance(time.Second)
				}
				w.archive.breaks("main", nil)
				isServed := func(b fakeBackup) bool { return b.Reason == "backup/shop/1" }
				w.advance(5 * time.Minute)
				if slices.ContainsFunc(w.savedBackups(), isServed) {
					t.Fatal("the backup was retried without a delay")
				}
				repair(w)
				w.advance(time.Minute)
				if !slices.ContainsFunc(w.savedBackups(), isServed) {
					t.Errorf("the backup was not retried: %+v", w.savedBackups())
				}
			})
		})
	}
}

// TestBackupBeforeUpdate checks that the backup uses the running revision's commands, and that the
// rollout does not wait for a verification.
func TestBackupBeforeUpdate(t *testing.T) {
	withDemands(t, commands, func(w *world) {
		running := w.state.View().Deployments["shop"]
		view := rarelyBackedUp(func(b *desired.VolumeBackup) {
			b.BeforeUpdate, b.Service, b.Dump, b.Restore, b.Check = true, "web", []string{"fail"}, []string{"fail"}, []string{"fail"}
		})
		next := view.Deployments["shop"]
		next.Revision, next.Previous, next.Desired.Services[0].SpecHash = rev2, running, "hash-2"
		w.archive.write("jaco_shop_data", "4 orders")
		w.holdUpdate(view, true)
		w.advance(time.Hour)
		w.expectStored("4 orders:")
		saved := slices.DeleteFunc(w.savedBackups(), func(b fakeBackup) bool { return b.text != "dump of 4 orders" })
		if r := w.lastResult(); !r.Done() || len(saved) != 1 || saved[0].Reason != cluster.BeforeUpdate || saved[0].Branch != 7 {
			t.Errorf("saved %+v, reported %+v", saved, r)
		}
		w.expect("a=Running")
	})
}
