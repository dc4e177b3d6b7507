package cli

import (
	"os/exec"
	"strings"
	"testing"
)

func TestSSHCommand(t *testing.T) {
	args := []string{"--context", "prod", "bootstrap", "token", "--context=prod", "--name", "bob's laptop"}
	// This ssh runs its command in a second shell, as the real program does.
	const stubs = `jaco() { printf '%s|' "$@"; }; ssh() { printf '%s|' "$1"; shift; eval "$*"; }; `
	for _, test := range []struct {
		server  string
		anyNode bool
		login   string
	}{
		{"node-1:7000,node-2:7000", true, "root@node-1"},
		{"node-1:7000", false, "root@NODE"},
		{"https://status.example.com", true, "root@NODE"},
	} {
		refusal := &NotLocalError{Endpoint{Server: test.server}}
		out, err := exec.Command("sh", "-c", stubs+refusal.SSHCommand(args, test.anyNode)).Output()
		check(t, err)
		if want := test.login + "|bootstrap|token|--name|bob's laptop"; strings.TrimSuffix(string(out), "|") != want {
			t.Errorf("%s: ran %s, want %s", test.server, out, want)
		}
	}
}
