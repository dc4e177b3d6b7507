package dryrun

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// volumeHistory plays the events of the volume shop/data with the real scheduler.
type volumeHistory struct {
	*history
	restore, place string // the volume's current settings
	lostNode       string // the node that the last failover has left
	movedFrom      string
}

func newVolumeHistory(t *testing.T) *volumeHistory {
	h := &volumeHistory{place: "x-jaco-failover: restore"}
	h.history = newHistory(t, h.file())
	settings, err := desired.ParseCluster([]byte(backupTargets))
	if err != nil {
		t.Fatal(err)
	}
	h.view.Cluster = *settings
	return h
}

func (h *volumeHistory) file() string {
	return "services: {db: {image: 'db:1', volumes: ['data:/data']}}\n" +
		"volumes:\n  data:\n    x-jaco-backup: {schedule: '0 3 * * *'}\n    " + h.place + "\n    " + h.restore + "\n"
}

// backupNumber returns the backup with a number. The first backup has the number 1.
func (h *volumeHistory) backupNumber(digit byte) cluster.BackupEntry {
	return h.backups[len(h.backups)-int(digit-'0')]
}

// play runs an event: backup, restoreN, undo, move, failover, return (to the lost node) or unmove.
func (h *volumeHistory) play(event string) {
	h.t.Helper()
	switch strings.TrimRight(event, "123456789") {
	case "backup":
		h.backUp(cluster.VerifiedChecked)
		h.world.fixed.Backups = []cluster.Backup{{Deployment: "shop", Volume: "data", Target: "main", Entries: h.backups}}
	case "restore":
		at := h.backupNumber(event[len(event)-1]).At
		h.restore = "x-jaco-restore: " + (&desired.VolumeRestore{At: at}).Setting()
		h.apply(h.file())
		h.reportRestore(at)
	case "undo":
		h.restore = "x-jaco-restore: none"
		h.apply(h.file())
	case "move":
		h.movedFrom = h.live().Node
		h.applyPlace("x-jaco-node: " + h.freeNode())
	case "unmove":
		h.applyPlace("x-jaco-home: " + h.movedFrom)
	case "return":
		h.applyPlace("x-jaco-home: " + h.lostNode)
	case "failover":
		h.failOver()
	default:
		h.t.Fatalf("unknown event %s", event)
	}
}

// applyPlace sends the volume to a node, and then enables failover again.
func (h *volumeHistory) applyPlace(setting string) {
	for _, h.place = range []string{setting, h.place} {
		h.apply(h.file())
	}
}

func (h *volumeHistory) freeNode() string {
	for _, n := range h.world.fixed.Nodes {
		if _, hasCopy := h.world.volumes()[cluster.VolumeKey(n.Name, h.live().DockerName)]; !hasCopy {
			return n.Name
		}
	}
	h.t.Fatal("every node has a copy")
	return ""
}

// reportRestore stores what the node reports after a restore.
func (h *volumeHistory) reportRestore(at time.Time) {
	v := h.live()
	v.Parent = "shop/data"
	v.AsOf = at
	h.setVolume(v)
	h.apply(h.file())
}

func (h *volumeHistory) failOver() {
	h.t.Helper()
	lost := h.live()
	world := h.world
	lost.Fenced = true
	h.setVolume(lost)
	h.lostNode = lost.Node
	setState := func(state cluster.NodeState) {
		i := slices.IndexFunc(world.fixed.Nodes, func(n cluster.Node) bool { return n.Name == lost.Node })
		node := &world.fixed.Nodes[i]
		node.State = state
		node.Since = world.now
		world.store(cluster.Records{Nodes: []cluster.Node{*node}})
		world.ready[lost.Node] = state == cluster.NodeReady
	}
	setState(cluster.NodeDown)
	world.fixed.Silences = map[string]liveness.Silence{lost.Node: {Since: world.now, For: time.Hour}}
	h.apply(h.file())
	if h.live().Node == lost.Node {
		h.t.Fatalf("the volume has not failed over: %+v", world.state.Services())
	}
	h.reportRestore(h.live().Restored)
	setState(cluster.NodeReady)
	h.apply(h.file())
}

