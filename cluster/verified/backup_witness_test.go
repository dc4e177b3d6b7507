package verified

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

func TestWitnessObjects(t *testing.T) {
	recovery := time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)
	ago := func(hours int) time.Time { return recovery.Add(-time.Duration(hours) * time.Hour) }
	good := func(hours int) cluster.BackupEntry {
		return cluster.BackupEntry{At: ago(hours), Verification: cluster.VerifiedReadBack}
	}
	foreign := func(hours int) cluster.BackupEntry { return cluster.BackupEntry{At: ago(hours), Cluster: "other"} }
	line := &desired.VolumeRestore{At: ago(5)}
	restored := cluster.BackupEntry{At: ago(1), DockerName: line.EngineAfter("jaco_shop_data")}
	for name, test := range map[string]struct {
		entries              []cluster.BackupEntry
		restore              *desired.VolumeRestore
		asked, locked, known time.Time
		environments         []string
		want                 string // a part of the objection
	}{
		"no backups":                       {},
		"empty":                            {entries: []cluster.BackupEntry{good(1), good(2)}, want: `backup: "2026-12-29T11:00:00"`},
		"newest backup is pending":         {entries: []cluster.BackupEntry{{At: ago(1), Verification: cluster.VerificationPending}, good(2)}, want: `backup: "2026-12-29T10:00:00"`},
		"only a failed backup":             {entries: []cluster.BackupEntry{{At: ago(1), Verification: cluster.VerificationFailed}}, want: "(verification: failed)"},
		"ignored backups":                  {entries: []cluster.BackupEntry{good(1)}, known: ago(1)},
		"a backup after the ignored ones":  {entries: []cluster.BackupEntry{good(1), good(2)}, known: ago(2), want: "would start empty"},
		"replaced cluster":                 {entries: []cluster.BackupEntry{foreign(1)}, want: `cluster: "other"`},
		"other running cluster":            {entries: []cluster.BackupEntry{foreign(-1), foreign(1)}},
		"cluster of another environment":   {entries: []cluster.BackupEntry{foreign(1)}, environments: []string{"staging"}},
		"used line":                        {entries: []cluster.BackupEntry{restored, good(5)}, restore: line, asked: ago(-1), want: "only once"},
		"old line that was rolled back":    {entries: []cluster.BackupEntry{good(1), good(5)}, restore: line, asked: ago(3), want: "older than its newest backup"},
		"old line that has not run":        {entries: []cluster.BackupEntry{good(4), good(5)}, restore: line, asked: ago(3)},
		"new line for an older backup":     {entries: []cluster.BackupEntry{good(1), good(5)}, restore: line, asked: ago(-1)},
		"locked repository":                {locked: ago(1), want: "previous_passwords"},
		"locked repository after a backup": {entries: []cluster.BackupEntry{good(5)}, restore: line, asked: ago(-1), locked: ago(1), want: "previous_passwords"},
		"older locked repository":          {entries: []cluster.BackupEntry{good(5)}, restore: line, asked: ago(-1), locked: ago(6)},
		"old line with a source, locked":   {restore: &desired.VolumeRestore{Volume: "src/data"}, asked: ago(3), locked: ago(1), want: "previous_passwords"},
		"new line with a source, locked":   {restore: &desired.VolumeRestore{Volume: "src/data"}, asked: ago(-1), locked: ago(1)},
		"ignored locked repository":        {locked: ago(1), known: ago(1)},
	} {
		v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{}, Restore: test.restore, IgnoreBackups: test.known}
		if v.Restores() {
			v.Engine = v.Restore.EngineAfter("jaco_shop_data")
		}
		report := cluster.ReportBackupList{
			Name: cluster.DataName{Deployment: "shop", Volume: "data"}, DockerName: v.EngineName("shop"), Target: "main", Entries: test.entries,
			Listing: cluster.BackupListing{At: ago(-2), LockedAt: test.locked},
		}
		w := Witness{
			View: &View{Environments: test.environments, Deployments: map[string]*Accepted{
				"shop": {Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{v}}, RequestedAt: test.asked},
			}},
			Records: []cluster.Backup{report.Update(cluster.Backup{})}, Cluster: cluster.Era{ID: "self", Since: recovery, Recovered: true}, Now: ago(-2),
		}
		if got := w.Objection("shop", &v); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: objection %q, want %q", name, got, test.want)
		}
	}
}

