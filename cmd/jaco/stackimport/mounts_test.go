package stackimport

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/moby/moby/api/types/container"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// importShop runs a script in the folder of the stack shop, and imports the stack. It returns the deployment's files.
func importShop(t *testing.T, dir, script string, host *Host) (*Result, fstest.MapFS) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 022; mkdir shop; cd shop\n"+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	result := rig.Must[*Result](t)(Import(t.Context(), Options{
		Paths: []string{dir}, Host: host, Node: "node-1", Fleet: fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}},
		Getenv: func(string) (string, bool) { return "", false },
	}))
	folder := fstest.MapFS{}
	for name, file := range result.Files {
		if name, found := strings.CutPrefix(name, "deployments/shop/"); found {
			folder[name] = &fstest.MapFile{Data: file.Data}
		}
	}
	if len(folder) == 0 {
		t.Fatalf("the stack is left out: %+v", result.Stacks)
	}
	return result, folder
}

// withEdit returns a copy of a folder in which the first occurrence of a text in a file is replaced.
func withEdit(t *testing.T, folder fstest.MapFS, file, old, text string) fstest.MapFS {
	t.Helper()
	if !strings.Contains(string(folder[file].Data), old) {
		t.Fatalf("%s has no %q:\n%s", file, old, folder[file].Data)
	}
	folder = maps.Clone(folder)
	folder[file] = &fstest.MapFile{Data: []byte(strings.Replace(string(folder[file].Data), old, text, 1))}
	return folder
}

func compileShop(folder fs.FS) (*desired.Deployment, error) {
	return desired.CompileWith(folder, "shop", "deployments/shop", desired.Options{Ungated: true, Strict: true})
}

func TestEditsAfterTheImportTakeEffect(t *testing.T) {
	const backup = `x-jaco-backup: {schedule: "0 3 * * *"}`
	dir := t.TempDir()
	_, imported := importShop(t, dir, `mkdir data; cat > compose.yaml <<END
services:
  db: {image: db, volumes: [pgdata:/pg, ./data:/data, "old:/old"]}
volumes:
  pgdata: {driver: local, labels: {team: shop}}
  old: {external: {name: older}}
END`, &Host{Volumes: map[string]bool{"shop_pgdata": true, "older": true}})
	compile := func(folder fs.FS) *desired.Deployment {
		t.Helper()
		return rig.Must[*desired.Deployment](t)(compileShop(folder))
	}
	cancelled := func(before, after fs.FS) []desired.Note {
		return desired.CancelledEdits(before, after, "shop", "deployments/shop", desired.Options{})
	}

	backedUp := withEdit(t, imported, "compose.yaml", "pgdata: {", "pgdata: {"+backup+", ")
	backedUp = withEdit(t, backedUp, "compose.yaml", "./data:/data", "{type: bind, source: ./data, target: /data, "+backup+"}")
	d := compile(backedUp)
	if v := d.Volume("pgdata"); v.Backup == nil || v.Engine != "shop_pgdata" || !v.External || d.PathBackup(filepath.Join(dir, "shop/data")) == nil {
		t.Errorf("the backups are %+v", d.BackedUp())
	}
	if notes := cancelled(imported, backedUp); len(notes) > 0 {
		t.Errorf("effective edits have the warnings %q", notes)
	}

	view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Desired: d}}}
	const advice = "put the line under volumes.pgdata in deployments/shop/compose.jaco.yaml, and remove its external and name and x-jaco-home"
	if got := (&verified.Witness{View: view}).RestoreSteps("shop", d.Volume("pgdata")); got != advice {
		t.Errorf("the advice for a restore is %q", got)
	}
	restored := withEdit(t, backedUp, overrideFile, "external: true, name: shop_pgdata, x-jaco-home: node-1", "x-jaco-restore: latest")
	if v := compile(restored).Volume("pgdata"); !v.Restores() || v.Backup == nil {
		t.Errorf("after the advice, the volume is %+v", v)
	}
	_, err := compileShop(withEdit(t, backedUp, "compose.yaml", "pgdata: {", "pgdata: {x-jaco-restore: latest, "))
	if err == nil || !strings.Contains(err.Error(), "deployments/shop/compose.jaco.yaml sets external, name, x-jaco-home") {
		t.Errorf("a restore in the compose file alone: %v", err)
	}

	converted := withEdit(t, imported, "compose.yaml", "./data:/data", "data:/data")
	converted = withEdit(t, converted, "compose.yaml", "\nvolumes:\n", "\nvolumes:\n  data:\n")
	notes := cancelled(imported, converted)
	if len(notes) != 1 || !strings.Contains(notes[0].String(), "services.db.volumes[/data]: this change has no effect, because deployments/shop/compose.jaco.yaml") {
		t.Errorf("a volume in place of the host path has the warnings %q", notes)
	}
	converted = withEdit(t, converted, overrideFile, "type: bind", "type: volume")
	converted = withEdit(t, converted, overrideFile, filepath.Join(dir, "shop/data"), "data")
	if notes := cancelled(imported, converted); compile(converted).Volume("data") == nil || len(notes) > 0 {
		t.Errorf("after the remedy, the volume is not mounted, or the warnings are %q", notes)
	}
}

