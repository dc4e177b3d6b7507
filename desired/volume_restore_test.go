package desired

import (
	"strings"
	"testing"
	"testing/fstest"
)

// compileVolume compiles a deployment with one volume, data, that has the given fields.
func compileVolume(name, fields string) (*Deployment, error) {
	file := "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {" + fields + "}}"
	return CompileWith(fstest.MapFS{"compose.yaml": {Data: []byte(file)}}, name, "deployments/"+name, Options{Ungated: true})
}

func mustCompileVolume(t *testing.T, name, fields string) *Deployment {
	t.Helper()
	d, err := compileVolume(name, fields)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestRestoredName pins the names of restored volumes, by which existing data is found.
func TestRestoredName(t *testing.T) {
	for fields, want := range map[string]string{
		"x-jaco-restore: latest":                                          "jaco_store_data.latest",
		"x-jaco-restore: 2026-12-19T03:15":                                "jaco_store_data.20261219T0315",
		"x-jaco-restore: 2026-12-19T03:15:09Z":                            "jaco_store_data.20261219T0315",
		"x-jaco-restore: {backup: 2026-12-19T03:15:09Z, exact: false}":    "jaco_store_data.20261219T0315",
		"x-jaco-restore: {backup: 2026-12-19T03:15:09Z, exact: true}":     "jaco_store_data.20261219T0315-0803b3e5",
		"x-jaco-restore: none":                                            "jaco_store_data",
		"x-jaco-from: none, x-jaco-restore: latest":                       "jaco_store_data.latest",
		"x-jaco-from: shop/data, x-jaco-restore: latest":                  "jaco_shop_data.latest",
		"x-jaco-from: shop/data, x-jaco-restore: none":                    "jaco_shop_data",
		"x-jaco-from: shop/data.latest, x-jaco-restore: latest":           "jaco_shop_data.latest",
		"x-jaco-from: shop/data.latest, x-jaco-restore: 2026-12-19T03:15": "jaco_shop_data.20261219T0315",
		"x-jaco-restore: {backup: latest, volume: shop/data}":             "jaco_store_data.latest-3722335c",
		"x-jaco-restore: {backup: latest, cluster: 0123456789012345}":     "jaco_store_data.latest-0ad7d00e",
	} {
		got := mustCompileVolume(t, "store", fields).EngineVolume("data")
		if got != want {
			t.Errorf("%s: the volume is %s, want %s", fields, got, want)
		}
		if base, _, _ := strings.Cut(want, "."); BaseVolume(got) != base {
			t.Errorf("BaseVolume(%s) = %s", got, BaseVolume(got))
		}
	}
}

func TestRestoreSourceIsChecked(t *testing.T) {
	for fields, want := range map[string]string{
		"x-jaco-restore: {backup: latest, volume: data}":           "is not of the form DEPLOYMENT/VOLUME",
		"x-jaco-restore: {backup: latest, volume: cluster/node-1}": "is not of the form DEPLOYMENT/VOLUME",
		"x-jaco-restore: {backup: latest, cluster: staging}":       "must be a cluster id",
		"x-jaco-restore: {backup: 2026-12-19T03:15, exact: true}":  "needs a time with seconds",
		"x-jaco-restore: {backup: latest, exact: 1}":               "must be true or false",
		"x-jaco-restore: latest, name: other":                      "cannot be combined with name",
	} {
		if _, err := compileVolume("shop", fields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}

func TestUnsafeRestores(t *testing.T) {
	file := func(fields string) *Deployment { return mustCompileVolume(t, "shop", fields) }
	before, restored, abandoned := file(""), file("x-jaco-restore: latest"), file("x-jaco-restore: none")
	if before.Services[0].SpecHash == restored.Services[0].SpecHash {
		t.Error("a restore does not change the spec hash, so no replica would be replaced")
	}
	if before.Services[0].SpecHash != abandoned.Services[0].SpecHash || before.Services[0].SpecHash != file("x-jaco-backup: {schedule: '1 2 * * *'}").Services[0].SpecHash {
		t.Error("a line that changes nothing for the container changes the spec hash")
	}
	if file("x-jaco-restore: 2026-12-19T03:15").Services[0].SpecHash != file("x-jaco-restore: 2026-12-19T03:15:09Z").Services[0].SpecHash {
		t.Error("seconds change the spec hash, so an upgrade would replace the replica")
	}
	const device = "driver_opts: {type: none, o: bind, device: /srv/db}"
	for _, test := range []struct {
		name    string
		was, is *Deployment
		want    string
	}{
		{"restored", before, restored, ""},
		{"the line is removed", restored, before, ""},
		{"the line stays", restored, restored, ""},
		{"another backup", restored, file("x-jaco-restore: 2026-12-19T03:15"), ""},
		{"back to the previous data", restored, abandoned, ""},
		{"none is removed", abandoned, before, ""},
		{"the restored volume by name", restored, file("x-jaco-from: shop/data.latest"), ""},
		{"a new deployment", nil, before, ""},
		{"the line is removed after a rename", file("x-jaco-from: old/data, x-jaco-restore: latest"), file("x-jaco-from: old/data"), ""},
		{"onto a device", file(device), file(device + ", x-jaco-restore: latest"), "would point it at the existing data"},
		{"onto a device, accepted earlier", file(device + ", x-jaco-restore: latest"), file(device + ", x-jaco-restore: latest"), ""},
	} {
		problems := Conflicts(map[string]*Deployment{"shop": test.was}, map[string]*Deployment{"shop": test.is}, Terms{})["shop"]
		if (problems != nil) != (test.want != "") || problems != nil && !strings.Contains(problems.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.name, problems, test.want)
		}
	}
}

func TestRenameAfterRestore(t *testing.T) {
	shop := map[string]*Deployment{"shop": mustCompileVolume(t, "shop", "x-jaco-restore: latest")}
	for fields, want := range map[string]string{
		"x-jaco-from: shop/data, x-jaco-restore: latest":           "",
		"x-jaco-from: shop/data, x-jaco-restore: 2026-12-19T03:15": "",
		"x-jaco-from: shop/data.latest":                            "",
		"x-jaco-from: shop/data":                                   "write `x-jaco-from: shop/data.latest`",
	} {
		problems := Conflicts(nil, map[string]*Deployment{"store": mustCompileVolume(t, "store", fields)}, Terms{Gone: shop})["store"]
		if (problems != nil) != (want != "") || problems != nil && !strings.Contains(problems.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, problems, want)
		}
	}
	running := map[string]*Deployment{"shop": mustCompileVolume(t, "shop", "")}
	next := map[string]*Deployment{"store": mustCompileVolume(t, "store", "x-jaco-from: shop/data, x-jaco-restore: latest")}
	if Conflicts(running, next, Terms{})["store"] == nil {
		t.Error("a restore line lets a deployment take over a volume that another one still declares")
	}
}

// TestRestoreTarget checks that a restore defaults to the volume's backup target.
func TestRestoreTarget(t *testing.T) {
	to := &VolumeBackup{Target: "nas"}
	for name, test := range map[string]struct {
		volume Volume
		want   string
	}{
		"the only one":    {Volume{Restore: &VolumeRestore{}}, ""},
		"that of backups": {Volume{Restore: &VolumeRestore{}, Backup: to}, "nas"},
		"another one":     {Volume{Restore: &VolumeRestore{Target: "old"}, Backup: to}, "old"},
	} {
		if got := test.volume.RestoreTarget(); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
