package secretfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// writeKeys writes an age key and an SSH key in all forms to the current directory. It returns a file that sops has
// encrypted to a stranger and then to both keys.
func writeKeys(t *testing.T, program string) *sops.File {
	own := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	stranger := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	passphrase := rig.Must[*age.ScryptRecipient](t)(age.NewScryptRecipient("right"))
	passphrase.SetWorkFactor(2)
	var binary, text bytes.Buffer
	armored := armor.NewWriter(&text)
	encrypted := rig.Must[io.WriteCloser](t)(age.Encrypt(io.MultiWriter(&binary, armored), passphrase))
	io.WriteString(encrypted, own.String())
	encrypted.Close()
	armored.Close()
	for name, content := range map[string]string{"age": "# comment\r\n" + own.String(), "age.bin": binary.String(), "age.asc": text.String()} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const script = `ssh-keygen -q -t ed25519 -N '' -C '' -f ssh && cp ssh locked && ssh-keygen -p -a 1 -N right -f locked >&2 &&
		echo A=1 > a.env && "$0" encrypt --age "$1,$2,$(cat ssh.pub)" a.env`
	command := exec.CommandContext(t.Context(), "sh", "-c", script, program, stranger.Recipient().String(), own.Recipient().String())
	return rig.Must[*sops.File](t)(sops.Parse("a.sops.env", rig.Must[[]byte](t)(command.Output())))
}

func TestKeySearch(t *testing.T) {
	program := rig.Tool(t, "sops")
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	file := writeKeys(t, program)
	printing := func(name string) string { return "sh -c 'echo >> runs; cat " + name + "'" }
	for name, test := range map[string]struct {
		ageFile, ageCommand, sshFile, sshCommand string
		typed, failure                           string
		runs, prompts                            int
	}{
		"age command":      {ageCommand: printing("age"), runs: 1},
		"SSH command":      {sshCommand: printing("ssh"), runs: 1},
		"unneeded command": {ageCommand: printing("age"), ageFile: "age.bin", sshFile: "ssh"},
		"unneeded prompt":  {sshFile: "locked", ageFile: "age"},
		"failing command":  {ageCommand: printing("none"), sshCommand: printing("none"), runs: 1, failure: "KEY_CMD: exit status 1"},
		"after a failure":  {ageCommand: printing("age"), sshCommand: printing("none"), runs: 2},
		"blank command":    {ageCommand: " ", failure: "not a command"},
		"binary key file":  {ageFile: "age.bin", typed: "right", prompts: 1},
		"armored key file": {ageFile: "age.asc", typed: "right", prompts: 1},
		"locked SSH key":   {sshFile: "locked", ageFile: "age.bin", typed: "right", prompts: 1},
		"wrong passphrase": {ageFile: "age.bin", typed: "wrong", prompts: 3, failure: "passphrase is wrong"},
		"canceled":         {sshFile: "locked", sshCommand: printing("locked"), runs: 1, prompts: 1, failure: "canceled"},
	} {
		t.Run(name, func(t *testing.T) {
			os.Remove("runs")
			t.Setenv("SOPS_AGE_KEY_FILE", test.ageFile)
			t.Setenv("SOPS_AGE_KEY_CMD", test.ageCommand)
			t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", test.sshFile)
			t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_CMD", test.sshCommand)
			prompts := 0
			identities := findIdentities(t.Context(), ".", func(string) ([]byte, error) {
				if prompts++; test.typed == "" {
					return nil, errors.New("canceled")
				}
				return []byte(test.typed), nil
			})
			for range 2 {
				_, err := identities.Decrypt(file)
				if (err == nil) != (test.failure == "") || err != nil && !strings.Contains(err.Error(), test.failure) {
					t.Errorf("got the error %v, want %q", err, test.failure)
				}
			}
			if runs, _ := os.ReadFile("runs"); len(runs) != test.runs || prompts != test.prompts {
				t.Errorf("got %d runs and %d prompts, want %d and %d", len(runs), prompts, test.runs, test.prompts)
			}
		})
	}
}
