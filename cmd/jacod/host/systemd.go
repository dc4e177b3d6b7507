package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
)

// Notify sends state, such as "READY=1", "STOPPING=1" or "STATUS=…", to systemd. See
// sd_notify(3). It does nothing if NOTIFY_SOCKET is unset.
func Notify(ctx context.Context, state ...string) error {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}
	if strings.HasPrefix(path, "@") { // an abstract socket
		path = "\x00" + path[1:]
	}
	connection, err := (&net.Dialer{}).DialContext(ctx, "unixgram", path)
	if err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	defer connection.Close()
	if _, err := connection.Write([]byte(strings.Join(state, "\n"))); err != nil {
		return fmt.Errorf("notify systemd: %w", err)
	}
	return nil
}

// ErrReplace is the cancellation cause of a context when the process is about to exec another jacod
// version. From systemd's point of view, the service keeps running.
var ErrReplace = errors.New("switching to another jacod version")

// NotifyEnd sends STOPPING=1 to systemd. It sends nothing if ctx was canceled with ErrReplace,
// because systemd would then wait for the process to exit, and eventually kill the new version.
func NotifyEnd(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), ErrReplace) {
		return nil
	}
	return Notify(context.WithoutCancel(ctx), "STOPPING=1")
}
