package rig_test

import (
	"context"
	"net"
	"os/exec"
	"sync"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestLoopbackPortIsFreeWhileProgramsStart listens on each port at once, while other goroutines start programs.
func TestLoopbackPortIsFreeWhileProgramsStart(t *testing.T) {
	var starters sync.WaitGroup
	defer starters.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 4 {
		starters.Go(func() {
			for ctx.Err() == nil {
				_ = exec.CommandContext(ctx, "true").Run() // only the fork matters
			}
		})
	}
	for range 500 {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", rig.LoopbackAddress(t))
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
	}
}
