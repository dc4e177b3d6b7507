package composeedit

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func TestRestoreOfHostPath(t *testing.T) {
	const (
		backup = "x-jaco-backup: {schedule: '0 3 * * *'}"
		db     = "services:\n  db:\n    image: db:1 # kept\n    volumes:\n      - {type: bind, source: /srv/db, target: /data, " + backup + "}\n"
		reader = "  dump: {image: 'db:1', volumes: ['/srv/db:/from:ro', '/srv/other:/to']}\n"
	)
	for name, c := range map[string]struct {
		environment string
		before      Files
		problem     string
	}{
		"one file": {before: files("compose.yaml", db+reader)},
		"an import": {before: files("docker-compose.yml", strings.Replace(db, "/srv/db", "./db", 1), "jaco.yaml", "files: [docker-compose.yml, compose.jaco.yaml]\n",
			"compose.jaco.yaml", "services:\n  db:\n    volumes:\n      - type: bind\n        source: /srv/db\n        target: /data\n        bind: {create_host_path: false}\n")},
		"an environment":   {environment: "prod", before: files("compose.yaml", db+reader, "env/prod/jaco.yaml", "")},
		"a path inside it": {before: files("compose.yaml", db+strings.Replace(reader, "/srv/db", "/srv/db/wal", 1)), problem: "or of a path inside it"},
	} {
		r := &Restore{Deployment: "shop", Prefix: "deployments/shop", Environment: c.environment, Volumes: []Volume{{Name: "host-srv-db", Value: value}}}
		edited, err := r.Apply(c.before)
		if err != nil || c.problem != "" {
			if err == nil || c.problem == "" || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		d, err := r.compile(edited)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		v := d.Volume("host-srv-db")
		if !v.Restores() || v.Restore.Setting() != value || v.Backup == nil || !v.ReplacesPath("shop", "/srv/db") {
			t.Errorf("%s: the volume is %+v", name, v)
		}
		for _, s := range d.Services {
			if m := s.Container.Mounts[0]; m.Kind != desired.VolumeMount || m.Volume != v.Name || m.ReadOnly != (s.Name == "dump") {
				t.Errorf("%s: service %s has the mount %+v", name, s.Name, m)
			}
		}
		if c.environment != "" && string(edited["compose.yaml"]) != string(c.before["compose.yaml"]) {
			t.Errorf("%s: the shared file was changed", name)
		}
	}
}
