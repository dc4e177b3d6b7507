package month

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// maxMoveCommands is the most commands that the move may take, from an installed package to the end of the cutover.
const maxMoveCommands = 15

// newcomer follows the manual as alice. Her key is only on her computer, and the server gets it through a forwarded
// agent. Root on the server has no git configuration, no keys, no known hosts and no sops.
type newcomer struct {
	m        *month
	computer string // the home directory on her computer
	gitKeys  string // the authorized keys of the git host
	fleet    string // the repository's path on the git host
	// placeholders replaces the example names, as the manual tells its readers to.
	placeholders *strings.Replacer

	login    string // the command with which she has logged in, or ""
	folder   string // her working directory on the server
	commands int
}

const sshdConfig = `ListenAddress %s:22
HostKey %s
AuthorizedKeysFile %s
PidFile none
StrictModes no
UsePAM no
PermitRootLogin prohibit-password
SetEnv GIT_CONFIG_NOSYSTEM=1 %s
`

func newNewcomer(m *month) *newcomer {
	node, lan := m.Member(0).Node, m.Rig.LAN
	n := &newcomer{m: m, folder: "/root", fleet: filepath.Join(m.Rig.Dir, "repositories/fleet.git")}
	n.computer = rig.Must[string](m.t)(os.MkdirTemp(m.Rig.Dir, "computer-"))
	n.placeholders = strings.NewReplacer(
		"git@git.example.com:alice/fleet.git", fmt.Sprintf("root@%s:%s", lan.Address, n.fleet),
		"git.example.com", lan.Address.String(), "root@node-1", "root@"+node.Address.String())
	n.gitKeys = n.startSSHD(&lan.Space, "git-host", "")
	tools := filepath.Join(n.computer, "server-tools")
	n.mustRun(fmt.Sprintf("mkdir .ssh %[1]s && cp %[2]s/bin/jaco %[2]s/bin/docker %[1]s && cp %[3]s .ssh/id_ed25519 && "+
		"ssh-keygen -q -c -C alice@example.com -f .ssh/id_ed25519", tools, m.alice.Home, m.Alice.Private))
	n.startSSHD(&node.Space, "server", fmt.Sprintf("DOCKER_HOST=%s PATH=%s:/usr/local/bin:/usr/bin:/bin", node.Engine.Host(), tools))
	n.mustRun(fmt.Sprintf("ssh-keyscan %s >.ssh/known_hosts", node.Address))
	rig.Must[*rig.Proc](m.t)(lan.Start(m.root.Context(), rig.ProcConfig{Name: "ssh-agent", Path: "ssh-agent", Args: []string{"-D", "-a", n.agent()}}))
	n.mustRun(fmt.Sprintf("until [ -S %s ]; do sleep 0.1; done", n.agent()))
	return n
}

func (n *newcomer) agent() string { return filepath.Join(n.computer, "agent") }

// asRoot is a script that runs its arguments with the folder $0 as root's home. ssh takes the home from /etc/passwd.
const asRoot = `mount --bind "$0" /root && cd /root && HOME=/root exec "$@"`

// startSSHD starts a server that accepts alice's key for root, and returns the path of its authorized keys.
func (n *newcomer) startSSHD(space *rig.Space, name, environment string) string {
	m, home := n.m, filepath.Join(n.m.Rig.Dir, name+"-home")
	keys, config := filepath.Join(home, ".ssh/authorized_keys"), home+".conf"
	m.Check(os.MkdirAll(filepath.Dir(keys), 0o700))
	m.Check(os.MkdirAll("/run/sshd", 0o755))
	m.Check(os.WriteFile(keys, []byte(m.Alice.Public+"\n"), 0o600))
	m.Check(os.WriteFile(config, fmt.Appendf(nil, sshdConfig, space.Address, m.NewKey(name).Private, keys, environment), 0o600))
	rig.Must[*rig.Proc](m.t)(space.Start(m.root.Context(), rig.ProcConfig{
		Name: name + "-sshd", Path: "unshare", Args: []string{"--mount", "sh", "-c", asRoot, home, "/usr/sbin/sshd", "-D", "-e", "-f", config},
	}))
	rig.Eventually(m.t, waitTimeout, "sshd to listen", func(ctx context.Context) (bool, string) {
		connection, err := space.NetNS.DialContext(ctx, "tcp", space.Address.String()+":22")
		return err == nil && connection.Close() == nil, fmt.Sprint(err)
	})
	return keys
}

// try runs a line in alice's terminal, which is on the server once she has logged in.
func (n *newcomer) try(line string) (out string, code int) {
	if n.login != "" {
		line = n.login + " " + status.ShellQuote("cd "+n.folder+" && "+line)
	}
	ctx, cancel := context.WithTimeout(n.m.t.Context(), 2*waitTimeout)
	defer cancel()
	cmd := n.m.Rig.LAN.NetNS.Command(ctx, "unshare", "--mount", "sh", "-c", asRoot, n.computer, "sh", "-c", line)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "SSH_AUTH_SOCK=" + n.agent()}
	output, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		n.m.Check(err)
	}
	return string(output), cmd.ProcessState.ExitCode()
}

