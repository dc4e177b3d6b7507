package signer_test

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestMain puts jaco on the path, because only a process of its own can have a controlling terminal.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"jaco": func() {
		if err := clitest.NewRoot().Execute(); err != nil {
			log.Fatal(err)
		}
	}})
}

// countPassphrasePrompts runs jaco on a new terminal, and answers each prompt.
func countPassphrasePrompts(m *clitest.Team, line, keyFile, passphrase string) (prompts int) {
	t := m.T
	keyboard := rig.Must[*os.File](t)(os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0))
	defer keyboard.Close()
	check(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number := rig.Must[uint32](t)(unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN))
	input := rig.Must[*os.File](t)(os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0))
	cmd := exec.CommandContext(t.Context(), "jaco", strings.Fields("--socket "+m.Socket+" "+line)...)
	cmd.Dir = m.Dir
	cmd.Env = append(m.GitHome.Env(), "SOPS_AGE_SSH_PRIVATE_KEY_FILE="+keyFile)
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
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	locked := filepath.Join(t.TempDir(), "key")
	m.Sh("cp " + m.Keys["alice"].Private + " " + locked + " && ssh-keygen -q -p -a 1 -N sesame -f " + locked + " && git config user.signingkey " + locked)
	for _, arguments := range []string{"add dave " + m.PublicKeyFile("dave"), "remove dave"} {
		if got := countPassphrasePrompts(m, "bootstrap signer "+arguments, locked, "sesame"); got != 1 {
			t.Errorf("%s asked %d times", arguments, got)
		}
	}
}
