package stage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// shellTimeout limits one command line, which may wait for a rollout on a busy machine.
const shellTimeout = 6 * time.Minute

// Shell is a person's shell on a node. It has git, sops and the person's SSH key, and its jaco, docker
// and "docker compose" connect to that node.
type Shell struct {
	Home string

	cluster *Cluster
	clone   *rig.Repo
	engine  string
}

// NewShell creates a home directory, and returns a shell that works in clone. It skips the test if a
// program is missing.
func (c *Cluster) NewShell(t *testing.T, on Member, key *rig.Key, clone *rig.Repo) *Shell {
	t.Helper()
	s := &Shell{Home: rig.Must[string](t)(os.MkdirTemp(c.Rig.Dir, "home-")), cluster: c, clone: clone, engine: on.Node.Engine.Host()}
	s.Write(map[string]string{
		".ssh/id_ed25519.pub": key.Public, ".ssh/id_ed25519": string(rig.Must[[]byte](t)(os.ReadFile(key.Private))),
		"bin/jaco": fmt.Sprintf("#!/bin/sh\nexec %q --socket %q \"$@\"\n", rig.Must[string](t)(rig.Bin("jaco")), on.Socket),
		"bin/docker": fmt.Sprintf("#!/bin/sh\n[ \"$1\" = compose ] && shift && exec %q \"$@\"\nexec %q \"$@\"\n",
			rig.Tool(t, "docker-compose"), rig.Tool(t, "docker")),
	})
	c.Check(os.Symlink(rig.Tool(t, "sops"), filepath.Join(s.Home, "bin/sops")))
	return s
}

// Write creates files in the home directory.
func (s *Shell) Write(files map[string]string) {
	s.cluster.T.Helper()
	for name, text := range files {
		name = filepath.Join(s.Home, name)
		s.cluster.Check(errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o755)))
	}
}

// Run runs a command line, and returns its standard output and standard error. It fails the test if the
// command fails.
func (s *Shell) Run(line string) string {
	t := s.cluster.T
	t.Helper()
	out, err := s.clone.Shell(t.Context(), fmt.Sprintf("export HOME=%q PATH=%[1]q/bin:$PATH DOCKER_HOST=%q; timeout %.0f sh -c %s 2>&1",
		s.Home, s.engine, shellTimeout.Seconds(), status.ShellQuote(line)))
	if err != nil {
		t.Fatal(fmt.Sprintf("%s: exit code %d\n%s\n%s", line, rig.ExitCode(err), out, s.cluster.Snapshot(25)))
	}
	return out
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// GuideCommands returns the shell commands of a page in docs.
func GuideCommands(t rig.TB, page string) (lines []string) {
	t.Helper()
	text := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "docs", page)))
	for _, block := range shellBlock.FindAllStringSubmatch(string(text), -1) {
		for line := range strings.Lines(strings.TrimSpace(block[1])) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}