func (n *newcomer) mustRun(line string) string {
	n.m.t.Helper()
	out, code := n.try(line)
	if code != 0 {
		n.m.t.Fatalf("%s: exit code %d\n%s\n%s", line, code, out, n.m.Snapshot(25))
	}
	return out
}

// follow runs a command of the manual, and does what its comment requires.
func (n *newcomer) follow(line string) string {
	n.m.t.Helper()
	if n.commands++; n.commands > maxMoveCommands {
		n.m.t.Errorf("%s is command %d of the move", line, n.commands)
	}
	line = n.placeholders.Replace(line)
	out := n.mustRun(line)
	n.m.t.Logf("$ %s\n%s", line, out)
	switch {
	case strings.HasPrefix(line, "ssh -A "):
		n.login = line
	case strings.HasPrefix(line, "cd "):
		n.folder = filepath.Join(n.folder, strings.TrimPrefix(line, "cd "))
	case strings.HasPrefix(line, "cat deploy_key.pub"):
		readOnly := fmt.Sprintf("restrict,command=\"git-upload-pack %s\" %s", n.fleet, out)
		n.m.Check(os.WriteFile(n.gitKeys, []byte(n.m.Alice.Public+"\n"+readOnly), 0o600))
	}
	return out
}

// followQuickStart creates the cluster beside the running proxy.
func followQuickStart(m *month) {
	m.newcomer = newNewcomer(m)
	for _, line := range stage.SectionCommands(m.t, "README.md", "Quick start") {
		m.newcomer.follow(line)
	}
	m.Anchor = strings.TrimSpace(m.alice.Run("git fetch -q && git reset -q --hard origin/main && git branch -q -u origin/main && git rev-parse HEAD~1"))
}

// importHost follows the quick start and the import guide. The first attempt at the cutover is broken, and is undone.
func importHost(m *month) {
	followQuickStart(m)
	for _, line := range stage.SectionCommands(m.t, "docs/start/import.md", "Steps") {
		if line == "sh cutover.sh" && m.breaksCutover {
			undoBrokenCutover(m)
		}
		m.newcomer.follow(line)
	}
	if old := m.alice.Run("docker ps --all --filter label=com.docker.compose.oneoff --format '{{.Names}}'"); old != "" {
		m.t.Errorf("the cutover has left old containers: %s", old)
	}
	m.alice.Run("git pull -q && git rm -qr deployments/hello")
	m.push("Remove the example")
	m.alice.Run("jaco status --wait")
	if overview := m.alice.Run("jaco status"); regexp.MustCompile(`voter|leader`).MatchString(overview) {
		m.t.Errorf("the status of a single server mentions raft:\n%s", overview)
	}
	if policy := m.alice.Run("cat trust.yaml"); strings.Contains(policy, "_approvals") {
		m.t.Errorf("the policy of a single signer has a team's settings:\n%s", policy)
	}
	m.mustPrint(m.mustPrint("jaco status", `No data is backed up.* run: (.*)`)[1], `shop.* no backup`)
}

// undoBrokenCutover locks the blog's readers out, which no healthcheck notices. The shop works, and takes orders
// under JACO and again under Compose.
func undoBrokenCutover(m *month) {
	n := m.newcomer
	n.mustRun(`sed -i 's|{domain:|{allow: [192.0.2.0/24], domain:|' deployments/blog/jaco.yaml && git commit -qaS -m "A mistake" && git push -q`)
	out, code := n.try("sh cutover.sh")
	m.t.Logf("$ sh cutover.sh\n%s", out)
	undo := regexp.MustCompile(`To return to them.*: +(.*)`).FindStringSubmatch(out)
	if code == 0 || !strings.Contains(out, "http://blog.test/: 200 OK before, 403 Forbidden now") || undo == nil {
		m.t.Fatalf("the broken cutover exited with %d, and must print the difference and the way back", code)
	}
	checkOrders(m)
	m.t.Logf("$ %s\n%s", undo[1], n.mustRun(undo[1]))
	m.blog.waitUntilServed()
	checkOrders(m)
	if running := m.alice.Run("docker ps --format '{{.Names}}' | grep -v hello"); strings.Contains(running, "jaco_") {
		m.t.Fatalf("replicas run beside the old containers:\n%s", running)
	}
	if policy := m.alice.Run("docker inspect --format '{{.HostConfig.RestartPolicy.Name}}' shop-db-1"); policy != "always" {
		m.t.Errorf("the old database has the restart policy %q, want always", policy)
	}
	n.mustRun("git revert --no-edit -S HEAD && git push -q")
}
