package rig_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestLoopDisk cuts the power of a disk, makes the disk read-only and freezes it. It then closes the
// rig while a process waits for the frozen disk.
func TestLoopDisk(t *testing.T) {
	if err := rig.LoopMissing(); err != nil {
		t.Skip(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	r := rig.Start(t, rig.Config{NoEngine: true})
	d := rig.Must[*rig.Daemon](t)(rig.NewDaemon(r.Node(), rig.DaemonConfig{DataSize: 32 << 20, DataOnLoop: true}))
	synced, unsynced := filepath.Join(d.DataDir, "synced"), filepath.Join(d.DataDir, "unsynced")
	check(os.Mkdir(d.DataDir, 0o700))
	check(os.WriteFile(synced, []byte("data"), 0o600))
	check(exec.Command("sync", "--file-system", synced).Run())
	check(os.WriteFile(unsynced, []byte("data"), 0o600))
	// A copy of the mount in another mount namespace must not delay the power cut.
	holder := rig.Must[*rig.Proc](t)(r.LAN.Start(ctx, rig.ProcConfig{Name: "holder", Path: "unshare", Args: []string{"--mount", "sh", "-c", "echo unshared; exec sleep 1000"}}))
	rig.Eventually(t, time.Minute, "a second mount namespace", func(context.Context) (bool, string) {
		return strings.Contains(holder.Tail(1), "unshared"), holder.Tail(1)
	})
	check(d.CutPower(ctx))
	if data, err := os.ReadFile(synced); string(data) != "data" {
		t.Errorf("synced file after a power cut = %q, %v", data, err)
	}
	if data, _ := os.ReadFile(unsynced); string(data) == "data" {
		t.Error("a write that was not synced survived a power cut")
	}

	check(r.Node().PowerOn(ctx))
	check(d.FailDisk(ctx))
	if err := os.WriteFile(unsynced, nil, 0o600); !errors.Is(err, syscall.EROFS) {
		t.Errorf("WriteFile after FailDisk = %v, want EROFS", err)
	}
	check(d.CutPower(ctx))
	check(r.Node().PowerOn(ctx))

	blockWriter := func() *rig.Proc {
		check(d.FreezeDisk(ctx))
		writer := rig.Must[*rig.Proc](t)(r.Node().Start(ctx, rig.ProcConfig{Name: "writer", Path: "touch", Args: []string{unsynced}}))
		select {
		case <-writer.Done():
			t.Fatalf("a write to a frozen disk ended with %v, want it to block", writer.Err())
		case <-time.After(silence):
		}
		return writer
	}
	writer := blockWriter()
	check(d.ThawDisk(ctx))
	<-writer.Done()
	check(writer.Err())

	blockWriter()
	check(r.Close(ctx))
	rig.Eventually(t, time.Minute, "the loop device to be released", func(context.Context) (bool, string) {
		out, err := exec.Command("losetup", "--all").Output()
		return err == nil && !strings.Contains(string(out), r.ID), string(out)
	})
}
