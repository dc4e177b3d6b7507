package dryrun

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

const (
	shopData     = "jaco_shop_data"
	unnamedData  = "jaco_shop_db.1_bd47413b"
	fromUnnamed  = "x-jaco-from: shop/db.1_bd47413b"
	latestBackup = "x-jaco-restore: latest"
)

// withNamedVolume returns a cluster whose database has given its unnamed volume the name data.
func withNamedVolume(t *testing.T) *realCluster {
	t.Helper()
	c := newRealCluster(t, "services: {db: {image: \"db:1\"}}\n")
	c.apply(&cluster.ReportVolumes{Node: "n1", Volumes: []cluster.VolumeReport{{DockerName: unnamedData, Deployment: "shop", Service: "db", Slot: 1, Target: "/data"}}})
	c.settle()
	c.push(database(1, fromUnnamed))
	c.wantRunning(unnamedData)
	c.backUp()
	return c
}

func withBackup(t *testing.T) *realCluster {
	t.Helper()
	c := newRealCluster(t, database(1, ""))
	c.backUp()
	return c
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got %q, want it to contain %q", text, part)
		}
	}
}

func TestRestoreOfFormerlyUnnamedVolume(t *testing.T) {
	c := withNamedVolume(t)
	plan := c.push(database(1, fromUnnamed+", "+latestBackup))
	c.wantRunning(unnamedData + ".latest")
	if old := slices.DeleteFunc(plan.Volumes, func(v Volume) bool { return v.Engine != unnamedData }); len(old) != 1 {
		t.Errorf("the plan lists the old volume as %+v, want it once", old)
	}
	c.push(database(1, fromUnnamed+", x-jaco-restore: none"))
	c.wantRunning(unnamedData)
}

func TestFormerlyUnnamedVolumeLosesItsLine(t *testing.T) {
	for name, file := range map[string]string{
		"x-jaco-from is removed": database(1, ""),
		"the key is renamed":     strings.NewReplacer("data:/", "other:/", "{data:", "{other:").Replace(database(1, "")),
	} {
		t.Run(name, func(t *testing.T) {
			c := withNamedVolume(t)
			warnings := strings.Join(c.push(file).Warnings, "\n")
			if strings.Contains(warnings, "is missing") {
				t.Errorf("the volume is in use, but the plan warns: %s", warnings)
			}
			wantText(t, warnings, "would be held", "`"+fromUnnamed+"`")
			c.wantRunning(unnamedData)
		})
	}
}

func TestGiveUpDuringRestore(t *testing.T) {
	for name, outcome := range map[string]restoreOutcome{"fails": restoreFails, "succeeds": restoreSucceeds} {
		t.Run(name, func(t *testing.T) {
			c := withBackup(t)
			c.restore = restoreHangs
			c.push(database(1, latestBackup))
			if v := c.volume(shopData); strings.Contains(v.Reason, "give up the data") || !strings.Contains(v.Reason, "rollback") {
				t.Errorf("during the restore, the only copy has the reason: %s", v.Reason)
			}
			c.giveUp(shopData)
			if v := c.volume(shopData); v.GivenUp != "" || v.Removable || !strings.Contains(v.Reason, "commit fe0000000000 was ignored") {
				t.Errorf("after a Give-Up the only copy is %+v", v)
			}
			c.restore = outcome
			c.settle()
			if outcome == restoreFails {
				c.wantRunning(shopData)
				return
			}
			wantText(t, c.volume(shopData).Reason, "give up the data")
			c.giveUp(shopData)
			if v := c.volume(shopData); !v.Removable {
				t.Errorf("after the restore a Give-Up has no effect: %+v", v)
			}
		})
	}
}

var (
	advisedLine   = regexp.MustCompile("`(x-jaco-[a-z]+): ([^`]+)`")
	replacedLines = regexp.MustCompile(`(in place of|remove its) ([^.]*)`)
)

// followAdvice edits a volume's options as the advice from jaco status volumes suggests.
func followAdvice(t *testing.T, options, reason string) string {
	t.Helper()
	fields := map[string]string{}
	replaced := fmt.Sprint(replacedLines.FindAllString(reason, -1))
	for field := range strings.SplitSeq(options, ", ") {
		if key, _, _ := strings.Cut(field, ": "); !strings.Contains(replaced, key) {
			fields[key] = field
		}
	}
	for _, line := range advisedLine.FindAllStringSubmatch(reason, -1) {
		fields[line[1]] = strings.Trim(line[0], "`")
	}
	return strings.Join(slices.Sorted(maps.Values(fields)), ", ")
}

// TestAdviceForUnusedCopiesWorks follows the advice for every copy that a series of commits leaves
// unused.
func TestAdviceForUnusedCopiesWorks(t *testing.T) {
	const byTime = `x-jaco-restore: "2026-12-20T13:00"`
	for name, test := range map[string]struct {
		start   func(*testing.T) *realCluster
		commits []string
	}{
		"two restores":                  {withBackup, []string{latestBackup, byTime}},
		"a return to the original":      {withBackup, []string{latestBackup, "x-jaco-restore: none"}},
		"a restored copy by name":       {withBackup, []string{latestBackup, "x-jaco-from: shop/data.latest"}},
		"a restore of such a copy":      {withBackup, []string{latestBackup, "x-jaco-from: shop/data.latest, " + byTime}},
		"a restore with a takeover":     {withNamedVolume, []string{fromUnnamed + ", " + latestBackup}},
		"an empty start":                {withNamedVolume, []string{"x-jaco-from: none"}},
		"a return from an empty volume": {withNamedVolume, []string{"x-jaco-from: none", fromUnnamed}},
	} {
		play := func(t *testing.T) *realCluster {
			c := test.start(t)
			for _, options := range test.commits {
				c.push(database(1, options))
			}
			return c
		}
		unused := slices.DeleteFunc(volumeStatuses(play(t).input()), func(v status.Volume) bool { return v.Live })
		if len(unused) == 0 {
			t.Errorf("%s: no copy is unused", name)
		}
		for _, v := range unused {
			t.Run(name+"/"+v.Engine, func(t *testing.T) {
				t.Log(v.Reason)
				c := play(t)
				c.push(database(1, followAdvice(t, test.commits[len(test.commits)-1], v.Reason)) + "# advised\n")
				c.wantRunning(v.Engine)
			})
		}
	}
}

