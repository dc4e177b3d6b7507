package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// TestHooks checks that post_start and pre_stop run, and that a failed post_start fails the
// replica.
func TestHooks(t *testing.T) {
	hooked := func(start string) *desired.Deployment {
		d := shop("1", 2)
		c := &d.Services[0].Container
		c.PostStart = []desired.Hook{{Command: []string{start, "the", "cache"}}}
		c.PreStop = []desired.Hook{{Command: []string{"fail"}}, {Command: []string{"drain"}}}
		return d
	}
	var ran []string
	play(t, []scenario{
		{"hooks", func(w *world) {
			w.state.accept(accepted(rev1, hooked("warm"), nil))
			w.state.assign(assigned("a")...)
			w.advance(2 * time.Second)
			w.expect("a=Running")
			w.state.stop("a")
			w.advance(15 * time.Second)
			w.expect("a=Stopped")
			ran = w.engine.hooks
		}},
		{"hook-that-fails", func(w *world) {
			w.state.accept(accepted(rev1, hooked("fail"), nil))
			w.state.assign(assigned("a")...)
			w.advance(15 * time.Second)
			w.expect("a=Failed")
			if reason := w.state.get("a").Reason; strings.Contains(reason, "no such table") {
				w.t.Errorf("the reason contains the command's output: %s", reason)
			}
		}},
	})
	if want := []string{"web running: warm the cache", "web running: fail", "web running: drain"}; !slices.Equal(ran, want) {
		t.Errorf("ran %q, want %q", ran, want)
	}
}
