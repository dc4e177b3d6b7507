package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// countPassphrasePrompts runs jaco on a new terminal, and answers each prompt.
func (m *team) countPassphrasePrompts(line, keyFile, passphrase string) (prompts int) {
	t := m.t
	keyboard := rig.Must[*os.File](t)(os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0))
	defer keyboard.Close()
	check(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number := rig.Must[uint32](t)(unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN))
	input := rig.Must[*os.File](t)(os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0))
	cmd := exec.CommandContext(t.Context(), "jaco", strings.Fields("--socket "+m.socket+" "+line)...)
	cmd.Dir = m.Dir
	cmd.Env = append(m.git.Env(), "SOPS_AGE_SSH_PRIVATE_KEY_FILE="+keyFile)
	cmd.Stdin, cmd.Stderr = input, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	check(t, cmd.Start())
	input.Close()
	screen := bufio.NewScanner(keyboard)
	screen.Split(bufio.ScanWords)
	for screen.Scan() {
		if strings.HasSuffix(screen.Text(), "Passphrase") {
			prompts++
			fmt.Fprint(keyboard, passphrase+"\r")
		}
	}
	check(t, cmd.Wait())
	return prompts
}

func TestSignerAsksForThePassphraseOnce(t *testing.T) {
	m := newSecretsTeam(t, "{signers: [alice]}")
	locked := filepath.Join(t.TempDir(), "key")
	m.sh("cp " + m.keys["alice"].Private + " " + locked + " && ssh-keygen -q -p -a 1 -N sesame -f " + locked + " && git config user.signingkey " + locked)
	for _, arguments := range []string{"add dave " + m.publicKeyFile("dave"), "remove dave"} {
		if got := m.countPassphrasePrompts("bootstrap signer "+arguments, locked, "sesame"); got != 1 {
			t.Errorf("%s asked %d times", arguments, got)
		}
	}
}
