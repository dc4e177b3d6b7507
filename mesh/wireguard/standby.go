package wireguard

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/tun"
)

// standbyTUN reads one packet at a time. When wireguard-go starts, it allocates a batch of 64 KiB
// buffers for each of its three readers, 24 MiB in total. A node without peers has no traffic, so it
// runs wireguard-go in standby, with standbyTUN and standbyBind.
type standbyTUN struct{ tun.Device }

// BatchSize implements tun.Device.
func (standbyTUN) BatchSize() int { return 1 }

// standbyBind reserves the UDP port, but does not read it. Without peers, no packet is valid.
type standbyBind struct{ conn.Bind }

// BatchSize implements conn.Bind.
func (standbyBind) BatchSize() int { return 1 }

// Open implements conn.Bind.
func (b standbyBind) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	_, port, err := b.Bind.Open(port)
	return nil, port, err
}

// leaveStandby replaces wireguard-go with an unconfigured instance that has full batches, because a
// running instance cannot change its batch size. A duplicate of the TUN's file descriptor keeps the
// interface, its address and its routes in place. The caller must hold d.mu.
func (d *Device) leaveStandby(ctx context.Context, mtu int) error {
	old := d.user
	file, err := duplicateFile(old.file)
	if err != nil {
		return fmt.Errorf("keep interface %s open: %w", old.name, err)
	}
	old.close()
	d.user = nil
	wire, err := tun.CreateTUNFromFile(file, mtu)
	if err != nil {
		return errors.Join(fmt.Errorf("reopen interface %s: %w", old.name, err), file.Close())
	}
	d.user, err = d.runUserspace(ctx, old.name, wire, false)
	return err
}

// duplicateFile avoids File.Fd, which may put the file into blocking mode.
func duplicateFile(file *os.File) (*os.File, error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return nil, err
	}
	var duplicate int
	controlErr := raw.Control(func(fd uintptr) { duplicate, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(controlErr, err); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(duplicate), file.Name()), nil
}
