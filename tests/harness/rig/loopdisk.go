package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// File system ioctls from linux/fs.h and linux/ext4.h.
const (
	ioctlFreeze   = 0xc0045877 // FIFREEZE, as used by fsfreeze
	ioctlThaw     = 0xc0045878 // FITHAW
	ioctlShutdown = 0x8004587d // EXT4_IOC_SHUTDOWN
	// shutdownNoFlush makes ioctlShutdown discard the data and the journal entries that were not synced.
	shutdownNoFlush = 2
)

// imageSuffix is appended to the mount point of a loopDisk to get the path of its image.
const imageSuffix = ".img"

// loopDisk is the mount point of an ext4 file system on a loop device.
type loopDisk string

// LoopMissing returns an error that describes what this machine lacks for DaemonConfig.DataOnLoop,
// or nil.
func LoopMissing() error {
	for _, program := range []string{"mkfs.ext4", "mount", "losetup"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("find the programs for loop devices: %w", err)
		}
	}
	if out, err := output(exec.Command("losetup", "--find")); err != nil { //nolint:noctx // returns at once
		return fmt.Errorf("find a free loop device: %w", err)
	} else if _, err := os.Stat(out); err != nil {
		return fmt.Errorf("find a free loop device: %w", err)
	}
	return nil
}

func (l loopDisk) image() string { return string(l) + imageSuffix }

// create formats and mounts a new disk of the given size in bytes, of which rootPercent is reserved for root.
func (l loopDisk) create(ctx context.Context, size int64, rootPercent int) error {
	args := []string{"-q", fmt.Sprintf("-m%d", rootPercent), "-b4096", l.image(), fmt.Sprintf("%dk", size>>10)}
	if _, err := output(exec.CommandContext(ctx, "mkfs.ext4", args...)); err != nil {
		return err
	}
	return l.mount(ctx)
}

func (l loopDisk) mount(ctx context.Context) error {
	if err := os.Mkdir(string(l), 0o755); err != nil {
		return fmt.Errorf("create mount point: %w", err)
	}
	_, err := output(exec.CommandContext(ctx, "mount", "-t", "ext4", "-o", "loop,errors=remount-ro", l.image(), string(l)))
	return err
}

// remount unmounts the disk and mounts it again, which replays its journal.
func (l loopDisk) remount(ctx context.Context) error {
	if err := unix.Unmount(string(l), unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", l, err)
	}
	// Mount namespaces that were created since the disk was mounted have a copy of the mount. Removing the
	// mount point detaches those copies too.
	if err := os.Remove(string(l)); err != nil {
		return fmt.Errorf("remove mount point: %w", err)
	}
	err := WaitFor(ctx, "the loop device of "+string(l)+" to be released", func(ctx context.Context) (bool, string) {
		out, err := output(exec.CommandContext(ctx, "losetup", "--associated", l.image()))
		return err == nil && out == "", fmt.Sprint(out, err)
	})
	if err != nil {
		return err
	}
	return l.mount(ctx)
}

// open opens the disk's root directory, and returns the name of its device, such as "loop3". It
// fails unless that device is backed by the disk's image, so a fault cannot hit another file system.
func (l loopDisk) open() (root *os.File, device string, err error) {
	if root, err = os.Open(string(l)); err != nil {
		return nil, "", fmt.Errorf("open disk: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(root.Fd()), &st); err != nil {
		return nil, "", errors.Join(fmt.Errorf("inspect %s: %w", l, err), root.Close())
	}
	link := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	backing, readErr := os.ReadFile(link + "/loop/backing_file")
	target, linkErr := os.Readlink(link)
	if readErr != nil || linkErr != nil || strings.TrimSpace(string(backing)) != l.image() {
		return nil, "", errors.Join(fmt.Errorf("%s is not mounted from %s", l, l.image()), root.Close())
	}
	return root, filepath.Base(target), nil
}

func (l loopDisk) ioctl(action string, request uint, argument int) error {
	root, _, err := l.open()
	if err != nil {
		return fmt.Errorf("%s disk: %w", action, err)
	}
	defer root.Close()
	if err := unix.IoctlSetPointerInt(int(root.Fd()), request, argument); err != nil {
		return fmt.Errorf("%s disk %s: %w", action, l, err)
	}
	return nil
}

// thaw thaws the disk if it is frozen.
func (l loopDisk) thaw() error {
	if err := l.ioctl("thaw", ioctlThaw, 0); !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
}

// thawUnder thaws all loop disks below dir. It must run before their users are killed, because a
// process that waits for a frozen disk does not act on SIGKILL.
func thawUnder(dir string) error {
	mounts, errs := mountsUnder(dir)
	for _, path := range mounts {
		if _, err := os.Stat(loopDisk(path).image()); err == nil {
			errs = errors.Join(errs, loopDisk(path).thaw())
		}
	}
	return errs
}

var errNoLoop = errors.New("the data directory is not on a loop device; set DataSize and DataOnLoop")

// FreezeDisk blocks every write to the data directory until ThawDisk is called, as fsfreeze does.
// Thaw the disk before you kill jacod or power off its node. Closing the rig also thaws the disk.
// It requires DaemonConfig.DataOnLoop.
func (d *Daemon) FreezeDisk(context.Context) error {
	if d.loop == "" {
		return fmt.Errorf("freeze disk: %w", errNoLoop)
	}
	return d.loop.ioctl("freeze", ioctlFreeze, 0)
}

// ThawDisk undoes FreezeDisk.
func (d *Daemon) ThawDisk(context.Context) error {
	if d.loop == "" {
		return fmt.Errorf("thaw disk: %w", errNoLoop)
	}
	return d.loop.thaw()
}

// FailDisk injects a file system error, after which ext4 keeps the data directory read-only until
// CutPower is called. It requires DaemonConfig.DataOnLoop.
func (d *Daemon) FailDisk(ctx context.Context) error {
	if d.loop == "" {
		return fmt.Errorf("fail disk: %w", errNoLoop)
	}
	root, device, err := d.loop.open()
	if err != nil {
		return fmt.Errorf("fail disk: %w", err)
	}
	defer root.Close()
	if err := os.WriteFile(filepath.Join("/sys/fs/ext4", device, "trigger_fs_error"), []byte("injected by a test"), 0); err != nil {
		return fmt.Errorf("fail disk: %w", err)
	}
	return WaitFor(ctx, "the disk of "+d.Node.Name+" to be read-only", func(context.Context) (bool, string) {
		err := os.WriteFile(filepath.Join(d.disk, "probe"), nil, 0o600)
		return errors.Is(err, unix.EROFS), fmt.Sprint("write: ", err)
	})
}

// CutPower is like Node.PowerOff. With DaemonConfig.DataOnLoop, the data directory also loses all
// writes that were not synced. The data directory is accessible while the node is off.
func (d *Daemon) CutPower(ctx context.Context) error {
	if d.loop == "" {
		return d.Node.PowerOff(ctx)
	}
	// Pause the node, so that its processes do not see the errors of the disk that has shut down.
	if err := d.Node.Pause(ctx); err != nil {
		return err
	}
	if err := d.loop.ioctl("shut down", ioctlShutdown, shutdownNoFlush); err != nil {
		return err
	}
	if err := d.Node.PowerOff(ctx); err != nil {
		return err
	}
	return d.loop.remount(ctx)
}
