package host

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/manual"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	// These values must match docs/start/tutorial.md.
	tutorialDomain   = manual.Domain
	tutorialGitHost  = "git.example.com"
	tutorialRepo     = "alice/fleet.git"
	tutorialImageTag = "1.37"
	tutorialMemory   = 1 << 30

	// agentSocket is the socket of the SSH agent that the reader's desktop starts.
	agentSocket = "/run/ssh-agent.sock"

	// blockTimeout is the timeout for one code block. The slowest block builds the packages.
	blockTimeout = 15 * time.Minute
)

// TestTutorial runs every command of docs/start/tutorial.md, unchanged, on the machine that the page
// names. It starts with the installation, and fails if the quick start has too many commands. It
// then checks what the page says about the failure of each node.
func TestTutorial(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("on purpose: the tutorial's commands build packages for amd64")
	}
	blocks := rig.Must[[]manual.Block](t)(manual.ReadTutorial("../../../docs/start/tutorial.md"))
	tut := newTutorial(t)
	defer tut.logStateOnFailure()

	// Each check runs after the last block of the section with that heading.
	checks := map[string]func(){
		manual.QuickStartSection: func() {
			tut.checkDeployed()
			tut.awaitResponses(tut.one, func() []string { return tut.responsesOf(tut.one, "Hello") })
		},
		"Update the application": tut.checkDeployed,
		"Add a second node": func() {
			tut.checkNodesReady()
			tut.internet.point(tutorialDomain, tut.one.address, tut.two.address)
		},
		"Run two replicas": func() { tut.checkDeployed(); tut.checkServed("Welcome") },
	}
	for i, b := range blocks {
		tut.runBlock(b)
		if last := i+1 == len(blocks) || blocks[i+1].Section != b.Section; last && checks[b.Section] != nil {
			checks[b.Section]()
			delete(checks, b.Section)
		}
	}
	for section := range checks {
		t.Fatalf("the tutorial has no commands under the heading %q", section)
	}
	tut.checkNodeFailures()
}

// tutorial holds the reader's computer, the two servers and the git host.
type tutorial struct {
	t                  *testing.T
	internet           *internet
	computer, one, two *machine
	gitHost            *machine
	// login is the command with which the reader opened a terminal on node-1, or "".
	login string
}

// newTutorial creates machines that meet the tutorial's prerequisites, and nothing more.
func newTutorial(t *testing.T) *tutorial {
	t.Helper()
	all := newMachinesFrom(t, run(t, nil, "../../../build/server.sh", "bookworm"), netip.MustParseAddr("10.0.0.1"))
	in := newInternet(all)
	tut := &tutorial{t: t, internet: in, one: all.add(), two: all.add(), computer: addComputer(all), gitHost: all.addNamed("git")}
	in.trust(tut.computer)
	in.publishBusybox(tutorialImageTag, filepath.Join(tut.computer.root, "bin/busybox"))
	in.point(tutorialDomain, tut.one.address)
	loginKey := tut.computer.run(`ssh-keygen -q -t ed25519 -N "" -C alice@example.com -f ~/.ssh/id_ed25519 && cat ~/.ssh/id_ed25519.pub`)
	tut.computer.run("systemd-run --quiet --service-type=forking ssh-agent -a " + agentSocket)
	in.point(tutorialGitHost, tut.gitHost.address)
	tut.gitHost.run("apt-get install -y git && useradd -m git && runuser -u git -- git -C ~git init -q --bare " + tutorialRepo)
	tut.authorize(loginKey)
	tut.computer.run("ssh -o StrictHostKeyChecking=accept-new git@" + tutorialGitHost + " true")
	for _, server := range []*machine{tut.one, tut.two} {
		in.trust(server)
		in.point(server.name, server.address)
		server.limitMemory(tutorialMemory)
		server.write("root/.ssh/authorized_keys", loginKey+"\n")
		server.run("if command -v docker || command -v git || command -v jaco; then exit 1; fi")
		tut.computer.run("ssh -o StrictHostKeyChecking=accept-new root@" + server.name + " true")
	}
	return tut
}

// authorize adds a line to the authorized keys of the git host.
func (tut *tutorial) authorize(line string) {
	tut.t.Helper()
	tut.gitHost.run("mkdir -p ~git/.ssh && cat >>~git/.ssh/authorized_keys <<'END'\n" + line + "\nEND")
}

