package desired

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// TestFolderMounts checks that a relative path is mounted from the repository if it exists there,
// and becomes a volume otherwise.
func TestFolderMounts(t *testing.T) {
	fsys := files(
		"compose.yaml", `services:
  web:
    image: nginx
    user: "1000"
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./conf.d/:/etc/nginx/conf.d:ro,z
      - ./settings:/settings
      - type: bind
        source: data/db
        target: /data
      - ./kept:/kept:cached
      - ../files/up:/up
volumes:
  folder-kept: {x-jaco-prune: true}
`,
		"nginx.conf", "events {}\n", "conf.d/a.conf", "a\n", "conf.d/more/b.conf", "b\n", "settings/app.ini", "x=1\n", "kept/.gitkeep", "",
	)
	fsys["conf.d/run.sh"] = &fstest.MapFile{Data: []byte("#!/bin/sh\n"), Mode: 0o755}
	d, err := Compile(fsys, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	want := []Mount{
		{Kind: VolumeMount, Volume: "folder-data-db-c86ba0db", Target: "/data"},
		{Kind: FilesMount, Source: "conf.d", Target: "/etc/nginx/conf.d", ReadOnly: true, Files: []File{
			{Path: "a.conf", Data: "a\n", Mode: 0o644}, {Path: "more/b.conf", Data: "b\n", Mode: 0o644}, {Path: "run.sh", Data: "#!/bin/sh\n", Mode: 0o755},
		}},
		{Kind: FilesMount, Source: "nginx.conf", Target: "/etc/nginx/nginx.conf", ReadOnly: true, Files: []File{{Data: "events {}\n", Mode: 0o644}}},
		{Kind: VolumeMount, Volume: "folder-kept", Target: "/kept"},
		{Kind: FilesMount, Source: "settings", Target: "/settings", Files: []File{{Path: "app.ini", Data: "x=1\n", Mode: 0o644, UID: 1000}}},
		{Kind: VolumeMount, Volume: "folder-files-up-f988d5b6", Target: "/up"},
	}
	if diff := cmp.Diff(want, d.Services[0].Container.Mounts); diff != "" {
		t.Errorf("mounts (-want +got):\n%s", diff)
	}
	if len(d.Volumes) != 3 || !d.Volumes[2].Prune {
		t.Errorf("volumes %+v", d.Volumes)
	}
	if got := d.Services[0].Update.Order; got != StopFirst {
		t.Errorf("update order is %s, want stop-first", got)
	}
	notes := ""
	for _, n := range d.Ignored {
		notes += n.Message + "\n"
	}
	for _, part := range []string{`"./settings" is copied from the repository`, `"data/db" is not in the deployment's folder`} {
		if !strings.Contains(notes, part) {
			t.Errorf("no note contains %q:\n%s", part, notes)
		}
	}
}

func TestMountedEncryptedFileIsReported(t *testing.T) {
	fsys := files("compose.yaml", "services: {web: {image: nginx, volumes: ['./app.sops.yaml:/app.yaml:ro']}}\n", "app.sops.yaml", "a: ENC[]\n")
	d, err := Compile(fsys, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	if len(d.Ignored) != 1 || !d.Ignored[0].Warning || !strings.Contains(d.Ignored[0].Message, "list it under `secrets`") {
		t.Errorf("the notes are %+v", d.Ignored)
	}
}

// TestFolderContentIsSpec checks that changing a mounted file replaces the replicas that mount it,
// and that Diff names the file.
func TestFolderContentIsSpec(t *testing.T) {
	compile := func(text string, mode fs.FileMode) *Deployment {
		fsys := files("compose.yaml", "services:\n  web: {image: nginx, volumes: ['./conf:/conf:ro']}\n  db: {image: db}\n")
		fsys["conf/a.conf"] = &fstest.MapFile{Data: []byte(text), Mode: mode}
		d, err := Compile(fsys, "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	old := compile("a", 0o644)
	for name, d := range map[string]*Deployment{"content": compile("b", 0o644), "mode": compile("a", 0o755)} {
		want := []Change{{Service: "web", Kind: Replaced, Fields: []string{"files.conf/a.conf"}}}
		if diff := cmp.Diff(want, Diff(old, d)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	if changes := Diff(old, compile("a", 0o644)); changes != nil {
		t.Errorf("the same files differ: %v", changes)
	}
}

// TestFolderPaths checks that a relative mount source is either refused with its line or becomes a
// volume, so that it never leaves the folder.
func TestFolderPaths(t *testing.T) {
	for source, want := range map[string]string{
		"./a/../../etc":                      "not a clean path",
		"a/..":                               "not a clean path",
		"./" + strings.Repeat("x", 4_096):    "more than the limit of 4095",
		"./" + strings.Repeat("x/", 2_000):   "",
		"~/data":                             "",
		"./nginx.conf/below":                 "",
		strings.Repeat("../", 30) + "passwd": "",
	} {
		fsys := files("compose.yaml", "services:\n  web:\n    image: nginx\n    volumes:\n      - {type: bind, source: '"+source+"', target: /x}\n", "nginx.conf", "x")
		d, err := Compile(fsys, "shop", "deployments/shop")
		if want != "" {
			wantProblem(t, err, "deployments/shop/compose.yaml:5: services.web.volumes[0]: ", want)
			continue
		}
		if err != nil {
			t.Errorf("%.20s: %v", source, err)
		} else if m := d.Services[0].Container.Mounts[0]; m.Kind != VolumeMount || len(m.Volume) > MaxName {
			t.Errorf("%.20s: mounted as %+v", source, m)
		}
	}
}

// TestConfigs covers each kind of config, and plaintext secrets.
func TestConfigs(t *testing.T) {
	fsys := files("compose.yaml", `services:
  web:
    image: nginx
    configs:
      - site
      - {source: motd, target: /etc/motd, mode: 0440, uid: "5", gid: "6"}
      - level
    secrets: [password, token]
configs:
  site: {file: ./site.conf}
  motd: {content: "hello ${NAME}"}
  level: {environment: LEVEL}
secrets:
  password: {file: password.txt}
  token: {environment: TOKEN}
`, "site.conf", "server {}", ".env", "NAME=shop\nLEVEL=3\nTOKEN=abc\n", "password.txt", "secret")
	_, err := Compile(fsys, "shop", "deployments/shop")
	wantProblem(t, err, "deployments/shop/compose.yaml:14: secrets.password.file: refused: ", "- {deployment: shop, privileges: [clear-secrets]}")
	d, err := CompileWith(fsys, "shop", "deployments/shop", Options{Privileges: []string{PrivilegeClearSecrets}})
	if err != nil {
		t.Fatal(err)
	}
	file := func(source, target string, f File) Mount {
		return Mount{Kind: FilesMount, Source: source, Target: target, ReadOnly: true, Files: []File{f}}
	}
	want := []Mount{
		file("content", "/etc/motd", File{Data: "hello shop", Mode: 0o440, UID: 5, GID: 6}),
		file("environment", "/level", File{Data: "3", Mode: 0o444}),
		file("password.txt", "/run/secrets/password", File{Data: "secret", Mode: 0o444}),
		file("environment", "/run/secrets/token", File{Data: "abc", Mode: 0o444}),
		file("site.conf", "/site", File{Data: "server {}", Mode: 0o444}),
	}
	if diff := cmp.Diff(want, d.Services[0].Container.Mounts); diff != "" {
		t.Errorf("mounts (-want +got):\n%s", diff)
	}
}

// TestProfiles checks that only services with no profile or an active profile are deployed.
func TestProfiles(t *testing.T) {
	const text = "services:\n  web: {image: nginx}\n  debug: {build: ., profiles: [dev]}\n  mail: {image: mail, profiles: [dev, full]}\n"
	for name, test := range map[string]struct {
		more []string
		want []string
	}{
		"none":            {nil, []string{"web"}},
		"environment":     {[]string{".env", "COMPOSE_PROFILES=other, full\n"}, []string{"mail", "web"}},
		"jaco.yaml":       {[]string{".env", "COMPOSE_PROFILES=dev\n", OverlayFile, "profiles: [full]\n"}, []string{"mail", "web"}},
		"none, jaco.yaml": {[]string{".env", "COMPOSE_PROFILES=full\n", OverlayFile, "profiles: []\n"}, []string{"web"}},
	} {
		d, err := Compile(files(append([]string{"compose.yaml", text}, test.more...)...), "shop", "deployments/shop")
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var got []string
		for _, s := range d.Services {
			got = append(got, s.Name)
		}
		if diff := cmp.Diff(test.want, got); diff != "" || len(d.Ignored) != 3-len(got) {
			t.Errorf("%s: (-want +got):\n%s\nnotes %v", name, diff, d.Ignored)
		}
	}
}

// TestAwaitedJobRestart checks the restart policy of services whose completion another service
// awaits.
func TestAwaitedJobRestart(t *testing.T) {
	d, err := Compile(files("compose.yaml", `services:
  web:
    image: web
    depends_on:
      a: {condition: service_completed_successfully}
      b: {condition: service_completed_successfully}
      c: {condition: service_completed_successfully}
  a: {image: a}
  b: {image: b, restart: always}
  c: {image: c, restart: "on-failure:3"}
`), "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]Restart{}
	for _, s := range d.Services {
		got[s.Name] = s.Restart
	}
	want := map[string]Restart{
		"web": {Condition: RestartAny}, "a": {Condition: RestartNone}, "b": {Condition: RestartOnFailure},
		"c": {Condition: RestartOnFailure, MaxAttempts: 3},
	}
	if diff := cmp.Diff(want, got); diff != "" || len(d.Ignored) != 1 {
		t.Errorf("(-want +got):\n%s\nnotes %v", diff, d.Ignored)
	}
}

// TestEncodings checks the problems for invalid UTF-8 and for indentation with tabs.
func TestEncodings(t *testing.T) {
	const text = "services:\n  web:\n    image: web\n    env_file: app.env\n"
	for name, test := range map[string]struct{ compose, env, want string }{
		"an env file in Latin-1": {text, "A=1\nNAME=Gr\xfc\xdfe\n", "deployments/shop/app.env:2: refused, not planned: this line is not valid UTF-8"},
		"no comment":             {text, "# gr\xfcn\nNAME=\xfc\n", "deployments/shop/app.env:2: refused"},
		"a compose file":         {"services:\n  web:\n    image: web # gr\xfcn\n", "", "deployments/shop/compose.yaml:3: this line is not valid UTF-8"},
		"a tab":                  {"services:\n  web:\n\t\timage: web\n", "", "YAML requires spaces"},
	} {
		_, err := Compile(files("compose.yaml", test.compose, "app.env", test.env), "shop", "deployments/shop")
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
	if _, err := Compile(files("compose.yaml", text, "app.env", "A=1\n  # gr\xfcn\n"), "shop", "deployments/shop"); err != nil {
		t.Errorf("a comment: %v", err)
	}
	// A revision that an earlier version accepted must still compile.
	if _, err := CompileWith(files("compose.yaml", text, "app.env", "NAME=\xfc\n"), "shop", "deployments/shop", Options{Ungated: true}); err != nil {
		t.Error(err)
	}
}

// TestDataIsNotHidden checks that committing a file into a data directory is refused, because it
// would hide the volume.
func TestDataIsNotHidden(t *testing.T) {
	compile := func(more ...string) *Deployment {
		d, err := Compile(files(append([]string{"compose.yaml", "services: {db: {image: db, volumes: ['./data:/data', './conf:/conf:ro']}}\n", "conf/a", "a"}, more...)...), "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	data, files := compile(), compile("data/README", "what is here")
	refused := Conflicts(setOf(data), setOf(files), Terms{})
	if len(refused["shop"]) != 1 || !strings.Contains(refused["shop"].Error(), `"data" holds data in the volume folder-data`) {
		t.Errorf("refused %v", refused)
	}
	for name, pair := range map[string][2]*Deployment{"the same": {data, data}, "files for long": {files, files}, "data again": {files, data}, "new": {nil, files}} {
		active := map[string]*Deployment{}
		if pair[0] != nil {
			active["shop"] = pair[0]
		}
		if refused := Conflicts(active, setOf(pair[1]), Terms{}); len(refused) > 0 {
			t.Errorf("%s: refused %v", name, refused)
		}
	}
}

// TestForgottenFiles checks that a single file or a read-only directory can be added in a later
// commit.
func TestForgottenFiles(t *testing.T) {
	const text = "services: {web: {image: web, volumes: ['./nginx.conf:/etc/nginx/nginx.conf', './conf.d:/etc/nginx/conf.d:ro']}}\n"
	compile := func(more ...string) *Deployment {
		d, err := Compile(files(append([]string{"compose.yaml", text}, more...)...), "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	if refused := Conflicts(setOf(compile()), setOf(compile("nginx.conf", "x", "conf.d/a", "a")), Terms{}); len(refused) > 0 {
		t.Errorf("refused %v", refused)
	}
}
