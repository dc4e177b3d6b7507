package desired

import (
	"slices"
	"strings"
	"testing"
)

const pathBackup = `x-jaco-backup: {schedule: "15 3 * * *"}`

// compileLayers compiles a compose file, followed by the override file that the import writes.
func compileLayers(base, override string, privileges ...string) (*Deployment, error) {
	fsys := files("compose.yaml", base)
	if override != "" {
		fsys = files("compose.yaml", base, "compose.jaco.yaml", override, OverlayFile, "files: [compose.yaml, compose.jaco.yaml]\n")
	}
	return CompileWith(fsys, "shop", "deployments/shop", Options{Privileges: privileges, Ungated: privileges == nil})
}

func dbWith(mounts string) string { return "services: {db: {image: db, volumes: [" + mounts + "]}}\n" }

// TestHostPathName pins the names by which existing backups are found.
func TestHostPathName(t *testing.T) {
	for path, want := range map[string]string{
		"/srv/db": "host-srv-db", "/srv/my_app/DB": "host-srv-my_app-DB", "/srv/latest": "host-srv-latest",
		"/srv-db": "host-srv-db-", "/srv/db.latest": "host-srv-db-latest-", "/é": "host-",
		"/srv/" + strings.Repeat("x", 100) + "/db": "host-" + strings.Repeat("x", 45) + "-db-",
	} {
		got, hashed := HostPathName(path), strings.HasSuffix(want, "-")
		if hashed && (!strings.HasPrefix(got, want) || len(got) != len(want)+8) || !hashed && got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
		if len(got) > MaxName || !objectName.MatchString(got) || BaseVolume(got) != got {
			t.Errorf("%s: %s cannot be the name of a volume", path, got)
		}
	}
}

func TestPathBackupChangesNoContainer(t *testing.T) {
	plain, err := compileLayers(dbWith("/srv/db:/data"), "")
	if err != nil {
		t.Fatal(err)
	}
	const mount = `{type: bind, source: /srv/db/, target: /data, x-jaco-backup: {schedule: "15 3 * * *", dump: {command: [dump]}, verify: {restore: [load]}}}`
	d, err := compileLayers(dbWith(mount), "", "bind:/srv/**")
	if err != nil {
		t.Fatal(err)
	}
	v := d.PathBackup("/srv/db")
	if v == nil || v.Backup.Service != "db" || *v.HostPath != (BackedUpPath{"/srv/db", "db", "/data", "deployments/shop/compose.yaml"}) {
		t.Fatalf("got %+v", v)
	}
	if len(d.Volumes) != 0 || !slices.Equal(d.BackedUp(), []*Volume{v}) || d.Services[0].SpecHash != plain.Services[0].SpecHash {
		t.Errorf("volumes %v, backups %v, or a new spec hash", d.Volumes, d.BackedUp())
	}
	if changes := Diff(plain, d); len(changes) != 1 || changes[0].Kind != UpdatedPolicy {
		t.Errorf("changes: %+v", changes)
	}
	if _, err := compileLayers(dbWith(mount), "", "bind:/opt/**"); err == nil {
		t.Error("the backup was accepted without the privilege")
	}
}

func TestPathBackupWithOverride(t *testing.T) {
	const relative, absolute = "type: bind, source: ./db, target: /data", "type: bind, source: /srv/db, target: /data"
	for _, c := range []struct{ base, override, schedule string }{
		{relative + ", " + pathBackup, absolute, "15 3 * * *"},
		{relative, absolute + ", " + pathBackup, "15 3 * * *"},
		{relative + ", " + pathBackup, absolute + `, x-jaco-backup: {schedule: "0 1 * * *"}`, "0 1 * * *"},
		{relative + ", " + pathBackup, absolute + ", x-jaco-backup: !reset null", ""},
	} {
		d, err := compileLayers(dbWith("{"+c.base+"}"), dbWith("{"+c.override+"}"))
		if err != nil {
			t.Fatal(err)
		}
		v := d.PathBackup("/srv/db")
		if (v == nil) != (c.schedule == "") || v != nil && (v.Backup.Schedule.Cron != c.schedule || v.HostPath.File != "deployments/shop/compose.jaco.yaml") {
			t.Errorf("%+v: got %+v", c, v)
		}
	}
}

