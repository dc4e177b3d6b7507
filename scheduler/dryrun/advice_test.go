package dryrun_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// withMounts returns a compose file with one service. Each source that is no host path is declared as a volume.
func withMounts(settings string, mounts ...string) string {
	var volumes []string
	for _, m := range mounts {
		if source, _, _ := strings.Cut(m, ":"); !strings.HasPrefix(source, "/") {
			volumes = append(volumes, source+": {}")
		}
	}
	return fmt.Sprintf("services: {db: {%s, volumes: ['%s']}}\nvolumes: {%s}", settings, strings.Join(mounts, "', '"), strings.Join(volumes, ", "))
}

// TestDefaults counts the edits that a plan offers without a condition. Only those can be the default of a patch.
func TestDefaults(t *testing.T) {
	const pg = "image: pg:1"
	for name, test := range map[string]struct {
		before   string
		change   composeFiles
		defaults int
	}{
		"a renamed volume":                    {onVolume, composeFiles{"blog": withMounts(pg, "files:/pg/data")}, 1},
		"a renamed folder with two volumes":   {withMounts(pg, "data:/data", "log:/log"), composeFiles{"blog": "", "wiki": withMounts(pg, "data:/data", "log:/log")}, 2},
		"a volume replaces a host path":       {onHostPath, composeFiles{"blog": onVolume}, 1},
		"one mount goes, and another comes":   {onVolume, composeFiles{"blog": withMounts(pg, "index:/index")}, 0},
		"a corrected mount and a log volume":  {onVolume, composeFiles{"blog": withMounts(pg, "files:/pg", "log:/log")}, 0},
		"only a subfolder":                    {onVolume, composeFiles{"blog": withMounts(pg, "base:/pg/data/base")}, 0},
		"a new volume for a new version":      {onVolume, composeFiles{"blog": onNewVolume}, 0},
		"a second installation on one folder": {onHostPath, composeFiles{"wiki": onHostPath}, 0},
		"another application's database":      {onVolume, composeFiles{"blog": "", "wiki": withMounts(pg+", environment: {DB: wiki}", "data:/pg/data")}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newWriterFleet(t, composeFiles{"blog": test.before})
			f.writeAll(test.change)
			waits, defaults := f.plan().DataWaits, 0
			for _, wait := range waits {
				edits := slices.DeleteFunc(slices.Clone(wait.Remedies), func(r verified.Remedy) bool { return !status.IsEdit(r) || r.HidesWrites })
				if len(edits) == 1 && edits[0].Note == "" {
					defaults++
				}
			}
			if len(waits) == 0 || defaults != test.defaults {
				t.Errorf("%d defaults, want %d: %+v", defaults, test.defaults, waits)
			}
		})
	}
}

// TestVolumeInsideAnother follows the advice to fill the inner volume at another path first.
func TestVolumeInsideAnother(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(composeFiles{"blog": withMounts("image: pg:1", "data:/pg/data", "wal:/pg/data/wal")})
	f.wantHeld("blog", verified.WouldStartEmpty, "first deploy the new mount at another path")
	f.deploy(composeFiles{"blog": withMounts("image: pg:1", "data:/pg/data", "wal:/new")})
	f.wantSynced("blog")
	f.deploy(composeFiles{"blog": withMounts("image: pg:1", "data:/pg/data", "wal:/pg/data/wal")})
	var paths []string
	for _, wait := range f.statusOf("blog").DataWaits {
		paths = append(paths, wait.Remedies[len(wait.Remedies)-1].LeaveData)
	}
	f.deploy(composeFiles{"blog": withMounts("image: pg:1, x-jaco-leave-data: ["+strings.Join(paths, ", ")+"]", "data:/pg/data", "wal:/pg/data/wal")})
	f.wantSynced("blog")
}

// wantDeletion checks that a plan deletes a volume, and that no warning contradicts that.
func wantDeletion(t *testing.T, p *dryrun.Plan) {
	t.Helper()
	if !slices.ContainsFunc(p.Volumes, func(v dryrun.Volume) bool { return v.Action == dryrun.VolumePrune }) || len(p.DataWaits) > 0 {
		t.Errorf("the plan has the volumes %+v, and the waits %+v", p.Volumes, p.DataWaits)
	}
	warnings := strings.Join(p.Warnings, "\n")
	if !strings.Contains(warnings, "is deleted") || strings.Contains(warnings, "is kept") || strings.Contains(warnings, "bug") {
		t.Errorf("the plan has the warnings:\n%s", warnings)
	}
}

func TestPlanDeletesDroppedVolume(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": strings.Replace(onVolume, "{}", "{x-jaco-prune: true}", 1)})
	f.writeAll(composeFiles{"blog": "services: {db: {image: pg:1}}"})
	wantDeletion(t, f.plan())
}

