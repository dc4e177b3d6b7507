package stage

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// postgresFiles match the shared files that initdb needs to create a database. Manuals, other
// extensions and JIT code are omitted.
var postgresFiles = []string{"*.sample", "*.sql", "*.bki", "*.txt", "timezonesets/*", "tsearch_data/*", "extension/plpgsql*"}

// Postgres returns an image built from the machine's PostgreSQL packages. Its entrypoint is the
// suite's "database" binary; see rig.Bin.
func Postgres(ctx context.Context, ref string) (rig.Image, error) {
	homes, err := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if err != nil || len(homes) == 0 {
		return rig.Image{}, errors.Join(errors.New("the machine has no PostgreSQL; install it with build/deps.sh test"), err, fs.ErrNotExist)
	}
	home := filepath.Dir(filepath.Dir(slices.Max(homes)))
	return PostgresFrom(ctx, ref, home, filepath.Join("/usr/share/postgresql", filepath.Base(home)))
}

// PostgresFrom is like Postgres for the installation whose bin and lib folders are in home, and whose
// shared files are in share.
func PostgresFrom(ctx context.Context, ref, home, share string) (rig.Image, error) {
	bin := filepath.Join(home, "bin")
	// initdb needs a shell to run the server, and loading the output of pg_dump -Fc needs grep.
	programs, err := rig.SharedFiles(ctx, "/bin/sh", "/bin/grep", bin+"/postgres", bin+"/initdb", bin+"/pg_isready",
		bin+"/psql", bin+"/pg_dump", bin+"/pg_dumpall", bin+"/pg_restore",
		home+"/lib/plpgsql.so", home+"/lib/dict_snowball.so")
	if err != nil {
		return rig.Image{}, err
	}
	files := map[string]string{}
	for path, source := range programs {
		files[filepath.Clean(path)] = source
	}
	for _, pattern := range postgresFiles {
		found, err := filepath.Glob(filepath.Join(share, pattern))
		if err != nil {
			return rig.Image{}, err
		}
		for _, file := range found {
			files[file] = file
		}
	}
	binary, err := rig.Bin("database")
	if err != nil {
		return rig.Image{}, err
	}
	return rig.Image{
		Ref: ref, Binary: binary, Copies: files, Env: map[string]string{"PATH": bin + ":/bin"},
		Files: map[string]string{"/etc/passwd": "root:x:0:0::/:\npostgres:x:999:999::/data:\n"},
	}, nil
}

// RunningContainer returns a running container of a service, and its node.
func (c *Cluster) RunningContainer(deployment, service string) (*rig.Node, string) {
	c.T.Helper()
	for _, m := range c.Running() {
		for _, one := range m.Containers() {
			if one.State == "running" && one.Labels["sh.jaco.deployment"] == deployment && one.Labels["sh.jaco.service"] == service {
				return m.Node, one.ID
			}
		}
	}
	c.T.Fatal(deployment + "/" + service + " is not running")
	return nil, ""
}

// SQL runs a statement in the service db of a deployment, and returns the rows without a header.
func (c *Cluster) SQL(deployment, statement string) string {
	c.T.Helper()
	node, id := c.RunningContainer(deployment, "db")
	return strings.TrimSpace(rig.Must[string](c.T)(node.Engine.Exec(c.T.Context(), id, "psql", "-At", "-h", "127.0.0.1", "-U", "postgres", "-c", statement)))
}
