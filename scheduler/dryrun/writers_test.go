package dryrun_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// composeFiles maps folders to their compose files. An empty file removes the folder.
type composeFiles map[string]string

// newWriterFleet returns a cluster in which blog and wiki may bind /srv/a and /srv/b.
func newWriterFleet(t *testing.T, files composeFiles) *fleet {
	f := newFleet(t)
	f.apply(&cluster.ReportVolumes{Node: "node-1", Volumes: []cluster.VolumeReport{{DockerName: "old"}}})
	policy := fmt.Sprintf(fleetFile, 2)
	for _, folder := range []string{"blog", "wiki"} {
		policy += "  - {deployment: " + folder + ", privileges: ['bind:/srv/a', 'bind:/srv/b', 'volume:old', 'volume:new']}\n"
	}
	f.write("trust.yaml", policy)
	f.push()
	f.write("cluster.yaml", "backup: {targets: {main: {path: /backups}}}\n")
	f.write("deployments/other/compose.yaml", "services: {web: {image: web}}\n")
	f.deploy(files)
	return f
}

func (f *fleet) writeAll(files composeFiles) {
	for folder, text := range files {
		if f.remove("deployments/" + folder); text != "" {
			f.write("deployments/"+folder+"/compose.yaml", text+"\n")
		}
	}
}

// deploy pushes files, and lets the nodes apply them.
func (f *fleet) deploy(files composeFiles) {
	f.t.Helper()
	f.writeAll(files)
	if refused := f.push(); refused != "" {
		f.t.Fatalf("the commit was refused: %s", refused)
	}
	f.settleDisks()
}

// settleDisks is settle on nodes where /srv/a has content on node-1, and so has /srv/b once f.isCopied is set.
func (f *fleet) settleDisks() {
	f.t.Helper()
	f.settle()
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		claim, content := f.verifier.View().Claim, cluster.PathEmpty
		if node == "node-1" {
			content = cluster.PathFilled
		}
		copied := cluster.PathEmpty
		if f.isCopied {
			copied = content
		}
		f.apply(&cluster.ReportVolumes{Node: node, Paths: []cluster.PathReport{
			{Path: "/srv/a", Content: content, Claim: claim},
			{Path: "/srv/b", Content: copied, Claim: claim},
		}})
	}
	f.settle()
}

func (f *fleet) status() *status.Status {
	return scheduler.Status(diagnosis.Input{Snapshot: f.state.Read(), View: f.verifier.View(), Now: f.now})
}

func (f *fleet) statusOf(name string) *status.Deployment {
	f.t.Helper()
	all := f.status().Deployments
	i := slices.IndexFunc(all, func(d status.Deployment) bool { return d.Name == name })
	if i < 0 {
		f.t.Fatalf("status has no deployment %s", name)
	}
	part := scheduler.StatusOf(diagnosis.Input{Snapshot: f.state.Read(), View: f.verifier.View(), Now: f.now}, []string{name}).Deployments
	k := slices.IndexFunc(part, func(d status.Deployment) bool { return d.Name == name })
	if diff := cmp.Diff(all[i].DataWaits, part[k].DataWaits); diff != "" {
		f.t.Errorf("the status of %s alone has other waits (-whole +part):\n%s", name, diff)
	}
	return &all[i]
}

// wantHeld checks the first verdict on a deployment, and returns it.
func (f *fleet) wantHeld(name string, code verified.VerdictCode, text string) verified.Verdict {
	f.t.Helper()
	waits := f.statusOf(name).DataWaits
	if len(waits) == 0 || waits[0].Code != code || !strings.Contains(waits[0].String(), text) {
		f.t.Fatalf("%s has the waits %+v, want %s with %q", name, waits, code, text)
	}
	return waits[0]
}

func (f *fleet) wantSynced(name string) {
	f.t.Helper()
	if d := f.statusOf(name); d.Sync != status.AxisSynced || d.Health != status.HealthHealthy {
		f.t.Fatalf("%s is %s and %s: %s", name, d.Sync, d.Health, d.Reason)
	}
}