func TestBackupOnMountOfVolume(t *testing.T) {
	base := dbWith("{type: bind, source: ./db, target: /data, " + pathBackup + "}")
	converted := dbWith("{type: volume, source: data, target: /data}")
	for _, c := range []struct{ override, volume, schedule string }{
		{"", "folder-db", "15 3 * * *"},
		{converted + "volumes: {data: {x-jaco-from: /srv/db, x-jaco-failover: restore}}", "data", "15 3 * * *"},
		{converted + `volumes: {data: {x-jaco-backup: {schedule: "0 1 * * *"}}}`, "data", "0 1 * * *"},
	} {
		d, err := compileLayers(base, c.override)
		if err != nil {
			t.Fatal(err)
		}
		all := d.BackedUp()
		if len(all) != 1 || all[0].Name != c.volume || all[0].HostPath != nil || all[0].Backup.Schedule.Cron != c.schedule {
			t.Errorf("%s: got %+v", c.override, all)
		}
		if warns := slices.ContainsFunc(d.Ignored, func(n Note) bool { return n.Warning }); warns != (c.schedule == "0 1 * * *") {
			t.Errorf("%s: notes %v", c.override, d.Ignored)
		}
	}
}

func TestFromPath(t *testing.T) {
	const volume = "volumes: {data: {x-jaco-from: /srv/db/}}\n"
	plain, err := compileLayers(dbWith("data:/data")+"volumes: {data: {}}", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, privilege := range []string{"bind:/srv/db", "bind:/srv/**"} {
		d, err := compileLayers(dbWith("./db:/data"), dbWith("data:/data")+volume, privilege)
		if err != nil {
			t.Fatal(err)
		}
		v := d.Volume("data")
		if !v.CopiesPath() || v.FromPath() != "/srv/db" || v.FromEngine() != "" || d.Services[0].SpecHash != plain.Services[0].SpecHash {
			t.Errorf("got %+v, or removing the line would restart the service", v)
		}
	}
	if _, err := compileLayers(dbWith("data:/data")+volume, "", "bind:/srv/other"); err == nil || !strings.Contains(err.Error(), "bind:/srv/db") {
		t.Errorf("without the privilege: %v", err)
	}
}

func TestHostPathSettingsThatCannotWork(t *testing.T) {
	bind := func(source, more string) string {
		return "{type: bind, source: " + source + ", target: /data, " + more + "}"
	}
	from := func(settings string) string {
		return dbWith("data:/data") + "volumes: {data: {x-jaco-from: " + settings + "}}"
	}
	replicas := func(text, deploy string) string {
		return strings.Replace(text, "image: db", "image: db, deploy: {"+deploy+"}", 1)
	}
	backedUp := dbWith(bind("/srv/db", pathBackup))
	for _, c := range []struct{ base, override, want string }{
		{base: dbWith("{type: tmpfs, target: /data, " + pathBackup + "}"), want: "only a host path or a named volume"},
		{base: dbWith(bind("/etc", pathBackup)), want: "belongs to the node"},
		{base: dbWith(bind("/srv/db", "read_only: true, "+pathBackup)), want: "read-only"},
		{base: dbWith(bind("/srv/db", "x-jaco-backup: off")), want: "volumes[0].x-jaco-backup: must be none, or a mapping"},
		{base: dbWith(bind("/srv/db", `x-jaco-backup: {schedule: "1 1 * * *", verify: {service: web, check: x}}`)), want: "does not mount"},
		{base: dbWith(bind("/srv/db", pathBackup) + ", {type: bind, source: /srv/db, target: /b, " + pathBackup + "}"), want: "already backs up"},
		{base: backedUp + "volumes: {host-srv-db: {}}", want: "and so is a volume"},
		{base: backedUp, override: dbWith("/srv/other:/data"), want: "replaces a mount that has x-jaco-backup"},
		{base: from("/srv/../db"), want: "not a clean path"},
		{base: from("/"), want: "belongs to the node"},
		{base: from("/srv/db, name: other"), want: "remove the volume's name"},
		{base: from("/srv/db, driver_opts: {type: none, o: bind, device: /srv/db}"), want: "driver_opts"},
		{base: strings.ReplaceAll(from("/srv/db"), "data:", "host-srv-db:"), want: "give the volume another name"},
		{base: replicas(from("/srv/db"), "replicas: 2"), want: "single copy"},
		// The user has edited the first file, but the mount of the override file wins.
		{base: from("/srv/db"), override: dbWith("/srv/db:/data"), want: "compose.jaco.yaml:1: services.db.volumes[0]: still writes to"},
	} {
		if _, err := compileLayers(c.base, c.override); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s%s: got %v, want %q", c.base, c.override, err, c.want)
		}
	}
}

func TestBackupOfUnusedVolumeWarns(t *testing.T) {
	d, err := compileLayers(dbWith("data:/data")+"volumes: {data: {"+pathBackup+"}}", dbWith("/srv/db:/data"))
	if err != nil || !slices.ContainsFunc(d.Ignored, func(n Note) bool { return n.Warning && n.Field == "volumes.data" }) {
		t.Errorf("got %+v, %v", d, err)
	}
}
