package review

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/desired"
)

// shopFiles is the deployment that the cases of TestDangers edit.
var shopFiles = map[string]string{
	"compose.yaml": `services:
  web:
    image: nginx:1.27
    environment: {MODE: live}
  login:
    image: login:1
  db:
    image: postgres:17
    volumes:
      - data:/data
      - {type: bind, source: /srv/files, target: /files, x-jaco-backup: {schedule: "0 4 * * *"}}
      - cache:/cache
volumes:
  data: {x-jaco-backup: {schedule: "0 3 * * *"}}
  cache: {x-jaco-prune: true}
`,
	"jaco.yaml": `routes:
  - {domain: shop.example.com, service: web, port: 80}
  - {domain: shop.example.com, path: /admin, service: web, port: 80, auth: {forward: {service: login, port: 9000, path: /check}}}
  - {domain: office.example.com, service: web, port: 81, allow: [192.0.2.0/24]}
`,
}

// compileShop compiles shopFiles after applying pairs of old and new text.
func compileShop(t *testing.T, edits ...string) *desired.Deployment {
	t.Helper()
	files := fstest.MapFS{}
	for name, text := range shopFiles {
		files[name] = &fstest.MapFile{Data: []byte(strings.NewReplacer(edits...).Replace(text))}
	}
	d, err := desired.CompileWith(files, "shop", "deployments/shop", desired.Options{Ungated: true, Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestUndoneRestoreNamesTheHiddenWrites(t *testing.T) {
	const volume = "data: {"
	restored := compileShop(t, volume, volume+"x-jaco-restore: latest, ")
	undone := compileShop(t, volume, volume+"x-jaco-restore: none, ")
	want := []string{"the data of volume data is replaced: it becomes the Docker volume jaco_shop_data, " +
		"and its services no longer see the writes that are only in " + restored.EngineVolume("data")}
	if got := dangers(restored, undone); !slices.Equal(got, want) {
		t.Errorf("dangers = %q, want %q", got, want)
	}
}

func TestDangers(t *testing.T) {
	const (
		login       = ", auth: {forward: {service: login, port: 9000, path: /check}}"
		officeRoute = "  - {domain: office.example.com, service: web, port: 81, allow: [192.0.2.0/24]}\n"
		dataBackup  = `x-jaco-backup: {schedule: "0 3 * * *"}`
	)
	for _, tc := range []struct {
		name  string
		edits []string
		want  []string
	}{
		{"a variable changes", []string{"MODE: live", "MODE: test"}, nil},
		{"a service without data gets another image", []string{"nginx:1.27", "nginx:1.28"}, nil},
		{"a protected route is added", []string{"routes:\n", "routes:\n  - {domain: new.example.com, service: web, port: 82" + login + "}\n"}, nil},
		{
			"an open route is added", []string{"routes:\n", "routes:\n  - {domain: new.example.com, service: web, port: 82}\n"},
			nil,
		},
		{"a login is removed", []string{login, ""}, []string{"route shop.example.com/admin no longer requires a login"}},
		{"a login changes", []string{"/check", "/health"}, []string{"the login of route shop.example.com/admin changes"}},
		{
			"an open route gets another service", []string{"shop.example.com, service: web, port: 80", "shop.example.com, service: db, port: 5432"},
			[]string{"route shop.example.com/ exposes port 5432 of service db without a login"},
		},
		{
			"an allow list is removed", []string{", allow: [192.0.2.0/24]", ""},
			[]string{"the client addresses that may use route office.example.com/ change"},
		},
		{"TLS is turned off", []string{"allow:", "tls: off, allow:"}, []string{"route office.example.com/ no longer uses HTTPS"}},
		{
			"a protected route is removed", []string{officeRoute, ""},
			[]string{"the protected route office.example.com/ is removed, so another route of its domain may serve that path without protection"},
		},
		{
			"a port is published", []string{"image: login:1", "image: login:1\n    ports: ['9000:9000']"},
			[]string{"service login publishes its port 9000/tcp on all addresses of its nodes"},
		},
		{
			"a privilege is used", []string{"image: login:1", "image: login:1\n    privileged: true"},
			[]string{"services.login.privileged uses the privilege privileged"},
		},
		{
			"a database gets another image", []string{"postgres:17", "postgres:18"},
			[]string{"service db opens its data with another image; check that postgres:18 can read what postgres:17 has written"},
		},
		{"a mount moves", []string{"data:/data", "data:/other"}, []string{"service db no longer sees the data that it has in /data"}},
		{"a volume returns to the default backup", []string{dataBackup, ""}, nil},
		{"a volume's backup is removed", []string{dataBackup, "x-jaco-backup: none"}, []string{"volume data is no longer backed up"}},
		{
			"a host path's backup is removed", []string{`, x-jaco-backup: {schedule: "0 4 * * *"}`, ", x-jaco-backup: none"},
			[]string{"the data of host path /srv/files is no longer backed up"},
		},
		{
			"a backup is restored", []string{dataBackup, dataBackup + `, x-jaco-restore: {backup: "2026-12-19T03:15"}`},
			[]string{"the data of volume data is replaced by a backup (x-jaco-restore)"},
		},
		{
			"another copy is chosen", []string{dataBackup, dataBackup + ", x-jaco-home: n2"},
			[]string{"volume data uses the copy on node n2, which may hold other data (x-jaco-home); if another copy is live, its services restart and no longer see its writes"},
		},
		{
			"pruning is turned on", []string{dataBackup, dataBackup + ", x-jaco-prune: true"},
			[]string{"volume data will be deleted once it is no longer used (x-jaco-prune)"},
		},
		{
			"a volume with pruning is removed", []string{"      - cache:/cache\n", "", "  cache: {x-jaco-prune: true}\n", ""},
			[]string{
				"volume cache is no longer used and has x-jaco-prune, so a commit with this change deletes its data",
				"service db no longer sees the data that it has in /cache",
			},
		},
		{
			"a backup is removed while another copy is chosen", []string{dataBackup, "x-jaco-backup: none, x-jaco-home: n2"},
			[]string{"volume data uses the copy on node n2, which may hold other data (x-jaco-home); if another copy is live, its services restart and no longer see its writes", "volume data is no longer backed up"},
		},
		{
			"a backup is removed while pruning is turned on", []string{dataBackup, "x-jaco-backup: none, x-jaco-prune: true"},
			[]string{"volume data is no longer backed up", "volume data will be deleted once it is no longer used (x-jaco-prune)"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := dangers(compileShop(t), compileShop(t, tc.edits...)); !slices.Equal(got, tc.want) {
				t.Errorf("dangers = %q, want %q", got, tc.want)
			}
		})
	}
}

// A review of all files has no old revision, also if the deployment runs already. It lists no route as a danger.
func TestDangersWithoutOldRevision(t *testing.T) {
	got := dangers(nil, compileShop(t))
	if want := []string{"services.db.volumes[1] uses the privilege bind:/srv/files"}; !slices.Equal(got, want) {
		t.Errorf("dangers = %q, want %q", got, want)
	}
}

func TestDangersOfRemoval(t *testing.T) {
	want := []string{
		"the deployment is removed",
		"volume cache is no longer used and has x-jaco-prune, so a commit with this change deletes its data",
		"volume data is no longer used",
		"the data of host path /srv/files is no longer backed up",
	}
	if got := dangers(compileShop(t), nil); !slices.Equal(got, want) {
		t.Errorf("dangers = %q, want %q", got, want)
	}
}

func TestNewImageOnHostPathIsDangerous(t *testing.T) {
	for mount, want := range map[string][]string{
		"/srv/db:/var/lib/mysql":    {"service login opens its data with another image; check that mariadb:11.4 can read what mariadb:10.6 has written"},
		"/srv/db:/var/lib/mysql:ro": nil,
		"/run/app.sock:/app.sock":   nil,
	} {
		withImage := func(image string) *desired.Deployment {
			return compileShop(t, "login:1", image+"\n    volumes: ['"+mount+"']")
		}
		if got := dangers(withImage("mariadb:10.6"), withImage("mariadb:11.4")); !slices.Equal(got, want) {
			t.Errorf("%s: dangers = %q, want %q", mount, got, want)
		}
	}
}

func TestPreviewDangers(t *testing.T) {
	preview := func(reach *desired.Reach) *desired.Deployment {
		return &desired.Deployment{Name: "shop--a", Preview: &desired.Preview{Reach: reach}}
	}
	unlimited, public := preview(nil), preview(&desired.Reach{})
	database := preview(&desired.Reach{Prefixes: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}})
	for _, test := range []struct {
		before, after *desired.Deployment
		want          string
	}{
		{nil, public, ""},
		{unlimited, database, ""},
		{database, database, ""},
		{public, nil, "the deployment is removed"},
		{public, database, "the preview can reach 10.1.0.0/24"},
		{public, preview(&desired.Reach{Ingress: true}), "the preview can reach the cluster's routes"},
		{public, unlimited, "the preview can reach the nodes and private addresses"},
		{public, &desired.Deployment{Name: "shop--a"}, "the environment is no longer a preview, so it loses a preview's limits"},
	} {
		if got := strings.Join(dangers(test.before, test.after), "; "); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
