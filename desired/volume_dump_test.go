package desired

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRestoreInheritsTheDumpLoader(t *testing.T) {
	const (
		backup   = `x-jaco-backup: {schedule: "15 3 * * *", dump: {command: [dump]}, verify: {restore: [load, "${ROLE}"]}}`
		onVolume = "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {" + backup + "}}\n"
		onMount  = "services: {db: {image: db, volumes: [{type: bind, source: /srv/db, target: /data/, " + backup + "}]}}\n"
		restore  = "volumes: {data: !override {x-jaco-restore: latest}}\n"
		writer   = "services: {cron: {image: cron, volumes: [data:/data]}}\n"
	)
	inherited := &DumpLoader{Service: "db", Command: []string{"load", "tester"}}
	for name, c := range map[string]struct {
		shared, override string
		want             *DumpLoader
	}{
		"!override": {onVolume, restore, inherited},
		"!reset":    {onVolume, "volumes: {data: {x-jaco-backup: !reset null, x-jaco-restore: latest}}\n", inherited},
		"a host path": {
			onMount,
			"services: {db: {volumes: [{type: bind, source: ./own-db, target: /data/, x-jaco-backup: !reset null}]}}\n" +
				"volumes: {folder-own-db: {x-jaco-restore: latest}}\n",
			inherited,
		},
		"a named service":    {strings.Replace(onVolume, "dump: {", "dump: {service: db, ", 1), writer + restore, inherited},
		"a missing service":  {strings.Replace(onVolume, "dump: {", "dump: {service: gone, ", 1), restore, nil},
		"several writers":    {onVolume, writer + restore, nil},
		"an invalid setting": {strings.Replace(onVolume, "15 3", "99 3", 1), restore, nil},
		"no restore":         {onVolume, "volumes: {data: !override {}}\n", nil},
	} {
		t.Run(name, func(t *testing.T) {
			d := mustCompileIn(t, files(
				"compose.yaml", c.shared,
				".env", "ROLE=owner\n",
				"jaco.yaml", "files: [compose.yaml, override.yaml]\n",
				"env/staging/override.yaml", c.override,
				"env/staging/.env", "ROLE=tester\n",
			), "shop--staging", "staging")
			if diff := cmp.Diff(c.want, d.Volumes[0].DumpLoader()); diff != "" {
				t.Error(diff)
			}
			if len(d.BackedUp()) > 0 {
				t.Error("staging makes backups")
			}
		})
	}
}
