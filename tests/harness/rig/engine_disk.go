package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// EngineDisk is an ext4 file system that holds an engine's images, containers and volumes.
type EngineDisk struct{ loop loopDisk }

// MoveToLoopDisk restarts the engine with its data on a new disk of the given size in bytes, of which rootPercent
// is reserved for root. Call it before jacod or a container starts on the node. See LoopMissing.
func (e *Engine) MoveToLoopDisk(ctx context.Context, size int64, rootPercent int) (*EngineDisk, error) {
	if err := e.Stop(ctx); err != nil {
		return nil, err
	}
	root := engineRoot(e.space)
	_ = unix.Unmount(root, unix.MNT_DETACH) // dockerd may have mounted the directory onto itself
	if err := os.Rename(root, root+".old"); err != nil {
		return nil, fmt.Errorf("move the engine's data: %w", err)
	}
	disk := &EngineDisk{loopDisk(root)}
	if err := disk.loop.create(ctx, size, rootPercent); err != nil {
		return nil, err
	}
	if _, err := output(exec.CommandContext(ctx, "cp", "-a", root+".old/.", root)); err != nil {
		return nil, err
	}
	return disk, e.Start(ctx)
}

// Dir returns the directory at which the disk is mounted.
func (d *EngineDisk) Dir() string { return string(d.loop) }

// makeBallast creates the directory for the files that fill the disk. It fails unless the disk is mounted.
func (d *EngineDisk) makeBallast() (string, error) {
	root, _, err := d.loop.open()
	if err != nil {
		return "", err
	}
	defer root.Close()
	dir := filepath.Join(string(d.loop), ballast)
	return dir, os.MkdirAll(dir, 0o700)
}

// Fill uses up the disk's space, except for about the given number of bytes.
func (d *EngineDisk) Fill(except int64) error {
	dir, err := d.makeBallast()
	if err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(dir, "blocks"))
	if err != nil {
		return fmt.Errorf("fill the engine's disk: %w", err)
	}
	defer file.Close()
	unix.Syncfs(int(file.Fd())) //nolint:errcheck // only releases the blocks of deleted files sooner
	var size int64
	for _, step := range []int64{1 << 20, 4096} {
		for err = unix.Fallocate(int(file.Fd()), 0, size, step); err == nil; err = unix.Fallocate(int(file.Fd()), 0, size, step) {
			size += step
		}
		if !errors.Is(err, unix.ENOSPC) {
			return fmt.Errorf("fill the engine's disk: %w", err)
		}
	}
	if except == 0 {
		return nil
	}
	return errors.Join(file.Truncate(size-except), file.Sync())
}

// FillInodes uses up the disk's inodes.
func (d *EngineDisk) FillInodes() error {
	dir, err := d.makeBallast()
	for i := 0; err == nil; i++ {
		err = os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600)
	}
	if !errors.Is(err, unix.ENOSPC) {
		return fmt.Errorf("use up the inodes of the engine's disk: %w", err)
	}
	return nil
}

// Free undoes Fill and FillInodes.
func (d *EngineDisk) Free() error { return os.RemoveAll(filepath.Join(string(d.loop), ballast)) }