const (
	onVolume    = "services: {db: {image: pg:1, volumes: ['data:/pg/data']}}\nvolumes: {data: {}}"
	onHostPath  = "services: {db: {image: pg:1, volumes: ['/srv/a:/pg/data']}}"
	onDevice    = "services: {db: {image: pg:1, volumes: ['data:/pg/data']}}\nvolumes: {data: {driver_opts: {type: none, o: bind, device: /srv/a}}}"
	named       = "services: {db: {image: pg:1, volumes: ['data:/pg/data']}}\nvolumes: {data: {name: new}}"
	withWorker  = "services: {db: {image: pg:1, volumes: ['data:/pg/data']}, worker: {image: pg:1, volumes: [%s]}}\nvolumes: {data: {}}"
	sideBySide  = "services: {db: {image: pg:1, volumes: ['data:/pg/data']}, db2: {image: pg:2, volumes: ['new:/pg/data']}}\nvolumes: {data: {}, new: {}}"
	onNewVolume = "services: {db: {image: pg:2, volumes: ['new:/pg/data']}}\nvolumes: {new: {}}"
	withReader  = "services: {db: {image: pg:1, volumes: ['%s:/pg/data']}, dump: {image: dump, volumes: ['%s:/in:ro']}}"
)

const leaveAdvice = "add `x-jaco-leave-data: [/pg/data]` under services.db"

// leaving follows leaveAdvice.
func leaving(file string) string {
	return strings.Replace(file, "image: pg:1", "image: pg:1, x-jaco-leave-data: [/pg/data]", 1)
}

// heldChange is a change that the gate must hold without stopping anything, and its fix.
type heldChange struct {
	before        string       // the file of blog
	between       composeFiles // an earlier push
	change, fixed composeFiles
	held          string
	code          verified.VerdictCode
	advice        string
}

func (test heldChange) run(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": test.before})
	f.wantSynced("blog")
	if test.between != nil {
		f.deploy(test.between)
	}
	before := f.running()
	f.writeAll(test.change)
	f.lacks("node-1 /srv/b", "node-2 /srv/b", "node-3 /srv/b")
	if waits := f.plan().DataWaits; len(waits) == 0 || waits[0].Deployment != test.held || waits[0].Code != test.code {
		t.Errorf("the plan has the waits %+v", waits)
	}
	f.deploy(nil)
	f.wantHeld(test.held, test.code, test.advice)
	if changes := happened(before, f.running()); len(changes) > 0 {
		t.Errorf("replicas changed during the hold: %q", changes)
	}
	f.deploy(test.fixed)
	f.wantSynced(test.held)
}