func TestRestoreDoesNotReplaceOwnDataWithAnotherClusters(t *testing.T) {
	d := &desired.Deployment{Name: "market", Volumes: []desired.Volume{
		{Name: "data", Engine: "jaco_market_data.latest", Backup: &desired.VolumeBackup{}, Restore: &desired.VolumeRestore{}},
	}}
	w := &Witness{
		View: &View{Deployments: map[string]*Accepted{"market": {Desired: d}}}, Cluster: cluster.Era{ID: "self", Since: clustertest.Start}, Now: clustertest.Start.Add(time.Hour),
		Records: []cluster.Backup{{Deployment: "market", Volume: "data", Entries: []cluster.BackupEntry{{At: clustertest.Start.Add(time.Minute), Cluster: "other"}}}},
	}
	v := &d.Volumes[0]
	if why := w.Objection("market", v); why != "" {
		t.Errorf("without own data: %s", why)
	}
	w.Volumes = []cluster.Volume{{Node: "n1", DockerName: "jaco_shop_data", Deployment: "market", Name: "data", State: cluster.VolumePresent, Lineage: cluster.Lineage{Written: true}}}
	if why := w.Objection("market", v); !strings.Contains(why, "`x-jaco-from: shop/data`") {
		t.Errorf("with own data: %q", why)
	}
	v.Restore.Cluster = "other"
	if why := w.Objection("market", v); why != "" {
		t.Errorf("with the cluster named: %s", why)
	}
}

func TestAdviceSkipsBackupsOfAnAbandonedCopy(t *testing.T) {
	at := func(hour int) time.Time { return clustertest.Start.Add(time.Duration(hour) * time.Hour) }
	d := &desired.Deployment{Name: "shop", Volumes: []desired.Volume{{Name: "data", Backup: &desired.VolumeBackup{}}}}
	w := &Witness{
		View: &View{Deployments: map[string]*Accepted{"shop": {Desired: d}}}, Cluster: cluster.Era{ID: "self", Since: clustertest.Start}, Now: at(5),
		Records: []cluster.Backup{{Deployment: "shop", Volume: "data", Listing: cluster.BackupListing{At: at(4)}, Entries: []cluster.BackupEntry{{At: at(2), Branch: 2}, {At: at(1), Branch: 1}}}},
		Volumes: []cluster.Volume{
			{Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumeMissing, CreateIndex: 1, UsedAt: at(3), Lineage: cluster.Lineage{Branch: 3}},
			{Node: "n2", DockerName: "jaco_shop_data", State: cluster.VolumeSuperseded, CreateIndex: 2, Lineage: cluster.Lineage{Branch: 2}},
		},
	}
	if got := w.RestoreAdvice("shop", "data").Backup.At; !got.Equal(at(1)) {
		t.Errorf("the advice restores the backup of %s, want %s", got, at(1))
	}
}

func TestAdviceSkipsBackupsOfAReplacedCopy(t *testing.T) {
	const restored = "jaco_shop_data.latest"
	at := func(hour int) time.Time { return clustertest.Start.Add(time.Duration(hour) * time.Hour) }
	d := &desired.Deployment{Name: "shop", Volumes: []desired.Volume{{Name: "data", Engine: restored, Restore: &desired.VolumeRestore{}, Backup: &desired.VolumeBackup{}}}}
	w := &Witness{
		View: &View{Deployments: map[string]*Accepted{"shop": {Desired: d}}}, Cluster: cluster.Era{ID: "self", Since: clustertest.Start}, Now: at(5),
		Records: []cluster.Backup{{Deployment: "shop", Volume: "data", Listing: cluster.BackupListing{At: at(4)}, Entries: []cluster.BackupEntry{{At: at(2), DockerName: "jaco_shop_data"}, {At: at(1), DockerName: restored}}}},
	}
	if got := w.RestoreAdvice("shop", "data").Backup.At; !got.Equal(at(1)) {
		t.Errorf("the advice restores the backup of %s, want %s", got, at(1))
	}
	if got := w.RestoreAdvice("shop", "data").String(); !strings.HasSuffix(got, "the writes to another copy, jaco_shop_data") {
		t.Errorf("the advice does not name the skipped backup: %s", got)
	}

	// Without a line, the newest backup is the best guess, unless a replaced revision has returned to the original.
	d.Volumes[0].Engine, d.Volumes[0].Restore = "", nil
	w.Records[0].Entries = []cluster.BackupEntry{{At: at(2), DockerName: restored}, {At: at(1), DockerName: "jaco_shop_data"}}
	if got := w.RestoreAdvice("shop", "data"); !got.Backup.At.Equal(at(2)) || !strings.HasSuffix(got.Note, "another copy, jaco_shop_data") {
		t.Errorf("without a known choice, the advice is %+v", got)
	}
	w.View.PastChoices.Originals = []string{"jaco_shop_data"}
	if got := w.RestoreAdvice("shop", "data"); !got.Backup.At.Equal(at(1)) || !strings.HasSuffix(got.Note, "another copy, "+restored) {
		t.Errorf("after x-jaco-restore: none, the advice is %+v", got)
	}
}