func TestSmallReadOnlyFilesAreCopied(t *testing.T) {
	dir := t.TempDir()
	copied := []string{"init.sql", "run.sh", "conf"}
	kept := []string{"user.sql", "app.yml", "url.conf", "bundle", "id", "value", "users", "hook.conf", "private.conf", "large", "binary", "empty", "link", "ignored", "mixed", "mountpoint", "shared"}
	var mounts []string
	for _, name := range slices.Concat(copied, kept) {
		mounts = append(mounts, "./"+name+":/"+name+":ro")
	}
	writer := Container{Name: "generator", Inspect: container.InspectResponse{Mounts: []container.MountPoint{{Source: filepath.Join(dir, "shop/shared"), RW: true}}}}
	result, folder := importShop(t, dir, `mkdir -p conf mixed mountpoint/sub shared
		echo 'CREATE TABLE users (id serial PRIMARY KEY, password text) COLLATE utf8mb4_unicode_ci;' > init.sql
		echo 'exec app --password "$PASSWORD"' > run.sh; chmod +x run.sh
		for file in conf/a.conf private.conf ignored mixed/a.conf mountpoint/a.conf shared/a.conf; do echo 'listen 80;' > $file; done
		chmod 640 private.conf
		echo "CREATE USER shop PASSWORD 'hunter';" > user.sql
		echo 'smtp: {password: hunter}' | tee app.yml > mixed/b.yml
		echo 'db postgres://shop:hunter@db/shop' > url.conf
		echo '-----BEGIN CERTIFICATE-----' > bundle
		echo '-----BEGIN OPENSSH PRIVATE KEY-----' > id
		echo hunter > value
		echo 'alice:$apr1$abc$def' > users
		echo 'notify 0123456789abcdefEXAMPLE' > hook.conf
		yes 'a b' | head -c 300000 > large; printf 'a b\0' > binary; touch empty; ln -s init.sql link
		echo 'services: {db: {image: db, volumes: [`+strings.Join(mounts, ", ")+`]}}' > compose.yaml
		echo ignored > .gitignore; git init -q; git add .gitignore; git -c user.name=a -c user.email=a@example.com commit -qm all`,
		&Host{Containers: []Container{writer}})
	d := rig.Must[*desired.Deployment](t)(compileShop(folder))
	for _, m := range d.Service("db").Container.Mounts {
		name := strings.TrimPrefix(m.Target, "/")
		isExplained := slices.ContainsFunc(result.Todo, func(line string) bool { return strings.Contains(line, "/shop/"+name+" stays on this node") })
		_, missing := fs.Stat(folder, name)
		if want := slices.Contains(copied, name); (m.Kind == desired.FilesMount) != want || (missing == nil) != want || isExplained == want {
			t.Errorf("%s: the mount is %s %s, and the notes are %q", name, m.Kind, m.Source, result.Todo)
		}
	}
	script := result.Files["deployments/shop/run.sh"]
	if original, _ := os.ReadFile(filepath.Join(dir, "shop/run.sh")); !script.Private || !script.Executable || string(script.Data) != string(original) {
		t.Errorf("the copy of run.sh is %+v", script)
	}
}