func TestRevertOfRestore(t *testing.T) {
	for name, outcome := range map[string]restoreOutcome{"failed": restoreFails, "in progress": restoreHangs} {
		t.Run(name, func(t *testing.T) {
			c := withBackup(t)
			c.restore = outcome
			c.push(database(1, latestBackup))
			c.push(database(1, ""))
			c.wantRunning(shopData)
			if why := c.reason(); why != "" {
				t.Errorf("after the revert, the reason is: %s", why)
			}
			if v := c.volume(shopData + ".latest"); v.Engine != "" {
				t.Errorf("status still lists the restore that never happened: %+v", v)
			}
		})
	}
	t.Run("succeeded", func(t *testing.T) {
		c := withBackup(t)
		c.push(database(1, latestBackup+", x-jaco-prune: true"))
		plan := c.push(database(1, "x-jaco-prune: true"))
		wantText(t, strings.Join(plan.Warnings, "\n"), "would be held", "`x-jaco-restore: none`")
		c.wantRunning(shopData + ".latest")
		if slices.ContainsFunc(plan.Volumes, func(v Volume) bool { return v.Action == VolumePrune }) {
			t.Errorf("the revert prunes the restored volume: %+v", plan.Volumes)
		}
	})
}

func TestFailedRestoreRollsBackAtOnce(t *testing.T) {
	c := withBackup(t)
	c.restore = restoreFails
	c.push(database(1, latestBackup))
	c.wantRunning(shopData)
	if c.attempts != 1 {
		t.Errorf("the service was down for %d attempts, want 1", c.attempts)
	}
	wantText(t, c.reason(), "not enough free disk space", "changes a file in deployments/shop", "empty commit")
	c.restore = restoreSucceeds
	c.push(database(1, latestBackup) + "# retry\n")
	c.wantRunning(shopData + ".latest")
}

func TestRestoreWithoutBackupKeepsServiceUp(t *testing.T) {
	const tooEarly = `backup: "2026-12-01T00:00"`
	c := withBackup(t)
	c.restore = restoreFails
	plan := c.push(database(1, "x-jaco-restore: {"+tooEarly+"}"))
	wantText(t, strings.Join(plan.Warnings, "\n"), "would be rolled back", "cannot be restored from shop/data")
	if len(plan.Volumes) > 0 {
		t.Errorf("the plan changes the volumes: %+v", plan.Volumes)
	}
	wantText(t, c.reason(), "none of the volume's 1 backups matches", "jaco status backups shop")
	if c.wantRunning(shopData); c.stops > 0 {
		t.Errorf("the service was stopped %d times", c.stops)
	}
	// Only the target knows the backups of other clusters.
	c.push(database(1, "x-jaco-restore: {"+tooEarly+", cluster: fedcba9876543210}"))
	if c.attempts == 0 {
		t.Errorf("the restore did not look for another cluster's backup: %s", c.reason())
	}
}

func TestPlanComparesWithRevisionInForce(t *testing.T) {
	c := withBackup(t)
	for _, options := range []string{latestBackup, "x-jaco-restore: none", latestBackup} {
		c.push(database(1, options))
	}
	c.wantRunning(shopData)
	if plan := c.push(database(1, "x-jaco-from: shop/data.latest")); len(plan.Deployments[0].Services) != 1 {
		t.Errorf("the database switches its volume, but the plan lists the changes %+v", plan.Deployments[0].Services)
	}
}

func TestPlanSuggestsOnlyPlausibleVolumes(t *testing.T) {
	c := newRealCluster(t, one)
	var left []cluster.Volume
	for i, name := range []string{"a_data", "b_data", "b_data.latest", "cache_data", "files_data", "old_data"} {
		deployment, _, _ := strings.Cut(name, "_")
		v := cluster.Volume{
			Node: "n1", DockerName: "jaco_" + name, Deployment: deployment, Name: "data", Service: "db", Slot: 1, State: cluster.VolumePresent, HasData: true,
			UsedAt: c.now.Add(time.Duration(i-10) * time.Hour), Lineage: cluster.Lineage{Path: "/data"},
		}
		switch deployment {
		case "cache":
			v.Service = "redis"
		case "files":
			v.Path = "/srv"
		}
		left = append(left, v)
	}
	c.apply(&cluster.ApplyPlan{Volumes: left})
	store := strings.Replace(database(1, "x-jaco-from: old/data, x-jaco-restore: latest"), "db:1", "db:2", 1)
	c.view.Deployments["store"] = &verified.Accepted{Name: "store", Rules: signing.RulesNewest, Revision: [20]byte{0xaa}, Desired: mustCompile(t, "store", store)}
	c.settle()
	warnings := strings.Join(c.push(database(1, "")).Warnings, "\n")
	if got := advisedLine.FindAllString(warnings, -1); !slices.Equal(got, []string{"`x-jaco-from: b/data.latest`"}) {
		t.Errorf("the plan suggests %q, want only the copy of b that was used last", got)
	}
}
