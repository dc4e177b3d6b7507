package dryrun

import (
	"strings"
	"testing"
)

// TestPlanOfRestoreUnderFormerName checks the plan for a renamed volume whose backup is of another Docker volume.
func TestPlanOfRestoreUnderFormerName(t *testing.T) {
	renamed := func(settings string) string {
		return strings.NewReplacer("data:/", "other:/", "{data:", "{other:").Replace(database(1, settings))
	}
	for line, want := range map[string]string{
		latestBackup: "add `volume: shop/data` to x-jaco-restore",
		"x-jaco-restore: {backup: latest, volume: shop/data}": "will be restored into the new volume",
	} {
		c := withNamedVolume(t)
		c.push(renamed(fromUnnamed))
		c.wantRunning(unnamedData)
		wantText(t, strings.Join(c.push(renamed(line)).Warnings, "\n"), want)
	}
}

// TestRestoreFromFormerDeploymentNeedsNoPrivilege covers a folder that was renamed under the same rules.
func TestRestoreFromFormerDeploymentNeedsNoPrivilege(t *testing.T) {
	c := withBackup(t)
	c.push(database(1, "x-jaco-restore: {backup: latest, volume: blog/data}")) // fails the test if the plan refuses it
}
