package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig/bubble"
)

func TestWaitProgressDoesNotFlood(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := &waitProgress{out: &out}
		p.report("bob\nshop 0")
		if out.String() != "bob\nshop 0\n" {
			t.Errorf("the first report is %q", out.String())
		}
		for i := range 3000 {
			p.report(fmt.Sprint("bob\nshop ", i))
			<-time.After(100 * time.Millisecond)
		}
		<-time.After(time.Hour)
		p.stop()
		text := out.String()
		if strings.Count(text, "bob") != 1 || strings.Count(text, "\n") > 30 || !strings.HasSuffix(text, "shop 2999\n") {
			t.Errorf("five minutes of changes printed:\n%s", text)
		}
	})
}

// TestWaitSurvivesChangeOfLeader covers a first request that the old leader cancels.
func TestWaitSurvivesChangeOfLeader(t *testing.T) {
	var notes strings.Builder
	retry := &reconnector{notes: &notes}
	ctx, cancel := context.WithCancel(t.Context())
	if !retry.shouldRetry(ctx, context.Canceled) || !strings.Contains(notes.String(), "change of leader") {
		t.Errorf("the wait ends, or does not say why it retries: %q", notes.String())
	}
	if cancel(); retry.shouldRetry(ctx, context.Canceled) {
		t.Error("the wait continues after an interrupt")
	}
}
