package teams

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// sshScript replaces ssh. It takes the directory with the node's programs and empty home, and the node's network
// namespace. With -A, the command keeps the user's home, whose key stands for a forwarded agent.
const sshScript = `#!/bin/sh
if [ "$1" = -A ]; then shift; else export HOME=%[1]q; fi
shift
export PATH=%[1]q:"$PATH"
exec nsenter --net=/run/netns/%[2]s -- sh -c "$*"
`

// computer is a person's laptop or a CI runner. At first it has jaco, sops, an SSH key and a login at the git host,
// but no clone, no context and no settings for signing.
type computer struct {
	trial *trial
	key   *rig.Key
	home  string
}

func (tr *trial) newComputer(key *rig.Key) *computer {
	c := &computer{trial: tr, key: key, home: filepath.Join(tr.Rig.Dir, "home-"+key.Name)}
	tr.writeFiles(
		c.home,
		0o700,
		map[string]string{"bin/ssh": fmt.Sprintf(sshScript, tr.nodeHome(), tr.Member(0).Node.NetNS)},
	)
	tr.writeFiles(c.home, 0o600, map[string]string{
		".ssh/id_ed25519":     string(rig.Must[[]byte](tr.T)(os.ReadFile(key.Private))),
		".ssh/id_ed25519.pub": key.Public + "\n",
		".git-credentials":    tr.host.PushURL("") + "\n",
		".gitconfig": fmt.Sprintf(
			"[user]\nname = %s\nemail = %[1]s@example.com\n[credential]\nhelper = store\n",
			key.Name,
		),
	})
	tr.Check(os.Symlink(rig.Must[string](tr.T)(rig.Bin("jaco")), filepath.Join(c.home, "bin/jaco")))
	tr.Check(os.Symlink(rig.Tool(tr.t(), "sops"), filepath.Join(c.home, "bin/sops")))
	return c
}

func (tr *trial) writeFiles(dir string, mode os.FileMode, files map[string]string) {
	tr.T.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		tr.Check(os.MkdirAll(filepath.Dir(path), 0o755))
		tr.Check(os.WriteFile(path, []byte(text), mode))
	}
}

func (c *computer) cloneDir() string { return filepath.Join(c.home, "fleet") }

// write creates files in the clone.
func (c *computer) write(files map[string]string) {
	c.trial.T.Helper()
	c.trial.writeFiles(c.cloneDir(), 0o644, files)
}

// edit replaces the matches of a regular expression in a file of the clone.
func (c *computer) edit(file, pattern, replacement string) {
	t := c.trial.T
	t.Helper()
	text := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.cloneDir(), file)))
	c.write(map[string]string{file: replace(t, string(text), pattern, replacement)})
}

// command returns a shell command that runs in the clone, or in the home directory if there is no clone yet.
func (c *computer) command(ctx context.Context, line string) *exec.Cmd {
	cmd := c.trial.Rig.LAN.NetNS.Command(ctx, "sh", "-ec", line)
	cmd.Dir = c.home
	if _, err := os.Stat(c.cloneDir()); err == nil {
		cmd.Dir = c.cloneDir()
	}
	cmd.Env = []string{
		"HOME=" + c.home,
		"PATH=" + filepath.Join(c.home, "bin") + ":" + os.Getenv("PATH"),
		"GIT_CONFIG_NOSYSTEM=1",
		"LC_ALL=C",
		"NO_COLOR=1",
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// runUncounted runs a script of a pipeline or of the test, without a terminal. It returns the output.
func (c *computer) runUncounted(script string) (string, error) {
	ctx, cancel := context.WithTimeout(c.trial.T.Context(), waitTimeout)
	defer cancel()
	out, err := c.command(ctx, script).CombinedOutput()
	return string(out), err
}

// secretAnswer is the value that a person types at the hidden prompt that contains a text. An empty value is Enter.
type secretAnswer struct{ prompt, value string }

// enter types a command line at a terminal, counts it, and returns the screen's text. The person agrees to every
// question. The command must succeed, and must ask for exactly the given secrets.
func (c *computer) enter(line string, secrets ...secretAnswer) string {
	tr, t := c.trial, c.trial.t()
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	keyboard, terminal := clitest.OpenTerminal(t)
	tr.Check(unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 100}))
	cmd := c.command(ctx, line)
	cmd.Stdin = terminal
	cmd.Stdout = terminal
	cmd.Stderr = terminal
	cmd.SysProcAttr.Setctty = true
	start := time.Now()
	tr.Check(cmd.Start())
	tr.Check(terminal.Close())

	d := dialog{secrets: secrets}
	err := d.answerPrompts(keyboard)
	if err != nil {
		cancel()
	}
	err = errors.Join(err, cmd.Wait())
	out := strings.ReplaceAll(string(d.screen), "\r", "")
	t.Logf("%s$ %s # %.1fs\n%s", c.key.Name, line, time.Since(start).Seconds(), out)
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, tr.Snapshot(25))
	}
	if len(d.secrets) > 0 {
		t.Fatalf("%s did not ask for %q", line, d.secrets)
	}
	tr.count(&d)
	return out
}

// dialog is the exchange between one command and a person.
type dialog struct {
	secrets   []secretAnswer // not typed yet
	screen    []byte
	questions int // that end with [y/N]
	values    int // hidden prompts
}

var hiddenPrompt = regexp.MustCompile(`^(New value|Value) .*\): $`)

// answerPrompts reads the screen and types the answers, until the command has closed the terminal.
func (d *dialog) answerPrompts(keyboard io.ReadWriter) error {
	buffer := make([]byte, 4096)
	for {
		n, err := keyboard.Read(buffer)
		if errors.Is(err, syscall.EIO) {
			return nil
		}
		if err != nil {
			return err
		}
		d.screen = append(d.screen, buffer[:n]...)
		text := string(d.screen)
		switch lastLine := text[strings.LastIndex(text, "\n")+1:]; {
		case strings.HasSuffix(lastLine, "[y/N] "):
			d.questions++
			_, err = io.WriteString(keyboard, "y\n")
		case hiddenPrompt.MatchString(lastLine):
			d.values++
			err = d.typeSecret(keyboard, lastLine)
		}
		if err != nil {
			return err
		}
	}
}

func (d *dialog) typeSecret(keyboard io.Writer, prompt string) error {
	at := slices.IndexFunc(d.secrets, func(s secretAnswer) bool { return strings.Contains(prompt, s.prompt) })
	if at < 0 {
		return fmt.Errorf("unexpected prompt %q", prompt)
	}
	value := d.secrets[at].value
	d.secrets = slices.Delete(d.secrets, at, at+1)
	_, err := io.WriteString(keyboard, value+"\n")
	return err
}
