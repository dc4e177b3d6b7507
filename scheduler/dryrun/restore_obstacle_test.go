package dryrun

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func TestPlanWarnsOfARestoreThatLacksASetting(t *testing.T) {
	const (
		dump    = `x-jaco-backup: {to: main, schedule: "15 3 * * *", dump: {command: [dump]}, verify: {restore: [load]}}`
		restore = "x-jaco-restore: {backup: latest, volume: shop/data, from: main}"
	)
	for _, c := range []struct{ source, copy, want string }{
		{dump, restore, "has no command to load it"},
		{dump, restore + ", " + dump, ""},
		{"", "x-jaco-restore: {backup: latest, volume: shop/data}", ""},
		{"", restore, ""},
		{"x-jaco-backup: {to: main, database: postgres}", restore, ""},
	} {
		cluster := newRealCluster(t, database(1, c.source))
		settings := cluster.view.Cluster.Backup
		settings.Targets = append(settings.Targets, desired.BackupTarget{Name: "other"})
		cluster.backUp()
		plan := cluster.push(`services: {db: {image: "db:1", volumes: ["data:/data"]}, reports: {image: "db:1", volumes: ["copy:/data"]}}` +
			"\nvolumes: {data: {" + c.source + "}, copy: {" + c.copy + "}}\n")
		warnings := strings.Join(plan.Warnings, "\n")
		wantText(t, warnings, "will be restored", c.want)
		if c.want == "" && strings.Contains(warnings, "a restore that fails") {
			t.Errorf("%s: %s", c.copy, warnings)
		}
	}
}