func TestPlanDeletesDataOfKeptPreview(t *testing.T) {
	f := newRenameFleet(t)
	f.deploy("wiki", "", "prod", "qa")
	f.write("deployments/wiki/env/qa/jaco.yaml", "preview: true\n")
	f.write("deployments/wiki/env/qa/images.env", "JACO_PREVIEW=1-1\n")
	f.submit("wiki@prod", "wiki@qa")
	f.wantVolume("wiki--qa", "jaco_wiki--qa_.1-1_data")
	f.remove("deployments/wiki/env/qa/jaco.yaml")
	wantDeletion(t, f.plan())
	f.submit("wiki@qa")
	f.wantVolume("wiki--qa", "jaco_wiki--qa_data")
}

// TestMoveBetweenHostPaths follows the advice to another path and target, and then back to the outdated path.
func TestMoveBetweenHostPaths(t *testing.T) {
	const stopAdvice, stopped = "first deploy the earlier files with `replicas: 0`", "image: pg:1, deploy: {replicas: 0}"
	f := newWriterFleet(t, composeFiles{"blog": onHostPath})
	f.deploy(composeFiles{"blog": withMounts("image: pg:1", "/srv/b:/pg")})
	if waits := fmt.Sprint(f.statusOf("blog").DataWaits); !strings.Contains(waits, stopAdvice) {
		t.Fatalf("the waits are %s", waits)
	}
	f.deploy(composeFiles{"blog": withMounts(stopped, "/srv/a:/pg/data")})
	if _, runs := f.running()["blog/db.1"]; runs {
		t.Fatal("the database writes during the copy")
	}
	f.isCopied = true
	f.deploy(composeFiles{"blog": leaving(withMounts("image: pg:1", "/srv/b:/pg"))})
	f.wantSynced("blog")

	back := composeFiles{"blog": withMounts("image: pg:1", "/srv/a:/pg")}
	f.deploy(back)
	f.wantHeld("blog", verified.WouldUseOldData, stopAdvice)
	f.deploy(composeFiles{"blog": withMounts(stopped, "/srv/b:/pg")})
	f.deploy(back)
	f.wantSynced("blog")
}

// TestFolderWithEnvironmentsIsRenamedFirst follows the plan's advice to rename in one commit, and select the data in the next.
func TestFolderWithEnvironmentsIsRenamedFirst(t *testing.T) {
	f := newWikiFleet(t, "")
	f.move("wiki", "docs")
	if waits := f.plan().DataWaits; len(waits) != 2 || !strings.Contains(waits[0].Remedies[0].Note, "push the rename first") {
		t.Fatalf("the plan has the waits %+v", waits)
	}
	f.submitTogether("wiki@prod", "wiki@staging", "docs@prod", "docs@staging")
	f.wantVolume("wiki", "jaco_wiki_data")
	remedy := f.wantHeld("docs", verified.WouldStartEmpty, "x-jaco-from").Remedies[0]
	if remedy.Note != "" {
		t.Errorf("after the push, the remedy is %q", remedy)
	}
	f.follow(remedy.String(), "docs@prod")
	f.wantVolume("docs", "jaco_wiki_data")
}

// A folder that stayed in the view would keep the names under which its backups are stored.
func TestOldFolderLeavesWithItsHold(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onHostPath})
	f.deploy(composeFiles{"blog": "", "wiki": withMounts("image: pg:1", "/srv/b:/pg/data")})
	if f.verifier.View().Deployments["blog"] == nil {
		t.Fatal("the view lacks the old folder during the hold")
	}
	f.isCopied = true
	f.settleDisks()
	f.wantSynced("wiki")
	f.verifyUntil("the old folder to leave", func(view *verified.View) bool { return view.Deployments["blog"] == nil })
}

func TestJobWithoutSchedules(t *testing.T) {
	f := newRenameFleet(t)
	f.deploy("wiki", "", "prod", "qa")
	f.edit("deployments/wiki/compose.yaml", "\nvolumes", "\njobs: {mail: {image: mail, triggers: {schedule: ['* * * * *']}}}\nvolumes")
	f.write("deployments/wiki/env/qa/jaco.yaml", "schedules: false\n")
	f.submit("wiki@prod", "wiki@qa")
	if jobs := f.status().Jobs; len(jobs) != 2 || jobs[0].Next == nil || jobs[1].Next != nil {
		t.Errorf("only production must have a next run: %+v", jobs)
	}
	if err := f.verifier.View().CheckOnDemand("wiki--qa", "mail"); err != nil {
		t.Error(err)
	}
}
