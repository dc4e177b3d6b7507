package firewall

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// watching starts a watch in the test's namespace. The returned channel is signaled on each call to
// changed.
func watching(t testing.TB, watch func(ctx context.Context, changed func()) error) <-chan struct{} {
	t.Helper()
	path := fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), unix.Gettid())
	changed := make(chan struct{}, 1)
	ended := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			err = errors.Join(unix.Setns(fd, unix.CLONE_NEWNET), unix.Close(fd))
		}
		if err == nil {
			err = watch(ctx, func() {
				select {
				case changed <- struct{}{}:
				default:
				}
			})
		}
		ended <- err
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the watch ended with %v", err)
		}
	})
	if !signaled(changed) {
		t.Fatal("the watch did not call changed at the start")
	}
	return changed
}

func signaled(changed <-chan struct{}) bool {
	timer := time.NewTimer(5 * time.Second)
	defer timer.Stop()
	select {
	case <-changed:
		return true
	case <-timer.C:
		return false
	}
}

// quiet reports whether changed stays silent for 100 ms.
func quiet(changed <-chan struct{}) bool {
	timer := time.NewTimer(100 * time.Millisecond)
	defer timer.Stop()
	select {
	case <-changed:
		return false
	case <-timer.C:
		return true
	}
}

func TestWatch(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	changed := watching(t, f.Watch)
	mustSet(t, f, sample())
	mustSet(t, f, manyNetworks(100))
	if !quiet(changed) {
		t.Error("Watch reported our own transactions")
	}
	nft(t, foreign)
	nft(t, "delete table ip other\nadd table ip jaco\ndelete table ip jaco")
	if !quiet(changed) {
		t.Error("Watch reported changes to other tables")
	}
	for _, script := range []string{
		"insert rule inet jaco forward accept", `add element inet jaco bridges { "jbZ" }`, "add chain inet jaco forward { policy drop; }",
		"add chain inet jaco extra", "add set inet jaco spare { type ipv4_addr; }", "add counter inet jaco hits",
		"add table inet jaco { flags dormant; }", "flush set inet jaco members", "delete table inet jaco", "flush ruleset",
	} {
		mustSet(t, f, sample())
		nft(t, script)
		if !signaled(changed) {
			t.Errorf("Watch did not report: %s", script)
		}
		mustSet(t, f, sample())
		if !quiet(changed) {
			t.Errorf("Watch reported the repair of: %s", script)
		}
	}
	// A change by another Firewall counts as external too.
	if err := newFirewall(t).CleanUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !signaled(changed) {
		t.Error("Watch did not report a change by another Firewall")
	}
}

// TestWatchRepairs uses Watch and Set together to restore a flushed table.
func TestWatchRepairs(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	config := manyNetworks(100)
	changed := watching(t, f.Watch)
	mustSet(t, f, config)
	for range 10 {
		nft(t, "flush ruleset")
		if !signaled(changed) {
			t.Fatal("Watch reported no change")
		}
		if result := mustSet(t, f, config); len(result.Drift) != 1 {
			t.Errorf("%+v", result)
		}
	}
}

// TestWatchHost checks that WatchHost reports iptables changes in the watched chains, and ignores
// the per-container changes that the engine makes in other chains.
func TestWatchHost(t *testing.T) {
	newNamespace(t)
	run(t, "iptables-nft -N DOCKER")
	changed := watching(t, func(ctx context.Context, changed func()) error {
		return WatchHost(ctx, []string{"INPUT", "FORWARD"}, changed)
	})
	for _, step := range []struct {
		command string
		heard   bool
	}{
		{"iptables-nft -P INPUT DROP", true},
		{"iptables-nft -A INPUT -p tcp --dport 22 -j ACCEPT", true},
		{"iptables-nft -A DOCKER -p tcp --dport 80 -j ACCEPT", false},
		{"iptables-nft -t nat -A OUTPUT -j ACCEPT", false},
		{"ip6tables-nft -P INPUT DROP", false},
		{"iptables-nft -I FORWARD -j DOCKER", true},
		{"iptables-nft -D FORWARD -j DOCKER", true},
		{"iptables-nft -F INPUT", true},
		{"nft delete table ip filter", true},
	} {
		run(t, step.command)
		if step.heard && !signaled(changed) {
			t.Errorf("WatchHost did not report %s", step.command)
		}
		if !step.heard && !quiet(changed) {
			t.Errorf("WatchHost reported %s", step.command)
		}
	}
}
