package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
)

// TestIsHostDown checks that refused connections and local errors do not count as an unreachable
// machine.
func TestIsHostDown(t *testing.T) {
	dial := func(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{dial(os.NewSyscallError("connect", syscall.ECONNREFUSED)), false},
		{dial(os.NewSyscallError("connect", syscall.ETIMEDOUT)), true},
		{dial(os.NewSyscallError("connect", syscall.EHOSTUNREACH)), true},
		{dial(os.NewSyscallError("connect", syscall.ENETUNREACH)), false},
		{dial(os.NewSyscallError("socket", syscall.EMFILE)), false},
		{fmt.Errorf("dial 10.0.0.1:7000: %w", context.DeadlineExceeded), true},
		{dial(context.Canceled), false},
		{errors.New("no such node"), false},
	} {
		if got := isHostDown(tt.err); got != tt.want {
			t.Errorf("%v: %t, want %t", tt.err, got, tt.want)
		}
	}
}
