package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func writeScanned(t *testing.T, directory, name, content string) string {
	t.Helper()
	path := filepath.Join(directory, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestScanFindsDatabases(t *testing.T) {
	page := func(header string) string { return header + strings.Repeat("\x00", 4096-len(header)) }
	for _, test := range []struct{ file, content, want string }{
		{"pgdata/PG_VERSION", "15\n", "PostgreSQL"},
		{"ibdata1", "x", "MySQL or MariaDB"},
		{"db/WiredTiger.wt", "x", "MongoDB"},
		{"dump.rdb", "REDIS0011", "Redis"},
		{"appendonlydir/appendonly.aof.1.incr.aof", "*2", "Redis"},
		{"state/any-name", page("SQLite format 3\x00"), "SQLite"},
		{"photo.db", page("JFIF"), ""},
	} {
		directory := t.TempDir()
		writeScanned(t, directory, test.file, test.content)
		writeScanned(t, directory, "z", "12345")
		scan, err := new(Engine).ScanFiles(t.Context(), directory, time.Now())
		if err != nil || scan.Database != test.want || scan.Bytes != int64(len(test.content)+5) {
			t.Errorf("%s: %+v, %v; want %q", test.file, scan, err, test.want)
		}
	}
}

func TestEntrypointRuns(t *testing.T) {
	const (
		loopback = "0: 0100007F:6989 00000000:0000 0A 0\n"
		remote   = "0: 00000000000000000000000000000000:1538 00000000000000000000000000000000:0000 0A 0\n"
	)
	files := map[string]string{
		"/entrypoint.sh": "#!/bin/bash\nif empty; then\n\tinitdb\nfi\n\texec \"$@\"\n",
		"/loop.sh":       "#!/bin/sh\n# do not; exec the server\nexec 2>&1\nexec >/log\nwhile true; do work; done\n",
	}
	for _, test := range []struct {
		name, processes, sockets string
		want                     bool
	}{
		{"no shell in the image", "", "", false},
		{"real server", "postgres|-D|/data", "", false},
		{"temporary server on a socket", "bash|/entrypoint.sh|postgres\npostgres", "", true},
		{"temporary server on loopback", "/bin/bash|-e|/entrypoint.sh|mongod\nmongod", loopback, true},
		{"below an init process", "/sbin/docker-init|--|/entrypoint.sh\nbash|/entrypoint.sh", "", true},
		{"inline script", "/bin/sh|-ec|migrate && exec server", "", true},
		{"script stays as the parent", "bash|/entrypoint.sh\nserver", loopback + remote, false},
		{"script never execs", "sh|/loop.sh", "", false},
		{"interactive shell", "sh", "", false},
	} {
		got := entrypointRuns(func(command ...string) string {
			switch {
			case command[0] == "/bin/sh":
				return strings.NewReplacer("|", "\x00", "\n", "\x00\x01").Replace(test.processes+"\n") + strings.Join(command, "\x00")
			case command[1] == "/proc/net/tcp":
				return test.sockets
			}
			return files[command[1]]
		})
		if got != test.want {
			t.Errorf("%s: %t, want %t", test.name, got, test.want)
		}
	}
}

func TestOnlyWaits(t *testing.T) {
	for processes, want := range map[string]bool{
		"":                                 false, // the image has no shell
		"sleep|infinity\n/bin/sh|-c|for\n": true,
		"sh|-c|tail -f /dev/null\n/usr/bin/tail|-f\n\n":      true,
		"bash|/entrypoint.sh\npostgres|-D|/data\nsleep|25\n": false,
	} {
		if got := onlyWaits(strings.NewReplacer("|", "\x00", "\n", "\x00\x01").Replace(processes)); got != want {
			t.Errorf("%q: got %t", processes, got)
		}
	}
}
