package host

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMachineStops(t *testing.T) {
	for _, test := range []struct {
		socket, program, output string
		want                    bool
	}{
		{"/run/systemd/notify", "systemctl", "stopping", true},
		{"/run/systemd/notify", "systemctl", "degraded", false},
		{"", "rc-status", "shutdown", true},
		{"", "rc-status", "default", false},
		{"", "systemctl", "stopping", false},
	} {
		dir := t.TempDir()
		script := "#!/bin/sh\necho " + test.output + "\n"
		if err := os.WriteFile(filepath.Join(dir, test.program), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		t.Setenv("NOTIFY_SOCKET", test.socket)
		if got := MachineStops(t.Context()); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}