// addComputer creates the reader's computer. It shares the host's Go installation and caches, so
// that it can build JACO quickly and without downloads.
func addComputer(all *machines) *machine {
	t := all.t
	t.Helper()
	// Download the tools that make packages needs.
	run(t, nil, "go", "-C", "../../..", "tool", "-n", "-modfile=build/tools/nfpm/go.mod", "nfpm")
	run(t, nil, "go", "-C", "../../..", "tool", "-n", "-modfile=build/tools/licenses/go.mod", "go-licenses")
	root, modules, cache := run(t, nil, "go", "env", "GOROOT"), run(t, nil, "go", "env", "GOMODCACHE"), run(t, nil, "go", "env", "GOCACHE")
	m := all.addNamed("computer", "--bind-ro="+root, "--bind-ro="+modules, "--bind="+cache)
	m.write("root/.config/go/env", fmt.Sprintf("GOMODCACHE=%s\nGOCACHE=%s\nGOPROXY=off\n", modules, cache))
	m.run("ln -s " + root + "/bin/go /usr/local/bin/ && apt-get install -y git make curl busybox-static")
	return m
}

// runBlock runs a block on the machines that it is meant for, and compares its output with the
// page's sample.
func (tut *tutorial) runBlock(b manual.Block) {
	t := tut.t
	t.Helper()
	targets := map[string][]*machine{
		"your computer": {tut.computer}, "node-1": {tut.one}, "node-2": {tut.two}, "both servers": {tut.one, tut.two},
	}
	for _, m := range targets[b.Where] {
		start := time.Now()
		out, err := tut.runInTerminal(m, b.Script)
		t.Logf("tutorial.md:%d on %s, %s:\n%s---\n%s", b.Line, m.name, time.Since(start).Round(time.Second), b.Script, lastLines(out, 25))
		if err != nil {
			t.Fatalf("tutorial.md:%d failed on %s: %v", b.Line, m.name, err)
		}
		if b.Sample != "" && !strings.HasSuffix(withoutIDs(out), withoutIDs(b.Sample)) {
			t.Fatalf("the output of tutorial.md:%d does not end with %q", b.Line, b.Sample)
		}
		// The reader adds the printed key as a read-only deploy key, on the git host's web page.
		if strings.HasSuffix(b.Script, "cat deploy_key.pub\n") {
			tut.authorize(`restrict,command="git-upload-pack ` + tutorialRepo + `" ` + lastLines(out, 1))
		}
	}
	if login := loginCommand.FindString(b.Script); login != "" {
		tut.login = login
	}
}

// loginCommand matches a command that opens a terminal on node-1.
var loginCommand = regexp.MustCompile(`(?m)^ssh( -\w)* root@node-1$`)

// runInTerminal runs a script in the directory where the machine's previous script ended. Once the
// reader has logged in to node-1, its scripts run through the same ssh command.
func (tut *tutorial) runInTerminal(m *machine, script string) (string, error) {
	const agent = "export SSH_AUTH_SOCK=" + agentSocket + "\n"
	script = `cd "$(cat /run/cwd 2>/dev/null || echo ~)"` + "\n" + script + "pwd >/run/cwd\n"
	switch {
	case m == tut.computer:
		return m.tryWithin(blockTimeout, agent+script)
	case m == tut.one && tut.login != "":
		m.write("root/.block.sh", script)
		return tut.computer.tryWithin(blockTimeout, agent+tut.login+" bash -euo pipefail .block.sh")
	default:
		return m.tryWithin(blockTimeout, script)
	}
}

// containerID matches a short container ID, which differs in each run.
var containerID = regexp.MustCompile(`\b[0-9a-f]{12}\b`)

func withoutIDs(text string) string {
	return containerID.ReplaceAllString(strings.TrimSpace(text), "ID")
}

