package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

func backupTag() *RequestRun {
	return &RequestRun{Request: TagRequest{
		ID: RunID{7, 7, 7}, Tag: "backup/shop/1", Deployment: "shop", Volumes: []string{"data"}, Signer: "alice", SignedAt: start, Content: []byte("tag"),
	}}
}

// tagResult reports the backup for backupTag; it succeeded if problem is empty.
func tagResult(problem string) *ReportBackupResult {
	r := BackupResult{DataName: DataName{"shop", "data"}, BackupCause: BackupCause{Request: backupTag().Request.ID}, Node: "node-1", Problem: problem}
	if problem == "" {
		r.Saved, r.KeepUntil = start, start.Add(100*time.Hour)
	}
	return &ReportBackupResult{DockerName: "jaco_shop_data", Result: r}
}

func shopData() *ReportVolumes {
	return &ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "jaco_shop_data", Deployment: "shop", Name: "data"}}, Complete: true}
}

func TestReportBackupResult(t *testing.T) {
	r := initialized(t)
	r.must(shopData())
	r.must(backupTag())
	for name, test := range map[string]struct {
		change func(*BackupResult)
		want   error
	}{
		"another node":   {func(b *BackupResult) { b.Node = "node-2" }, ErrConflict},
		"an unknown tag": {func(b *BackupResult) { b.Request = RunID{1} }, ErrConflict},
		"another volume": {func(b *BackupResult) { b.Volume = "files" }, ErrConflict},
		"no cause":       {func(b *BackupResult) { b.Request = RunID{} }, ErrInvalid},
		"two causes":     {func(b *BackupResult) { b.Revision = signing.Hash{1} }, ErrInvalid},
		"two outcomes":   {func(b *BackupResult) { b.Problem = "failed" }, ErrInvalid},
	} {
		c := tagResult("")
		test.change(&c.Result)
		if err := r.apply(c).Err; !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
	for _, problem := range []string{"first", "", "late"} {
		r.must(tagResult(problem))
	}
	if got := r.state.Read().BackupResults(); len(got) != 1 || !got[0].Done() {
		t.Errorf("a success is not final: %+v", got)
	}
	r.must(asked(1, -3*RunRequestAge)) // an old request, which makes the backup tag too far ahead and drops it
	if got := r.state.Read().BackupResults(); len(got) != 0 {
		t.Errorf("results outlive their request: %+v", got)
	}
}

func TestBackupBeforeUpdateIsRepeatedAfterAnInterruption(t *testing.T) {
	r := initialized(t)
	r.must(shopData())
	revision := signing.Hash{2}
	setPulled := func(pulled signing.Hash) {
		r.must(&ApplyPlan{Deployments: []DeploymentStatus{{Name: "shop", Pulled: pulled}}})
	}
	setPulled(revision)
	report := tagResult("")
	report.Result.BackupCause = BackupCause{Revision: revision}
	r.must(report)
	setPulled(signing.Hash{})
	if got := r.state.Read().BackupResults(); len(got) != 1 {
		t.Errorf("after the rollback, which needs the backup's time: %+v", got)
	}
	setPulled(revision)
	if got := r.state.Read().BackupResults(); len(got) != 0 {
		t.Errorf("at the retry: %+v", got)
	}
}
