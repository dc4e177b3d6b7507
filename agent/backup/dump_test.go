package backup

import (
	"encoding/hex"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

// TestPipefail runs scripts in every installed shell, and in their rewritten form for a shell
// without pipefail.
func TestPipefail(t *testing.T) {
	run := func(command []string) (string, int) {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Stdin = strings.NewReader("input\n")
		out, err := cmd.Output()
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}
	for _, test := range []struct {
		script, out string
		status      int
		compound    bool
	}{
		{script: "echo rows | cat", out: "rows\n"},
		{script: "cat | cat", out: "input\n"},
		{script: "false | cat", status: 1},
		{script: "no-such-program 2>&1 | cat >/dev/null", status: 127},
		{script: "exit 3 | exit 4 | cat", status: 4},
		{script: "true | exit 0 | false", status: 1},
		{script: "cd / && A='x|y' && echo \"$A\" 'it'\\''s' a\\|b | cat", out: "x|y it's a|b\n"},
		{script: "false | cat || echo recovered", out: "recovered\n"},
		{script: "false | cat && echo unreachable", status: 1},
		{script: "set -e\nfalse |\n  cat\necho unreachable\n", status: 1},
		{script: "false | cat; true | cat"},
		{script: "P=$(echo \"a;b\") sh -c 'echo $P; exit 2' | cat", out: "a;b\n", status: 2},
		{script: "echo \"${UNSET:-a|b}\" ${UNSET:-c;d} `echo e | cat` | cat", out: "a|b c;d e\n"},
		{script: "# a | b\nfalse | # c\n cat # d", status: 1},
		{script: "echo \"$(echo \"$(echo é)\")\" | \\\n cat; 2>&1 false | cat >&2;", out: "é\n", status: 1},
		{script: "false | cat <<END\ntext\nEND", out: "text\n", status: 1, compound: true},
		{script: "! false | cat", compound: true},
		{script: "(echo part; exit 5) | cat", out: "part\n", status: 5, compound: true},
		{script: "for i in 1; do false | cat; done", status: 1, compound: true},
	} {
		commands := map[string][]string{}
		for _, shell := range []string{"sh", "dash", "bash", "ash"} {
			if _, err := exec.LookPath(shell); err == nil {
				commands[shell] = withPipefail([]string{shell, "-c", test.script})
			}
		}
		rewritten, ok := rewritePipelines(test.script)
		if ok == test.compound {
			t.Errorf("%q: rewritten is %t", test.script, ok)
		} else if ok {
			commands["rewritten"] = []string{"sh", "-c", rewritten}
		}
		for name, command := range commands {
			if out, status := run(command); out != test.out || status != test.status {
				t.Errorf("%s: %q: output %q, status %d; want %q, %d", name, test.script, out, status, test.out, test.status)
			}
		}
	}
	if out, _ := run(withPipefail([]string{"/bin/sh", "-ec", `echo "$1" | cat`, "sh", "argument"})); out != "argument\n" {
		t.Errorf("positional argument: %q", out)
	}
	for _, command := range [][]string{{"psql", "-c", "select 'a' || 'b'"}, {"/bin/sh", "-c", "pg_dump"}, {"sh"}} {
		if got := withPipefail(command); !slices.Equal(got, command) {
			t.Errorf("%q became %q", command, got)
		}
	}
}

func TestIsEmptyDump(t *testing.T) {
	for name, streams := range map[string][2]string{ // no input, and the input "x"
		"plain": {"0a", "78"},
		"gzip":  {"1f8b080000000000000303000000000000000000", "1f8b0800000000000003ab00008316dc8c01000000"},
		"bzip2": {"425a683917724538509000000000", "425a6839314159265359774bb01400000000800040200021184682ee48a70a120ee9760280"},
		"xz": {
			"fd377a585a000004e6d6b446000000001cdf44211fb6f37d010000000004595a",
			"fd377a585a000004e6d6b4460200210116000000742fe5a3010000780000000045aeef83f8ee160a00011901a52c81cc1fb6f37d010000000004595a",
		},
		"zstd": {"28b52ffd240001000099e9d851", "28b52ffd04580900007823110483"},
		"lz4":  {"04224d186440a700000000055dcc02", "04224d186440a7010000807800000000ea30c42e"},
	} {
		for i, stream := range streams {
			if data, err := hex.DecodeString(stream); err != nil || IsEmptyDump(string(data)) != (i == 0) {
				t.Errorf("%s, %d bytes of input: wrong result, error %v", name, i, err)
			}
		}
	}
}

func TestOwnDumpStopsAtFirstFailure(t *testing.T) {
	for script, want := range map[string]string{
		"cat /no/orders\necho users\n":                              "",
		"cat /no/orders | cat\necho users | cat":                    "",
		"echo orders; for i in 1; do false | cat; done; echo users": "orders\n",
	} {
		args := DumpCommand(&desired.VolumeBackup{Dump: []string{"/bin/sh", "-c", script}}).Args
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).Output(); err == nil || string(out) != want {
			t.Errorf("%q: output %q, error %v", script, out, err)
		}
	}
}

func TestLoadCommandFollowsTheDump(t *testing.T) {
	const postgres, mariadb = "loading the dump into PostgreSQL", "loading the dump into MariaDB"
	own := &desired.DumpLoader{Command: []string{"own"}}
	for _, c := range []struct{ head, withOwn, without string }{
		{"-- JACO dump of PostgreSQL\n-- main", postgres, postgres},
		{"-- JACO dump of MariaDB\n-- main", mariadb, mariadb},
		{"PGDMP\x01", "own", postgres},
		{"/*M!999999\\- enable the sandbox mode */ \n-- MariaDB dump 10.19", "own", mariadb},
		{"\x1f\x8b", "own", ""},
	} {
		withOwn, _ := LoadCommand([]byte(c.head), own)
		without, found := LoadCommand([]byte(c.head), nil)
		if withOwn.Name != c.withOwn || without.Name != c.without || found != (c.without != "") {
			t.Errorf("%q: got %q with a command, and %q without", c.head, withOwn.Name, without.Name)
		}
	}
}
