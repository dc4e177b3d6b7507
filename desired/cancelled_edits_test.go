package desired

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCancelledEdits(t *testing.T) {
	const (
		twoFiles = "files: [compose.yaml, later.yaml]\n"
		web      = "services:\n  web:\n    image: web\n"
		hostPath = "services: {web: {volumes: [{type: bind, source: /srv/data, target: /data, bind: {create_host_path: false}}]}}\n"
		mounted  = web + "    volumes: [./data:/data]\nvolumes: {data: }\n"
	)
	merged := func(base, later string) []string {
		return []string{"compose.yaml", base, "later.yaml", later, OverlayFile, twoFiles}
	}
	for name, c := range map[string]struct {
		files       []string
		environment string
		edit        [3]string // the file, the old text and the new text
		want        string    // "" for no warning
	}{
		"scalar": {files: merged(web, "services: {web: {image: web:2}}"), edit: [3]string{"compose.yaml", "image: web", "image: web:3"},
			want: "compose.yaml:3: services.web.image: this change has no effect, because later.yaml:1 overrides it"},
		"same value in both files": {files: merged(web, "services: {web: {image: web:2}}"), edit: [3]string{"compose.yaml", "image: web", "image: web:2"}},
		"unchanged line moves":     {files: merged(web, "services: {web: {image: web:2}}"), edit: [3]string{"compose.yaml", "    image", "    user: me\n    image"}},
		"new override":             {files: merged(web, "services: {web: {user: me}}"), edit: [3]string{"later.yaml", "user: me", "image: web:2"}},
		"list and mapping": {files: merged(web+"    environment: [A=1, B=1]\n", "services: {web: {environment: {A: 2}}}"), edit: [3]string{"compose.yaml", "A=1, B=1", "A=3, B=3"},
			want: "compose.yaml:4: services.web.environment.A: this change"},
		"removed line": {files: merged(web+"    environment: [A=1, B=1]\n", "services: {web: {environment: {A: 2}}}"), edit: [3]string{"compose.yaml", "A=1, ", ""},
			want: "compose.yaml: services.web.environment.A: its removal has no effect, because later.yaml still sets it"},
		"reset": {files: merged(web, "services: {web: {ports: !reset []}}"), edit: [3]string{"compose.yaml", "    image", "    ports: ['80:80']\n    image"},
			want: "compose.yaml:3: services.web.ports: this change"},
		"merged list": {files: merged(web+"    ports: ['80:80']\n", "services: {web: {ports: ['81:81']}}"), edit: [3]string{"compose.yaml", "80:80", "82:82"}},
		"volume in place of a host path": {files: merged(mounted, hostPath), edit: [3]string{"compose.yaml", "./data", "data"},
			want: "compose.yaml:4: services.web.volumes[/data]: this change has no effect, because later.yaml:1"},
		"backup of a host path": {files: merged(mounted, hostPath),
			edit: [3]string{"compose.yaml", "./data:/data", "{type: bind, source: ./data, target: /data, " + pathBackup + "}"}},
		"unchanged extension": {
			files: merged(web+"    volumes: [data:/data]\nvolumes:\n  data:\n    "+pathBackup+"\n", "volumes: {data: !override {external: true, name: old}}"),
			edit:  [3]string{"compose.yaml", "image: web", "image: web:2"},
			want:  "compose.yaml:7: volumes.data.x-jaco-backup: has no effect, because later.yaml:1 replaces volumes.data",
		},
		"included file": {files: []string{"compose.yaml", "include: [web.yaml]\nservices: {web: {image: web:2}}", "web.yaml", web},
			edit: [3]string{"web.yaml", "image: web", "image: web:3"}, want: "web.yaml:3: services.web.image: this change has no effect, because compose.yaml:2"},
		"base file": {files: []string{"compose.yaml", "services: {app: {image: app, extends: {file: web.yaml, service: web}}}", "web.yaml", web},
			edit: [3]string{"web.yaml", "image: web", "image: web:3\n    user: me"}, want: "web.yaml:3: services.app.image: this change has no effect, because compose.yaml:1"},
		"replicas in jaco.yaml": {files: []string{"compose.yaml", web + "    deploy: {replicas: 1}\n", OverlayFile, "services: [{name: web, replicas: 2}]"},
			edit: [3]string{"compose.yaml", "replicas: 1", "replicas: 3"}, want: "services.web.deploy.replicas: this change has no effect, because jaco.yaml:1"},
		"files for variables": {files: []string{"compose.yaml", web, OverlayFile, "environment: [.env, site.env]", ".env", "K='a\nB=1'\nA=1\n", "site.env", "B=2\nA=2"},
			edit: [3]string{".env", "=1", "=3"}, want: ".env:3: A: this change has no effect, because site.env:2"},
		"variable that a later file extends": {files: []string{"compose.yaml", web, OverlayFile, "environment: [.env, site.env]", ".env", "A=1", "site.env", "A=${A}2"},
			edit: [3]string{".env", "A=1", "A=3"}},
		"env_file": {files: []string{"compose.yaml", web + "    env_file: web.env\n    environment: {A: 2}\n", "web.env", "A=1\nB=1"},
			edit: [3]string{"web.env", "=1", "=3"}, want: "web.env:1: services.web.environment.A: this change has no effect, because compose.yaml:5"},
		"variable that is passed on": {files: []string{"compose.yaml", web + "    env_file: .env\n    environment: [A, 'B=x${B}']\n", ".env", "A=1\nB=1"},
			edit: [3]string{".env", "=1", "=3"}},
		"variable of an environment": {files: []string{"compose.yaml", web, ".env", "A=1\nB=1", "env/prod/.env", "A=2"}, environment: "prod",
			edit: [3]string{".env", "=1", "=3"}, want: ".env:1: A: this change has no effect, because env/prod/.env:1"},
		"file of an environment": {files: []string{"compose.yaml", web, "web.conf", "a", "env/prod/web.conf", "b"}, environment: "prod",
			edit: [3]string{"web.conf", "a", "c"}, want: "web.conf: this change has no effect, because env/prod/web.conf overrides it"},
		"jaco.yaml of an environment": {
			files: []string{"compose.yaml", web, OverlayFile, "services: [{name: web, replicas: 1}]", "env/prod/jaco.yaml", "services: [{name: web, replicas: 2}]"},
			edit:  [3]string{OverlayFile, "1", "3"}, environment: "prod", want: "jaco.yaml:1: services[web].replicas: this change has no effect, because env/prod/jaco.yaml:1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			edited, options := slices.Clone(c.files), Options{Environment: c.environment, Ungated: true}
			at := slices.Index(edited, c.edit[0]) + 1
			edited[at] = strings.ReplaceAll(edited[at], c.edit[1], c.edit[2])
			for _, revision := range [][]string{c.files, edited} {
				if _, err := CompileWith(files(revision...), "shop", "deployments/shop", options); err != nil {
					t.Fatal(err)
				}
			}
			notes := CancelledEdits(files(c.files...), files(edited...), "shop", "deployments/shop", options)
			if c.want == "" && len(notes) == 0 {
				return
			}
			if c.want == "" || len(notes) != 1 || !strings.Contains(strings.ReplaceAll(notes[0].String(), "deployments/shop/", ""), c.want) {
				t.Errorf("got %q, want %q", notes, c.want)
			}
		})
	}
}

