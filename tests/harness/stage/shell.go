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

// jacoWrapper runs jaco with a node's socket. The cutover's probe connects to local ports, and --recovery-key
// connects to a backup target, so both also need the node's network.
const jacoWrapper = `#!/bin/sh
case "$*" in *"bootstrap probe"*|*--recovery-key*) enter="nsenter --net=/run/netns/%s --" ;; esac
exec $enter %q --socket %q "$@"
`

// NewShell creates a home directory, and returns a shell that works in clone. It skips the test if a
// program is missing.
func (c *Cluster) NewShell(t *testing.T, on Member, key *rig.Key, clone *rig.Repo) *Shell {
	t.Helper()
	s := &Shell{Home: rig.Must[string](t)(os.MkdirTemp(c.Rig.Dir, "home-")), cluster: c, clone: clone, engine: on.Node.Engine.Host()}
	s.Write(map[string]string{
		".ssh/id_ed25519.pub": key.Public, ".ssh/id_ed25519": string(rig.Must[[]byte](t)(os.ReadFile(key.Private))),
		"bin/jaco": fmt.Sprintf(jacoWrapper, on.Node.NetNS, rig.Must[string](t)(rig.Bin("jaco")), on.Socket),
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
	out, code := s.Try(line)
	if code != 0 {
		s.fail(line, out, code)
	}
	return out
}

// fail ends the test after a failed command.
func (s *Shell) fail(line, out string, code int) {
	t := s.cluster.T
	t.Helper()
	// A run's summary has only the first line of this message, so that line repeats the command's error.
	lines := strings.Split(strings.TrimSpace(out), "\n")
	t.Fatal(fmt.Sprintf("%s: exit code %d: %s\n%s\n%s", line, code, lines[len(lines)-1], out, s.cluster.Snapshot(25)))
}

// Try is like Run, but returns the exit code.
func (s *Shell) Try(line string) (out string, code int) {
	out, err := s.clone.Shell(s.cluster.T.Context(), fmt.Sprintf("export HOME=%q PATH=%[1]q/bin:$PATH DOCKER_HOST=%q; timeout %.0f sh -c %s 2>&1",
		s.Home, s.engine, shellTimeout.Seconds(), status.ShellQuote(line)))
	return out, rig.ExitCode(err)
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// GuideCommands returns the shell commands of a page in docs.
func GuideCommands(t rig.TB, page string) []string {
	t.Helper()
	return commandsIn(readPage(t, filepath.Join("docs", page)))
}

// SectionCommands returns the shell commands below a second-level or third-level heading. The path starts at the repository's root.
func SectionCommands(t rig.TB, path, heading string) []string {
	t.Helper()
	page := readPage(t, path)
	for _, level := range []string{"\n## ", "\n### "} {
		if _, section, found := strings.Cut(page, level+heading+"\n"); found {
			section, _, _ = strings.Cut(section, "\n## ")
			section, _, _ = strings.Cut(section, level)
			return commandsIn(section)
		}
	}
	t.Fatal(path + " has no section " + heading)
	return nil
}

func readPage(t rig.TB, path string) string {
	t.Helper()
	return string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), path))))
}

func commandsIn(text string) (lines []string) {
	for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(strings.ReplaceAll(strings.TrimSpace(block[1]), "\\\n", "")) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}