// TestWritersStayWithTheirData pushes changes that the gate must hold, and then the line that their verdict advises.
func TestWritersStayWithTheirData(t *testing.T) {
	const (
		noMount    = "services: {db: {image: pg:1}}"
		onlyReader = "services: {dump: {image: dump, volumes: ['data:/in:ro']}}\nvolumes: {data: {}}"
		converted  = "\nvolumes: {data: {x-jaco-from: /srv/a}}"
	)
	otherTarget := strings.Replace(onVolume, "/pg/data", "/pg", 1)
	readOnly := strings.Replace(onVolume, "/pg/data", "/pg/data:ro", 1)
	otherPath := strings.Replace(onHostPath, "/srv/a", "/srv/b", 1)
	imported := strings.Replace(onVolume, "data: {}", "data: {external: true, name: old}", 1)
	otherDevice := strings.Replace(onDevice, "/srv/a", "/srv/b", 1)
	for name, test := range map[string]heldChange{
		"another mount target": {
			before: onVolume, change: composeFiles{"blog": otherTarget}, fixed: composeFiles{"blog": leaving(otherTarget)},
			held: "blog", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"the mount returns": {
			before: onVolume, change: composeFiles{"blog": otherTarget}, fixed: composeFiles{"blog": onVolume},
			held: "blog", code: verified.WouldStartEmpty, advice: "revert the whole change",
		},
		"the mount is deleted": {
			before: onVolume, change: composeFiles{"blog": noMount}, fixed: composeFiles{"blog": leaving(noMount)},
			held: "blog", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"the mount becomes read-only": {
			before: onVolume, change: composeFiles{"blog": readOnly}, fixed: composeFiles{"blog": leaving(readOnly)},
			held: "blog", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"the service moves, and a reader stays": {
			before: fmt.Sprintf(withReader, "data", "data") + "\nvolumes: {data: {}}",
			change: composeFiles{"blog": onlyReader, "wiki": onVolume},
			fixed:  composeFiles{"wiki": strings.Replace(onVolume, "data: {}", "data: {x-jaco-from: none}", 1)},
			held:   "wiki", code: verified.WouldStartEmpty, advice: "x-jaco-from: none",
		},
		"the folder and its host path are renamed": {
			before: onHostPath, change: composeFiles{"blog": "", "wiki": otherPath}, fixed: composeFiles{"wiki": onHostPath},
			held: "wiki", code: verified.WouldStartEmpty, advice: "mount /srv/a instead",
		},
		"a removed deployment is merged later": {
			before: onVolume, between: composeFiles{"blog": ""},
			change: composeFiles{"other": onVolume},
			fixed:  composeFiles{"other": strings.Replace(onVolume, "data: {}", "data: {x-jaco-from: blog/data}", 1)},
			held:   "other", code: verified.WouldStartEmpty, advice: "x-jaco-from: blog/data",
		},
		"another device": {
			before: onDevice, change: composeFiles{"blog": otherDevice}, fixed: composeFiles{"blog": onDevice},
			held: "blog", code: verified.WouldUseOldData, advice: "would keep its files in /srv/a",
		},
		"a conversion omits a reader": {
			before: fmt.Sprintf(withReader, "/srv/a", "/srv/a"),
			change: composeFiles{"blog": fmt.Sprintf(withReader, "data", "/srv/a") + converted},
			fixed:  composeFiles{"blog": fmt.Sprintf(withReader, "data", "data") + converted},
			held:   "blog", code: verified.WouldUseOldData, advice: "service dump would keep reading host path /srv/a",
		},
		"a copied folder with an imported volume": {
			before: imported, change: composeFiles{"wiki": imported}, fixed: composeFiles{"wiki": onVolume},
			held: "wiki", code: verified.WouldShareData, advice: "would write to volume old, where blog/db keeps its data",
		},
		"a copied folder": {
			before: onHostPath, change: composeFiles{"wiki": onHostPath},
			fixed: composeFiles{"wiki": strings.Replace(onHostPath, "image: pg:1", "image: pg:1, x-jaco-share-writes: [/srv/a]", 1)},
			held:  "wiki", code: verified.WouldShareData, advice: "add `x-jaco-share-writes: [/srv/a]` to service db",
		},
	} {
		t.Run(name, test.run)
	}
}

// TestCombinedChangesAreHeld is like TestWritersStayWithTheirData, for changes of several services or settings.
func TestCombinedChangesAreHeld(t *testing.T) {
	const withHelper = "services: {db: {image: pg:1, volumes: [%s]}, dump: {image: dump, volumes: ['data:/pg/data']}}\nvolumes: {data: {}}"
	otherTarget := strings.Replace(onVolume, "/pg/data", "/pg", 1)
	upgraded := strings.Replace(onNewVolume, "pg:2", "pg:2, x-jaco-leave-data: [/pg/data]", 1)
	valkey := strings.NewReplacer("{db:", "{valkey:", "image: pg:1", "image: valkey", ":/pg/data", ":/valkey")
	fork := strings.NewReplacer("image: pg:1", "image: fork/pg", ":/pg/data", ":/fork")
	takenOver := strings.Replace(otherTarget, "data: {}", "data: {x-jaco-from: blog/data}", 1)
	for name, test := range map[string]heldChange{
		"another name, image and target": {
			before: onVolume, change: composeFiles{"blog": valkey.Replace(onVolume)}, fixed: composeFiles{"blog": valkey.Replace(leaving(onVolume))},
			held: "blog", code: verified.WouldStartEmpty, advice: "at /valkey instead of /pg/data",
		},
		"a host path moves with another image and target": {
			before: onHostPath,
			change: composeFiles{"blog": "services: {web: {image: web}}", "wiki": fork.Replace(onHostPath)},
			fixed:  composeFiles{"wiki": fork.Replace(leaving(onHostPath))},
			held:   "wiki", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"a renamed folder takes over its volume at another target": {
			before: onVolume, change: composeFiles{"blog": "", "wiki": takenOver}, fixed: composeFiles{"wiki": leaving(takenOver)},
			held: "wiki", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"a split takes over its volume at another target": {
			before: fmt.Sprintf(withWorker, ""),
			change: composeFiles{"blog": "services: {worker: {image: pg:1}}", "wiki": takenOver},
			fixed:  composeFiles{"wiki": leaving(takenOver)},
			held:   "wiki", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"the new server replaces the old server": {
			before: sideBySide, change: composeFiles{"blog": onNewVolume},
			fixed: composeFiles{"blog": upgraded},
			held:  "blog", code: verified.WouldUseOldData, advice: "to switch to volume jaco_blog_new, " + leaveAdvice,
		},
		"the old server returns": {
			before: sideBySide, between: composeFiles{"blog": upgraded}, change: composeFiles{"blog": sideBySide},
			fixed: composeFiles{"blog": strings.Replace(sideBySide, "data: {}", "data: {x-jaco-restore: none}", 1)},
			held:  "blog", code: verified.WouldUseOldData, advice: "x-jaco-restore: none",
		},
		"the volume returns after a host path": {
			before:  withMounts("image: pg:1, deploy: {placement: {constraints: [node.hostname == node-1]}}", "data:/pg/data"),
			between: composeFiles{"blog": leaving(onHostPath)}, change: composeFiles{"blog": onVolume}, fixed: composeFiles{"blog": onHostPath},
			held: "blog", code: verified.WouldUseOldData, advice: "revert the whole change",
		},
		"one of two writers drops its mount": {
			before: fmt.Sprintf(withWorker, "data:/pg/data"),
			change: composeFiles{"blog": fmt.Sprintf(withWorker, "")},
			fixed:  composeFiles{"blog": fmt.Sprintf(withWorker, "], x-jaco-leave-data: [/pg/data")},
			held:   "blog", code: verified.WouldStartEmpty, advice: "x-jaco-leave-data: [/pg/data]` under services.worker",
		},
		"the volume gets a name": {
			before: onVolume, change: composeFiles{"blog": named}, fixed: composeFiles{"blog": leaving(named)},
			held: "blog", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
		"only a helper keeps the mount": {
			before: fmt.Sprintf(withHelper, "data:/pg/data"),
			change: composeFiles{"blog": fmt.Sprintf(withHelper, "")},
			fixed:  composeFiles{"blog": leaving(fmt.Sprintf(withHelper, ""))},
			held:   "blog", code: verified.WouldStartEmpty, advice: leaveAdvice,
		},
	} {
		t.Run(name, test.run)
	}
}

func TestHarmlessChangesDoNotWait(t *testing.T) {
	const billing = "services: {api: {image: billing, volumes: ['state:/var/billing']}}\nvolumes: {state: {}}"
	for name, pushes := range map[string][]composeFiles{
		"an unrelated application follows a removal":        {{"blog": onVolume}, {"blog": ""}, {"wiki": billing}},
		"an unrelated application has the same target":      {{"blog": onVolume}, {"blog": "", "wiki": strings.Replace(billing, "/var/billing", "/pg/data", 1)}},
		"another program replaces a service":                {{"wiki": onVolume}, {"wiki": billing}},
		"another program replaces a service on a host path": {{"wiki": onHostPath}, {"wiki": "services: {api: {image: billing, volumes: ['/srv/b:/var/billing']}}"}},
		"a folder is renamed after a removal":               {{"blog": onHostPath, "shop": onVolume}, {"shop": ""}, {"blog": "", "wiki": onHostPath}},
		"a folder is renamed during another hold":           {{"blog": onHostPath, "shop": onVolume}, {"shop": "", "store": onVolume}, {"blog": "", "wiki": onHostPath}},
		"the new server gets the name of the removed server": {
			{"wiki": sideBySide}, {"wiki": strings.Replace(onNewVolume, "{db:", "{db2:", 1)}, {"wiki": onNewVolume},
		},
		"one of two writers only reads":          {{"wiki": fmt.Sprintf(withWorker, "data:/files")}, {"wiki": fmt.Sprintf(withWorker, "data:/files:ro")}},
		"a folder returns after another removal": {{"blog": onHostPath, "shop": onVolume}, {"blog": ""}, {"shop": ""}, {"wiki": onHostPath}},
		"the data of a removed service stays in use": {
			{"blog": fmt.Sprintf(withWorker, "data:/files")}, {"blog": onVolume, "wiki": "services: {psql: {image: pg:1}}"},
		},
		"two applications share a folder": {{"blog": onHostPath}, {"wiki": "services: {player: {image: player, volumes: ['/srv/a:/media']}}"}},
		"a cache moves to a tmpfs":        {{"wiki": onVolume}, {"wiki": "services: {db: {image: pg:1, tmpfs: [/pg/data]}}"}},
		"a pruned volume is dropped":      {{"wiki": strings.Replace(onVolume, "{}", "{x-jaco-prune: true}", 1)}, {"wiki": "services: {db: {image: pg:1}}"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newWriterFleet(t, pushes[0])
			for _, files := range pushes[1:] {
				f.deploy(files)
			}
			f.wantSynced("wiki")
		})
	}
}

// TestLaterRemovalHoldsNoRunningService removes a database while another deployment with that image is still rolling out.
func TestLaterRemovalHoldsNoRunningService(t *testing.T) {
	const unfinished = "services: {db: {image: pg:1}, web: {image: web, deploy: {placement: {constraints: [node.hostname == none]}}}}"
	f := newWriterFleet(t, composeFiles{"blog": onVolume, "wiki": unfinished})
	f.deploy(composeFiles{"blog": ""})
	if hold := f.input().DataGate().Check("wiki"); hold != nil {
		t.Errorf("wiki is held: %s", hold)
	}
}

func TestMountOverImageVolumeIsHeld(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": "services: {db: {image: pg:1}}"})
	f.apply(&cluster.ApplyPlan{Volumes: []cluster.Volume{{
		Node: f.running()["blog/db.1"].Node, DockerName: "jaco_blog_db.1_0123abcd", Deployment: "blog", Service: "db", Slot: 1,
		Target: "/pg/data", State: cluster.VolumePresent, HasData: true,
	}}})
	f.deploy(composeFiles{"blog": onHostPath})
	f.wantHeld("blog", verified.WouldUseOldData, "x-jaco-from: blog/db.1_0123abcd")
	f.deploy(composeFiles{"blog": onVolume})
	f.wantHeld("blog", verified.WouldStartEmpty, "x-jaco-from: blog/db.1_0123abcd")
}

// TestStatusShowsBothAnswers replaces an application in one push. Only a service's name is the same.
func TestStatusShowsBothAnswers(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(composeFiles{"blog": "", "wiki": "services: {db: {image: billing, volumes: ['state:/var/billing']}}\nvolumes: {state: {}}"})
	if v := f.wantHeld("wiki", verified.WouldStartEmpty, "x-jaco-from: blog/data"); v.Remedies[0].Note == "" {
		t.Errorf("the remedy %q would be the default of a patch", v.Remedies[0])
	}
	problem := f.statusOf("wiki").Problems[0]
	if steps := fmt.Sprint(problem.Steps); !strings.Contains(steps, "blog/data") || !strings.Contains(steps, "x-jaco-from: none") || !problem.Blocked {
		t.Errorf("the problem is %+v, want both answers, and an end of --wait", problem)
	}
}

// TestRenameOffersOnlyItsOwnData renames a folder while other data at the same mount path is live, or was released earlier.
func TestRenameOffersOnlyItsOwnData(t *testing.T) {
	for _, earlier := range [][]composeFiles{{{"blog": onHostPath}}, {{"blog": onHostPath}, {"blog": ""}}, {{"blog": onVolume}, {"blog": ""}}} {
		f := newWriterFleet(t, composeFiles{"shop": onVolume})
		for _, files := range earlier {
			f.deploy(files)
		}
		f.deploy(composeFiles{"shop": "", "store": onVolume})
		if v := f.wantHeld("store", verified.WouldStartEmpty, "x-jaco-from: shop/data"); len(v.Remedies) != 2 || v.Remedies[0].Note != "" {
			t.Errorf("after %v, the verdict is %q", earlier, v)
		}
	}
}

func TestPlanWarnsOfWhatStaysOnHostPath(t *testing.T) {
	const backedUp = "services: {db: {image: pg:1, volumes: [{type: bind, source: /srv/a, target: /pg/data, x-jaco-backup: {schedule: '0 3 * * *'}}]}}"
	f := newWriterFleet(t, composeFiles{"blog": backedUp, "wiki": "services: {dump: {image: dump, volumes: ['/srv/a:/in:ro']}}"})
	wantWarning := func(text string) {
		t.Helper()
		if warnings := strings.Join(f.plan().Warnings, "\n"); !strings.Contains(warnings, text) {
			t.Errorf("the warnings lack %q:\n%s", text, warnings)
		}
	}
	f.writeAll(composeFiles{"blog": strings.Replace(onHostPath, "pg:1", "pg:1, deploy: {replicas: 2}", 1)})
	wantWarning("2 replicas will write to host path /srv/a at once")
	f.writeAll(composeFiles{"blog": strings.Replace(onVolume, "{}", "{x-jaco-from: /srv/a}", 1)})
	if warnings := strings.Join(f.plan().Warnings, "\n"); strings.Contains(warnings, "no longer be backed up") {
		t.Errorf("the volume gets the default backup, but the warnings are:\n%s", warnings)
	}
	wantWarning("wiki/dump will keep reading the old files")
	f.deploy(nil)
	if warnings := strings.Join(f.status().Cluster.Warnings, "\n"); !strings.Contains(warnings, "has readers (wiki/dump.1), but no writer") {
		t.Errorf("status has the warnings %q", warnings)
	}
}

// wantWarning checks that a deployment has one warning, and that it can still be updated.
func (f *fleet) wantWarning(name, file, text string) {
	f.t.Helper()
	if warnings := f.statusOf(name).Warnings; len(warnings) != 1 || !strings.Contains(warnings[0].Message, text) {
		f.t.Errorf("the warnings are %+v, want %q", warnings, text)
	}
	f.deploy(composeFiles{name: strings.Replace(file, "pg:1", "pg:2", 1)})
	f.wantSynced(name)
}

func TestRunningSecondWriterIsReported(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onHostPath, "wiki": strings.Replace(onHostPath, "pg:1", "pg:1, x-jaco-share-writes: /srv/a", 1)})
	before := f.running()
	f.deploy(composeFiles{"wiki": onHostPath})
	if changes := happened(before, f.running()); len(changes) > 0 {
		t.Errorf("replicas changed: %q", changes)
	}
	f.wantWarning("wiki", onHostPath, "wiki/db and blog/db both write to host path /srv/a")
}

// TestStatusShowsActualDevice covers a volume that an earlier version has left on its former device.
func TestStatusShowsActualDevice(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"wiki": onDevice})
	report := cluster.VolumeReport{DockerName: "jaco_wiki_data", Backing: cluster.Backing{Driver: "local", Device: "/srv/b"}}
	node := f.running()["wiki/db.1"].Node
	f.apply(&cluster.ReportVolumes{Node: node, Volumes: []cluster.VolumeReport{report}})
	paths := f.status().HostPaths
	if i := slices.IndexFunc(paths, func(p status.HostPath) bool { return p.Node == node && p.Path == "/srv/a" }); i < 0 || paths[i].State != status.HostPathUnused {
		t.Errorf("the host paths are %+v, want /srv/a unused", paths)
	}
	f.wantWarning("wiki", onDevice, "volume wiki/data keeps its files in /srv/b, not in /srv/a")
}

// withRestore returns onVolume with an image, and with a restore of the backup from the given minute.
func withRestore(image, minute string) composeFiles {
	file := strings.Replace(onVolume, "data: {}", "data: {x-jaco-restore: '2026-11-23T"+minute+"'}", 1)
	return composeFiles{"blog": strings.Replace(file, "pg:1", image, 1)}
}

func TestRestoreDoesNotRepeatFailedRelease(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(composeFiles{"blog": strings.Replace(onVolume, "pg:1", brokenImage, 1)})
	before := f.running()
	f.deploy(withRestore(brokenImage, "03:15"))
	f.wantHeld("blog", verified.WouldRepeatRelease, "undo the changes of db")
	if changes := happened(before, f.running()); len(changes) > 0 {
		t.Errorf("replicas changed: %q", changes)
	}
	f.deploy(withRestore("pg:1", "03:15"))
	f.wantSynced("blog")
}

// TestFailedReleaseSpoilsRestoredCopy lets a new release fail on a restored volume. The fix must not start on that volume unasked.
func TestFailedReleaseSpoilsRestoredCopy(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(withRestore(brokenImage, "03:15"))
	f.deploy(withRestore("pg:2", "03:15"))
	f.wantHeld("blog", verified.WouldUseOldData, "x-jaco-restore")
}

func TestOldRestoreNeedsConfirmation(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.writeAll(withRestore("pg:1", "03:15"))
	options := rig.CommitOptions{Message: "restore", Key: f.alice, Date: f.now.Add(-25 * time.Hour)}
	f.claim(rig.Must[signing.Hash](t)(signing.ParseHash(rig.Must[string](t)(f.repo.Commit(t.Context(), options)))))
	f.settle()
	f.wantHeld("blog", verified.RestoreUnconfirmed, "jaco bootstrap restore volume blog/data --backup 2026-11-23T03:15")

	f.deploy(withRestore("pg:2", "03:15")) // its signer may not have noticed the restore
	f.wantHeld("blog", verified.RestoreUnconfirmed, "")
	f.deploy(withRestore("pg:2", "03:16"))
	f.wantSynced("blog")
}

// TestEmptyDestinationIsHeld selects a volume that the user has created, but has not filled yet.
func TestEmptyDestinationIsHeld(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	report := func(content cluster.PathContent) {
		f.apply(&cluster.ReportVolumes{Node: "node-1",
			Volumes: []cluster.VolumeReport{{DockerName: "new", Content: content}}})
	}
	report(cluster.PathEmpty)
	f.deploy(composeFiles{"blog": strings.Replace(named, "name:", "external: true, name:", 1)})
	f.wantHeld("blog", verified.WouldStartEmpty, leaveAdvice)
	if reason := f.statusOf("blog").Reason; !strings.Contains(reason, "new on node node-1 (which is empty)") {
		t.Errorf("the reason is %s", reason)
	}
	report(cluster.PathFilled)
	f.settleDisks()
	if d := f.statusOf("blog"); d.Sync != status.AxisHeld {
		t.Errorf("blog is %s, although the copy may be unfinished", d.Sync)
	}
	f.deploy(composeFiles{"blog": named})
	f.wantSynced("blog")
}

func TestDestinationThatIsEmptyOnOneNodeIsHeld(t *testing.T) {
	for _, contents := range [][]cluster.PathContent{{cluster.PathEmpty, cluster.PathFilled}, {cluster.PathFilled, cluster.PathEmpty}} {
		f := newWriterFleet(t, composeFiles{"blog": onVolume})
		for i, node := range []string{"node-1", "node-2"} {
			f.apply(&cluster.ReportVolumes{Node: node, Volumes: []cluster.VolumeReport{{DockerName: "new", Content: contents[i]}}})
		}
		f.deploy(composeFiles{"blog": named})
		f.wantHeld("blog", verified.WouldStartEmpty, "(which is empty)")
	}
}

// Nodes report a volume that JACO did not create only after the push.
func TestFilledDestinationNeedsNoLine(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(composeFiles{"blog": named})
	f.wantHeld("blog", verified.WouldStartEmpty, "exists on no node")
	f.apply(&cluster.ReportVolumes{Node: "node-1", Volumes: []cluster.VolumeReport{{DockerName: "new"}}})
	f.settleDisks()
	f.wantSynced("blog")
}

func TestAdviceOffersNoEmptyVolume(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	empty := cluster.VolumeReport{DockerName: "jaco_blog_data", Deployment: "blog", Name: "data",
		Content: cluster.PathEmpty}
	f.apply(&cluster.ReportVolumes{Node: f.running()["blog/db.1"].Node, Volumes: []cluster.VolumeReport{empty}})
	f.deploy(composeFiles{"blog": strings.ReplaceAll(onNewVolume, "pg:2", "pg:1")})
	f.wantHeld("blog", verified.WouldStartEmpty, "x-jaco-from: none") // the report may be out of date
	if reason := f.statusOf("blog").Reason; strings.Contains(reason, "x-jaco-from: blog/data") {
		t.Errorf("status offers the empty volume: %s", reason)
	}
}