// status returns the status of the volume's backups, with the given records of its copies.
func (h *volumeHistory) status(volumes []cluster.Volume) *status.Backup {
	h.t.Helper()
	r := clustertest.Initialized(h.t)
	r.Must(&cluster.ReportBackupList{
		Node: "node-1", Name: cluster.DataName{Deployment: "shop", Volume: "data"}, DockerName: shopData, Target: "main",
		Entries: h.backups, Listing: cluster.BackupListing{At: h.world.now},
	})
	snapshot, err := r.State.Read().WithRecords(cluster.Records{Volumes: volumes}, h.world.state.Index(), h.world.now)
	if err != nil {
		h.t.Fatal(err)
	}
	return &diagnosis.Build(diagnosis.Input{Snapshot: snapshot, View: h.view, Now: h.world.now}).Backups[0]
}

// TestBackupsOfTheLiveData checks that all callers of RelationTo agree on the backups of the live data.
func TestBackupsOfTheLiveData(t *testing.T) {
	letters := map[cluster.Relation]byte{
		cluster.RelationSame: 'S', cluster.RelationAncestor: 'A', cluster.RelationOther: 'O', cluster.RelationUnknown: '?',
	}
	for events, want := range map[string]string{ // the relation of each backup, oldest first
		"backup backup":                                        "SS",
		"backup move backup":                                   "SS",
		"backup backup backup restore2":                        "AAO",
		"backup backup restore1 backup":                        "AOS",
		"backup restore1 move":                                 "A",
		"backup backup restore1 move move":                     "AO",
		"backup restore1 move failover":                        "A",
		"backup backup restore1 move failover":                 "AO",
		"backup restore1 backup undo":                          "SO",
		"backup restore1 backup move backup undo move":         "SOO",
		"backup backup restore1 backup restore3":               "AOA",
		"backup backup restore1 backup restore2":               "AAO",
		"backup backup restore1 backup restore3 move":          "AOA",
		"backup restore1 backup undo backup restore3":          "AOA",
		"backup backup failover backup":                        "AAS",
		"backup failover backup move":                          "AS",
		"backup failover backup return":                        "AO",
		"backup failover backup return move":                   "AO",
		"backup failover backup return failover":               "AO",
		"backup move backup unmove":                            "AO",
		"backup backup restore1 backup failover backup return": "AOAO",
		// The record has room for four forks.
		"backup restore1 backup restore2 backup restore3 backup restore4 backup restore5": "?AAAA",
	} {
		t.Run(events, func(t *testing.T) {
			h := newVolumeHistory(t)
			for event := range strings.FieldsSeq(events) {
				h.play(event)
			}
			live := h.live()
			shown := h.status(h.world.state.Volumes())
			for i := range len(want) {
				e := h.backupNumber('1' + byte(i))
				if got := letters[e.RelationTo(&live)]; got != want[i] {
					t.Errorf("backup %d is %c, want %c; the forks are %+v", i+1, got, want[i], live.Forks())
				}
				if got := shown.Entries[len(want)-1-i].OtherCopy; got != (want[i] == 'O') {
					t.Errorf("status has other_copy: %t for backup %d", got, i+1)
				}
			}
			h.checkChoices(h.backupNumber('1'+byte(strings.LastIndexAny(want, "SA"))).At, shown)
		})
	}
}

