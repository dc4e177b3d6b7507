package verifier

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestRunSurvivesFullDisk(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	var full atomic.Bool
	full.Store(true)
	b.store.disk.Sync = func(*os.File) error {
		if full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}
	commit := b.deploy(b.alice, "shop", "web:2")
	b.load()
	e := rig.Must[*Evaluation](t)(b.Evaluate(b.objects, commit, nil))
	b.applyClaim(commit, func(c *cluster.Claim) { c.From, c.Digest = e.From.Commit, e.Digest })

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- b.Run(ctx) }()
	rig.Eventually(t, time.Minute, "the fault", func(context.Context) (bool, string) {
		return errors.Is(b.Fault(), syscall.ENOSPC) || len(ended) > 0, ""
	})
	if len(ended) > 0 || b.image("shop") != "web:1" {
		t.Errorf("on the full disk, shop runs %s, and Run has ended: %t", b.image("shop"), len(ended) > 0)
	}
	full.Store(false)
	rig.Eventually(t, time.Minute, "the commit", func(context.Context) (bool, string) {
		return b.Fault() == nil && b.View().Commit == commit || len(ended) > 0, ""
	})
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("Run: %v", err)
	}
}
