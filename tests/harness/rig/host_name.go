package rig

import (
	"context"
	"strconv"
)

// withHostName makes a process start in a new UTS namespace with the given host name. The process keeps its PID,
// and its children inherit the namespace.
func withHostName(cfg ProcConfig, name string) ProcConfig {
	const script = `printf %s "$0" >/proc/sys/kernel/hostname && exec "$@"`
	cfg.Path, cfg.Args = "unshare", append([]string{"--uts", "sh", "-c", script, name, cfg.Path}, cfg.Args...)
	return cfg
}

// ReadHostName returns the host name that the running jacod sees.
func (d *Daemon) ReadHostName(ctx context.Context) (string, error) {
	return d.Node.Run(ctx, "nsenter", "--uts", "--target", strconv.Itoa(d.proc.PID), "uname", "-n")
}
