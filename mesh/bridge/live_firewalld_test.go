package bridge

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// busConfig configures a private D-Bus for the test.
const busConfig = `<!DOCTYPE busconfig PUBLIC "-//freedesktop//DTD D-Bus Bus Configuration 1.0//EN"
 "http://www.freedesktop.org/standards/dbus/1.0/busconfig.dtd">
<busconfig>
  <type>system</type>
  <listen>unix:path=%s</listen>
  <auth>EXTERNAL</auth>
  <policy context="default">
    <allow own="*"/>
    <allow send_destination="*"/>
    <allow send_type="signal"/>
    <allow send_requested_reply="true" send_type="method_return"/>
    <allow send_requested_reply="true" send_type="error"/>
    <allow receive_type="method_call"/>
    <allow receive_type="method_return"/>
    <allow receive_type="error"/>
    <allow receive_type="signal"/>
  </policy>
</busconfig>
`

// firewalld starts a real firewalld in this network namespace, on a private D-Bus.
func (h *host) firewalld() {
	h.t.Helper()
	dir, err := os.MkdirTemp("", "bus") // socket paths have a length limit
	h.must(err)
	h.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket, config, rules := filepath.Join(dir, "s"), filepath.Join(dir, "bus.conf"), filepath.Join(dir, "firewalld")
	h.must(os.WriteFile(config, fmt.Appendf(nil, busConfig, socket), 0o600))
	h.must(os.Mkdir(rules, 0o700))
	h.t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+socket)
	h.daemon("dbus-daemon", "--nofork", "--config-file="+config)
	h.until("the message bus", func() error {
		conn, err := firewalldBus{}.connect(h.t.Context())
		if err == nil {
			conn.Close()
		}
		return err
	})
	h.daemon("firewalld", "--nofork", "--nopid", "--system-config", rules, "--log-target", "console")
	h.until("firewalld", func() error {
		_, err := firewalldBus{}.list(h.t.Context())
		return err
	})
}

// keepTables restores the engine's iptables rules when the test ends. firewalld flushes them at
// startup, and Engine 20.10 recreates them only when it restarts.
func (h *host) keepTables() {
	h.t.Helper()
	saved, err := exec.Command("iptables-save").Output()
	h.must(err)
	h.t.Cleanup(func() {
		restore := exec.Command("iptables-restore")
		restore.Stdin = bytes.NewReader(saved)
		if out, err := restore.CombinedOutput(); err != nil {
			h.t.Errorf("put the engine's rules back: %v: %s", err, out)
		}
	})
}

// daemon runs a program until the test ends.
func (h *host) daemon(name string, args ...string) {
	h.t.Helper()
	command := exec.Command(name, args...)
	var said strings.Builder
	command.Stdout, command.Stderr = &said, &said
	h.must(command.Start())
	h.t.Cleanup(func() {
		// SIGTERM lets firewalld remove its table.
		h.must(command.Process.Signal(syscall.SIGTERM))
		_ = command.Wait()
		if h.t.Failed() {
			h.t.Logf("%s said:\n%s", name, said.String())
		}
	})
}

// until waits for a daemon to become ready.
func (h *host) until(what string, ready func() error) {
	h.t.Helper()
	deadline := time.Now().Add(time.Minute)
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for range poll.C {
		err := ready()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			h.t.Fatalf("%s does not answer: %v", what, err)
		}
	}
}

// TestLiveFirewalld checks that Set restores traffic between nodes after firewalld starts or
// reloads, and that Watch reports the reload.
func TestLiveFirewalld(t *testing.T) {
	h := live(t)
	h.keepTables()
	a := h.network("a", 1)
	h.set(h.config(a))
	one := h.run("one", a.Name)
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	h.firewalld()
	h.cut(h.remote, remoteAddress, one.space, one.address)
	h.set(h.config(a))
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	changed := h.watch()
	for _, method := range []string{"reload", "completeReload"} {
		for len(changed) > 0 {
			<-changed
		}
		conn, err := firewalldBus{}.connect(t.Context())
		h.must(err)
		h.must(conn.Object(firewalldName, firewalldPath).CallWithContext(t.Context(), firewalldName+"."+method, 0).Err)
		conn.Close()
		h.await(changed)
		if result := h.set(h.config(a)); len(result.Repaired) == 0 {
			t.Errorf("after %s nothing was repaired", method)
		}
		h.reaches(h.remote, remoteAddress, one.space, one.address)
	}
	h.must(h.removeFromTrustedZone(t.Context()))
	zoned, err := firewalldBus{}.list(t.Context())
	if err != nil && !errors.Is(err, errNoZones) || zoned[a.Bridge] == trustedZone || zoned[h.mesh] != "" {
		t.Errorf("left in zones: %v, %v", zoned, err)
	}
}