func TestMoveFiles(t *testing.T) {
	dir := t.TempDir()
	result, _ := importShop(t, dir, `echo 'title = Our wiki' > theme.conf; echo 'db_password = "Xk3v9QwLp2Zr";' > settings.php; printf 'SQLite\0' > wiki.db
chmod 750 settings.php; echo '{"order": 1}' > orders.json
cat > compose.yaml <<END
services:
  web:
    image: wiki
    volumes:
      - ./theme.conf:/theme.conf
      - ./settings.php:/settings.php # edited by the admin
      - ./wiki.db:/wiki.db
      - ./orders.json:/orders.json
END`, &Host{})
	var offered []string
	notes := fmt.Sprint(result.Stacks, result.Todo)
	for _, found := range regexp.MustCompile("`--move-files (.*?)`").FindAllStringSubmatch(notes, -1) {
		offered = append(offered, found[1])
	}
	if len(offered) != 3 {
		t.Fatalf("the import offers to move %q, want three files", offered)
	}

	var encrypted string
	encrypt := encrypter(t)
	options := Options{
		Paths: []string{dir}, Host: &Host{}, Node: "node-1", Fleet: fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}},
		Getenv: func(string) (string, bool) { return "", false }, MoveFiles: []string{dir},
		Encrypt: func(ctx context.Context, deployment, file string, plaintext []byte) ([]byte, error) {
			encrypted = string(plaintext)
			return encrypt(ctx, deployment, file, plaintext)
		},
	}
	if _, err := Import(t.Context(), options); err == nil || !strings.Contains(err.Error(), "not a settings file") {
		t.Errorf("the import that names a folder: %v", err)
	}
	options.MoveFiles = slices.DeleteFunc(offered, func(name string) bool { return strings.HasSuffix(name, ".json") })
	result = rig.Must[*Result](t)(Import(t.Context(), options))
	folder := fstest.MapFS{}
	for name, file := range result.Files {
		if strings.Contains(string(file.Data), "Xk3v9QwLp2Zr") {
			t.Errorf("%s has the password", name)
		}
		folder[strings.TrimPrefix(name, "deployments/shop/")] = &fstest.MapFile{Data: file.Data}
	}
	web := rig.Must[*desired.Deployment](t)(compileShop(folder)).Service("web").Container
	kinds := map[string]desired.MountKind{}
	for _, m := range web.Mounts {
		if kinds[m.Target] = m.Kind; m.ReadOnly != (m.Kind == desired.FilesMount) {
			t.Errorf("only the copy must be read-only: %+v", m)
		}
	}
	if want := (map[string]desired.MountKind{"/theme.conf": desired.FilesMount, "/orders.json": desired.BindMount,
		"/wiki.db": desired.BindMount}); !maps.Equal(kinds, want) {
		t.Errorf("the mounts are %v, want %v", kinds, want)
	}
	if len(web.Secrets) != 1 || web.Secrets[0].Target != "/settings.php" || !strings.Contains(encrypted, "db_password") {
		t.Fatalf("the secrets are %+v, with %q", web.Secrets, encrypted)
	}
	if s := web.Secrets[0]; s.Mode != 0o750 || int(s.UID) != os.Getuid() {
		t.Errorf("the secret has the mode %o and the owner %d", s.Mode, s.UID)
	}
}