func TestAdviceNamesALaterCopyFirst(t *testing.T) {
	w := &Witness{View: &View{}, IsMember: func(string) bool { return true }, Volumes: []cluster.Volume{
		{Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumeMissing},
		{Node: "n2", DockerName: "jaco_shop_data", State: cluster.VolumePresent, VolumeCopy: cluster.VolumeCopy{Generation: 1}},
	}}
	if advice := w.LostAdvice(&w.Volumes[0]); !strings.HasPrefix(advice, "use the later copy with `x-jaco-home: n2`") {
		t.Errorf("the advice is %q", advice)
	}
}

func TestOnlyRecoveryStartsRecoveredEra(t *testing.T) {
	r := clustertest.Initialized(t)
	if r.State.Read().Meta().Era().Recovered {
		t.Error("a new cluster counts as recovered")
	}
	r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventRecovered}}})
	if !r.State.Read().Meta().Era().Recovered {
		t.Error("the recovery is not recorded")
	}
}

func TestNoRestoreAdviceForReplacedCopy(t *testing.T) {
	v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{}, Restore: &desired.VolumeRestore{}}
	v.Engine = v.Restore.EngineAfter("jaco_shop_data")
	lost := cluster.Volume{DockerName: "jaco_shop_data", Node: "n1", State: cluster.VolumeMissing}
	w := Witness{
		View:    &View{Deployments: map[string]*Accepted{"shop": {Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{v}}}}},
		Volumes: []cluster.Volume{lost, {DockerName: v.Engine, Node: "n2", State: cluster.VolumePresent}}, IsMember: func(string) bool { return true },
		Records: []cluster.Backup{{Deployment: "shop", Volume: "data", Entries: []cluster.BackupEntry{{At: time.Unix(1, 0), Verification: cluster.VerifiedReadBack}}}},
	}
	if got := w.LostAdvice(&lost); strings.Contains(got, "x-jaco-restore") || !strings.Contains(got, v.Engine+" has replaced it") {
		t.Errorf("the advice is %q", got)
	}
}

func TestVolumeRenamedBeforeRecovery(t *testing.T) {
	recovery := time.Unix(1000, 0)
	for from, waits := range map[string]bool{"": true, desired.FromNothing: false, "shop/data": false} {
		v := desired.Volume{Name: "store", Backup: &desired.VolumeBackup{}, From: from}
		if from == "shop/data" {
			v.Engine = "jaco_shop_data"
		}
		w := Witness{Cluster: cluster.Era{Since: recovery, Recovered: true}, View: &View{
			Deployments: map[string]*Accepted{"shop": {Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{v}}}},
			Skipped:     []SkippedVolume{{Deployment: "shop", Volume: "files", DockerName: "jaco_shop_data"}},
		}}
		if got := w.Objection("shop", &v); strings.Contains(got, "`x-jaco-from: shop/data`") != waits {
			t.Errorf("x-jaco-from: %s: the objection is %q", from, got)
		}
		if names := w.View.BackupNames(nil, "shop", "store"); slices.Contains(names, cluster.DataName{Deployment: "shop", Volume: "files"}) != (v.Engine != "") {
			t.Errorf("x-jaco-from: %s: the backups have the names %v", from, names)
		}
	}
}

func TestRenameOfVolumeThatExistsOnlyInBackups(t *testing.T) {
	v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{}}
	w := Witness{View: &View{
		Deployments: map[string]*Accepted{"store": {Desired: &desired.Deployment{Name: "store", Volumes: []desired.Volume{v}}}},
		LeftVolumes: []LeftVolume{{Deployment: "store", Volume: "data", From: "shop", DockerName: "jaco_shop_data"}},
	}}
	if got := w.Objection("store", &v); got != "" {
		t.Errorf("without backups, the objection is %q", got)
	}
	w.Records = []cluster.Backup{{Deployment: "shop", Volume: "data", Entries: []cluster.BackupEntry{{At: time.Unix(1, 0)}}}}
	if got := w.Objection("store", &v); !strings.Contains(got, "`x-jaco-from: shop/data`") {
		t.Errorf("the objection is %q", got)
	}
}