// checkChoices checks that each caller selects the newest backup of the live data, or names it in a doubt.
func (h *volumeHistory) checkChoices(want time.Time, shown *status.Backup) {
	t := h.t
	live := h.live()
	if i := verified.ChooseFailover(h.backups, &live, live.CreatedAt, h.world.now); i < 0 || !h.backups[i].At.Equal(want) {
		t.Errorf("a failover selects backup %d of %+v, want %s", i, h.backups, want)
	}

	isNewest := h.backups[0].At.Equal(want)
	doubts := shown.Doubts(&shown.Entries[0], true) // the restore command has no default if a doubt names a backup
	if slices.ContainsFunc(doubts, func(d status.Doubt) bool { return d.Instead.Equal(want) }) == isNewest {
		t.Errorf("the restore command has the doubts %+v", doubts)
	}

	volumes := h.world.state.Volumes()
	volumes[slices.Index(volumes, live)].State = cluster.VolumeMissing
	if lost := h.status(volumes).Lost; lost == nil || lost.BackupAt == nil || !lost.BackupAt.Equal(want) {
		t.Errorf("the advice for the lost volume is %+v, want the backup of %s", lost, want)
	} else if (lost.Note == "") != isNewest {
		t.Errorf("the advice for the lost volume has the note %q", lost.Note)
	}

	h.restore = "x-jaco-restore: latest"
	plan := h.push(h.file())
	warnings := strings.Join(plan.Warnings, "\n")
	wantText(t, warnings, "from the backup of "+h.backups[0].At.Format(time.RFC3339))
	if strings.Contains(warnings, "the current data is from "+want.Format(time.RFC3339)) == isNewest {
		t.Errorf("the plan has the warnings %s", warnings)
	}
	for _, doubt := range doubts {
		wantText(t, warnings, doubt.Text)
	}
	if len(plan.HiddenWrites) != 1 || (plan.HiddenWrites[0].Since != nil) != isNewest {
		t.Errorf("the plan hides the writes %+v", plan.HiddenWrites)
	}
}

// TestFailoverAgeSurvivesMove restores a backup that is older than max_age, and moves the volume.
func TestFailoverAgeSurvivesMove(t *testing.T) {
	h := newVolumeHistory(t)
	h.play("backup")
	h.world.now = h.world.now.Add(100 * time.Hour)
	restoredAt := h.world.now
	h.play("restore1")
	h.play("move")
	live := h.live()
	age := verified.FailoverAge(h.backups[0].At, &live, h.world.now)
	if want := h.world.now.Sub(restoredAt); (age - want).Abs() > time.Minute {
		t.Errorf("a failover hides %s of writes, want %s", age, want)
	}
	h.play("failover")
}

// TestPreviousFormatStoresNoAncestry plays a rolling upgrade, in which nodes of the previous release read the log.
func TestPreviousFormatStoresNoAncestry(t *testing.T) {
	h := newVolumeHistory(t)
	previous := clustertest.InitializedAt(t, cluster.FormatRelease8).State.Read()
	h.world.fixed.OmitsAncestry = scheduler.InputOf(previous, h.view, h.world.now).OmitsAncestry
	for event := range strings.FieldsSeq("backup backup backup restore2 move backup unmove restore1") {
		h.play(event)
	}
	if format := cluster.FormatOf(&cluster.ApplyPlan{Volumes: h.world.state.Volumes()}); format > previous.Format() {
		t.Errorf("the records need format %d", format)
	}
	first := h.backupNumber('1')
	second := h.backupNumber('2')
	live := h.live()
	if first.RelationTo(&live) != cluster.RelationAncestor || second.RelationTo(&live) != cluster.RelationOther {
		t.Errorf("the restored copy has the forks %+v", live.Forks())
	}
	h.world.fixed.OmitsAncestry = false
	h.apply(h.file())
	if got := h.live().Ancestry[0]; got.Branch != first.Branch || !got.Until.Equal(first.At) {
		t.Errorf("after the upgrade, the first fork is %+v", got)
	}
}

func TestPlanRestoresUnlistedBackup(t *testing.T) {
	h := newHistory(t, database(1, ""))
	for range 3 * cluster.MaxKeptBackups {
		h.backUp(cluster.VerifiedChecked)
	}
	var record cluster.Backup
	record.SetEntries(h.backups, h.world.now)
	isListed := func(e cluster.BackupEntry) bool { return slices.Contains(record.Entries, e) }
	unlisted := slices.DeleteFunc(h.backups, isListed)
	h.backups = record.Entries
	line := desired.VolumeRestore{At: unlisted[0].At}
	plan := h.push(database(1, "x-jaco-restore: "+line.Setting()))
	wantText(t, strings.Join(plan.Warnings, "\n"), "the newest good backup up to "+line.At.Format("2006-01-02 15:04"))
	if since := plan.HiddenWrites[0].Since; since != nil {
		t.Errorf("the plan takes the listed backup of %s for the selected backup", since)
	}
}
