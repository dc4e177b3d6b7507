package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestStatusReportsUnloadedConfiguration(t *testing.T) {
	n, file := newTestNode(t), filepath.Join(t.TempDir(), "jacod.yaml")
	write := func(text string) config.Source {
		check(t, os.WriteFile(file, []byte("name: n1\n"+text), 0o600))
		return rig.Must[config.Config](t)(config.Load(file, "n1", true)).Source
	}
	wantWarning := func(when string, want bool) {
		t.Helper()
		got := strings.Join(n.waitLeader(t).Cluster.Warnings, "\n")
		if strings.Contains(got, "has not loaded the changes in "+file) != want {
			t.Errorf("%s, the warnings are %q", when, got)
		}
	}
	n.config.Source = write("")
	n.start(t)
	_, err := n.initWith(t, "")
	check(t, err)
	write("# a comment\n")
	wantWarning("after a new comment", false)
	changed := write("advertise_address: 127.0.0.1\n")
	wantWarning("after a new setting", true)
	n.stop(t)
	n.config.Source = changed
	n.start(t)
	wantWarning("after a restart", false)
	n.stop(t)
}