func TestAdviceForHeldRename(t *testing.T) {
	revision := func(volume, path string, previous *Accepted) *Accepted {
		db := desired.Service{Name: "db"}
		db.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: volume, Target: path}}
		volumes := []desired.Volume{{Name: volume, Backup: &desired.VolumeBackup{}}}
		return &Accepted{Previous: previous, Desired: &desired.Deployment{Name: "shop", Services: []desired.Service{db}, Volumes: volumes}}
	}
	for path, renamed := range map[string]bool{"/data": true, "/cache": false} {
		w := Witness{
			View: &View{Deployments: map[string]*Accepted{"shop": revision("pg", path, revision("data", "/data", nil))}},
			Records: []cluster.Backup{
				{Deployment: "shop", Volume: "data", Entries: []cluster.BackupEntry{{At: time.Unix(1, 0)}}},
				{Deployment: "shop", Volume: "pg", Listing: cluster.BackupListing{At: time.Unix(2, 0)}},
			},
		}
		if got := w.RestoreAdvice("shop", "pg").String(); strings.Contains(got, "`x-jaco-from: shop/data`") != renamed {
			t.Errorf("mounted at %s: the advice is %q", path, got)
		}
	}
}

func TestLostCopyReturnsUnderAnotherName(t *testing.T) {
	for name, test := range map[string]struct {
		other cluster.Volume
		want  string
	}{
		"the same disk":    {cluster.Volume{Deployment: "shop"}, "n4"},
		"created manually": {cluster.Volume{}, ""},
		"another replica":  {cluster.Volume{Deployment: "shop", Lineage: cluster.Lineage{Written: true}}, ""},
	} {
		test.other.Node, test.other.DockerName, test.other.State = "n4", "jaco_shop_data", cluster.VolumePresent
		w := &Witness{IsMember: func(string) bool { return true }, Volumes: []cluster.Volume{
			{Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumeMissing}, test.other,
		}}
		if got := w.LaterCopy("jaco_shop_data"); got != test.want {
			t.Errorf("%s: the later copy is on %q, want %q", name, got, test.want)
		}
	}
}

func TestNoRestoreAdviceIfHomeSelectsAnotherCopy(t *testing.T) {
	volumes := []desired.Volume{{Name: "data", Home: "n2", Backup: &desired.VolumeBackup{}}}
	w := &Witness{
		View:     &View{Deployments: map[string]*Accepted{"shop": {Desired: &desired.Deployment{Name: "shop", Volumes: volumes}}}},
		IsMember: func(string) bool { return true },
		Records:  []cluster.Backup{{Deployment: "shop", Volume: "data", Entries: []cluster.BackupEntry{{At: time.Unix(1, 0)}}}},
		Volumes: []cluster.Volume{
			{Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumeMissing},
			{Node: "n2", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true},
		},
	}
	if got := w.LostAdvice(&w.Volumes[0]); !strings.HasPrefix(got, "the copy on node n2 has replaced it") {
		t.Errorf("the advice is %q", got)
	}
}

// TestNoAdviceFromListingOfEarlierCommit plays a recovery in which a later commit renames the folder, so that the first
// listing lacks the backups under the new name.
func TestNoAdviceFromListingOfEarlierCommit(t *testing.T) {
	recovery := time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)
	v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{}, From: "old/data", Engine: "jaco_old_data"}
	for _, test := range []struct {
		listedAs string
		claim    uint64
		dryRun   bool
		unknown  bool
	}{{"old", 4, false, true}, {"shop", 4, false, true}, {"shop", 5, false, false}, {"shop", 4, true, false}, {"shop", 3, true, true}} {
		report := cluster.ReportBackupList{
			Name: cluster.DataName{Deployment: test.listedAs, Volume: "data"}, DockerName: v.Engine, Target: "main",
			Entries: []cluster.BackupEntry{{At: recovery.Add(-time.Hour), Verification: cluster.VerifiedReadBack}},
			Listing: cluster.BackupListing{At: recovery.Add(time.Minute), Claim: test.claim},
		}
		w := Witness{
			View:    &View{Claim: 5, Deployments: map[string]*Accepted{"shop": {Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{v}}}}},
			Records: []cluster.Backup{report.Update(cluster.Backup{})}, Cluster: cluster.Era{ID: "self", Since: recovery, Recovered: true},
			Now: recovery.Add(time.Hour), DryRun: test.dryRun,
		}
		if advice := w.RestoreAdvice("shop", "data"); advice.Unknown != test.unknown || (advice.Restore == "") != test.unknown {
			t.Errorf("%+v: advice %+v", test, advice)
		}
	}
}
