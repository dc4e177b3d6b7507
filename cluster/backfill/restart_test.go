package backfill

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// runFor replaces the Keeper, as a restart does, runs it for d, and then checks the gaps.
func (n *joined) runFor(t *testing.T, d time.Duration, missing, damaged int) {
	t.Helper()
	n.Keeper = New(n.config)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	defer func() {
		cancel()
		check(t, <-ended)
	}()
	n.after(t, d, missing, damaged)
}

func TestDamageOutlastsARestart(t *testing.T) {
	o := newOrigin(t, cluster.FormatNewest, 1)
	synctest.Test(t, func(t *testing.T) {
		n := o.join(t)
		var log bytes.Buffer
		n.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		n.runFor(t, time.Minute, 0, 0)
		path := n.glob(t, "*.zst")[0]
		intact, err := os.ReadFile(path)
		check(t, err)
		check(t, os.WriteFile(path, []byte("damaged"), 0o600))
		n.offline.Store(true)
		n.runFor(t, scrubInterval+time.Minute, 0, 1)
		if !strings.Contains(log.String(), path) {
			t.Errorf("the log does not name the damaged file:\n%s", &log)
		}
		n.runFor(t, time.Minute, 0, 1)

		check(t, os.WriteFile(path, intact, 0o600)) // a manual repair
		n.runFor(t, 0, 0, 0)
		if n.config.Store.MarkedDamaged(o.files[0]) {
			t.Error("the repaired segment is still marked as damaged")
		}
	})
}

func TestRestartsDoNotPostponeTheScrub(t *testing.T) {
	o := newOrigin(t, cluster.FormatNewest, 1)
	synctest.Test(t, func(t *testing.T) {
		const uptime = scrubInterval * 2 / 3
		n := o.join(t)
		n.runFor(t, time.Minute, 0, 0)
		check(t, os.WriteFile(n.glob(t, "*.zst")[0], []byte("damaged"), 0o600))
		n.offline.Store(true)
		n.runFor(t, uptime, 0, 0)
		n.runFor(t, uptime, 0, 1)
	})
}
