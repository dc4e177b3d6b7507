package host

import (
	"context"
	"os"
	"os/exec"
	"strings"
)

// MachineStops reports whether systemd or OpenRC is shutting down the whole machine, and not just this service.
func MachineStops(ctx context.Context) bool {
	if os.Getenv("NOTIFY_SOCKET") != "" {
		return outputOf(ctx, "systemctl", "is-system-running") == "stopping"
	}
	return outputOf(ctx, "rc-status", "--runlevel") == "shutdown"
}

// outputOf ignores the command's exit code, because systemctl fails in every state except "running".
func outputOf(ctx context.Context, name string, args ...string) string {
	out, _ := exec.CommandContext(ctx, name, args...).Output()
	return strings.TrimSpace(string(out))
}