// TestOverriddenExtensionsAreReported also checks that the overlay of a released importer keeps its meaning.
func TestOverriddenExtensionsAreReported(t *testing.T) {
	base := dbWith("data:/data") + "volumes: {data: {" + pathBackup + "}}\n"
	for later, want := range map[string]struct {
		backup, warning bool
		note            string
	}{
		"!override {external: true, name: old}":    {warning: true, note: "compose.jaco.yaml:1 replaces volumes.data"},
		"{x-jaco-backup: !reset null}":             {note: "overridden by deployments/shop/compose.jaco.yaml:1"},
		"{x-jaco-backup: {schedule: '0 4 * * *'}}": {backup: true, note: "x-jaco-backup.schedule: overridden by"},
		"{external: true, name: old}":              {backup: true},
	} {
		d, err := compileLayers(base, "volumes: {data: "+later+"}")
		if err != nil {
			t.Fatal(err)
		}
		if backup := d.Volume("data").Backup != nil; backup != want.backup {
			t.Errorf("%s: the backup is in force: %t", later, backup)
		}
		if want.note == "" && len(d.Ignored) == 0 {
			continue
		}
		if len(d.Ignored) != 1 || d.Ignored[0].Warning != want.warning || !strings.Contains(d.Ignored[0].String(), want.note) {
			t.Errorf("%s: the notes are %+v", later, d.Ignored)
		}
	}
}

// Moving such a key to staging's file would end production's backups.
func TestBackupOfProductionIsNotCancelledByStaging(t *testing.T) {
	folder := func(backup string) fstest.MapFS {
		return files("compose.yaml", "services: {db: {image: db, volumes: ['data:/data', {type: bind, source: /srv, target: /srv"+backup+"}]}}\n"+
			"volumes: {data: {x-jaco-shared: true"+backup+"}}\n",
			"env/staging/jaco.yaml", "files: [compose.yaml, o.yaml]\n",
			"env/staging/o.yaml", "services: {db: {volumes: [{type: bind, source: ./own, target: /srv, x-jaco-backup: !reset null}]}}\nvolumes: {data: !override {}}\n")
	}
	after := folder(", x-jaco-backup: {schedule: '0 3 * * *'}")
	mustCompileIn(t, after, "shop--staging", "staging")
	if notes := CancelledEdits(folder(""), after, "shop--staging", "deployments/shop", Options{Environment: "staging"}); len(notes) > 0 {
		t.Errorf("got the warnings %v", notes)
	}
}