func lastLines(text string, n int) string {
	lines := strings.Split(text, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

func (tut *tutorial) logStateOnFailure() {
	if !tut.t.Failed() {
		return
	}
	for _, m := range []*machine{tut.one, tut.two} {
		out, _ := m.try(`for list in "" nodes routes certs; do jaco status $list || true; done
			journalctl -q -n 40 -u jacod -u jacod-edge -u docker --no-pager | cut -c1-300`)
		tut.t.Logf("%s:\n%s", m.name, out)
	}
}

// clusterStatus is the part of `jaco status -o json` that the test checks.
type clusterStatus struct {
	Nodes       []struct{ Name, State string }
	Deployments []struct {
		Name, Revision, Sync, Health string
		Signers                      []string
	}
}

func (tut *tutorial) status() (status clusterStatus) {
	tut.t.Helper()
	check(tut.t, json.Unmarshal([]byte(tut.one.run("jaco status -o json")), &status))
	return status
}

func (tut *tutorial) checkNodesReady() {
	tut.t.Helper()
	if got, want := fmt.Sprint(tut.status().Nodes), "[{node-1 Ready} {node-2 Ready}]"; got != want {
		tut.t.Fatalf("the nodes are %s, want %s", got, want)
	}
}

// checkDeployed checks that the head of the branch runs, with the reader's approval.
func (tut *tutorial) checkDeployed() {
	tut.t.Helper()
	head := tut.gitHost.run("cat ~git/" + tutorialRepo + "/refs/heads/main")
	if got, want := fmt.Sprint(tut.status().Deployments), "[{hello "+head+" Synced Healthy [alice]}]"; got != want {
		tut.t.Fatalf("the deployments are %s, want %s", got, want)
	}
}

// checkServed checks that each server runs one replica, and serves the responses of both.
func (tut *tutorial) checkServed(message string) {
	tut.t.Helper()
	first, second := tut.responsesOf(tut.one, message), tut.responsesOf(tut.two, message)
	if len(first) != 1 || len(second) != 1 {
		tut.t.Fatalf("node-1 runs %d replicas and node-2 runs %d, want one each", len(first), len(second))
	}
	tut.awaitResponses(tut.one, func() []string { return slices.Concat(first, second) })
	tut.awaitResponses(tut.two, func() []string { return slices.Concat(first, second) })
}

// responsesOf returns the expected response of each container that runs on a server.
func (tut *tutorial) responsesOf(server *machine, message string) (responses []string) {
	tut.t.Helper()
	for name := range strings.FieldsSeq(server.run("docker ps -q | xargs -r docker inspect -f '{{.Config.Hostname}}'")) {
		responses = append(responses, message+" from "+name)
	}
	return responses
}

// awaitResponses sends HTTPS requests from the reader's computer through one server, until they all
// succeed and the set of responses is the wanted one. curl verifies the certificate.
func (tut *tutorial) awaitResponses(through *machine, want func() []string) {
	tut.t.Helper()
	script := fmt.Sprintf("for i in 1 2 3 4 5 6; do curl -fsS -m 10 --resolve %[1]s:443:%[2]s https://%[1]s; done | LC_ALL=C sort -u",
		tutorialDomain, through.address)
	tut.computer.eventually(wholeTime, "HTTPS responses through "+through.name, func() (bool, string) {
		wanted := strings.Join(slices.Sorted(slices.Values(want())), "\n")
		got, err := tut.computer.try(script)
		return err == nil && got == wanted, fmt.Sprintf("got %q, want %q", got, wanted)
	})
}

// checkNodeFailures checks the table under "Two nodes are not highly available".
func (tut *tutorial) checkNodeFailures() {
	tut.t.Helper()
	tut.one.cutPower()
	tut.awaitResponses(tut.two, func() []string { return tut.responsesOf(tut.two, "Welcome") })
	tut.one.boot()
	tut.awaitResponses(tut.one, func() []string {
		return append(tut.responsesOf(tut.one, "Welcome"), tut.responsesOf(tut.two, "Welcome")...)
	})

	tut.two.cutPower()
	tut.one.eventually(wholeTime, "both replicas to run", func() (bool, string) {
		responses := tut.responsesOf(tut.one, "Welcome")
		return len(responses) == 2, fmt.Sprint(responses)
	})
	tut.computer.run(`cd ~/fleet && sed -i s/Welcome/Goodbye/ deployments/hello/compose.yaml &&
		git commit -qam "Deploy without node-2" && git push -q && ssh root@node-1 jaco status --wait`)
	tut.checkDeployed()
	tut.awaitResponses(tut.one, func() []string { return tut.responsesOf(tut.one, "Goodbye") })
}
