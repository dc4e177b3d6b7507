package docker

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// TestLiveLogLines checks that a real engine's log drivers return lines as they were written, in
// full and as a tail.
func TestLiveLogLines(t *testing.T) {
	e, ctx := live(t), t.Context()
	for _, driver := range []string{"json-file", "local"} {
		for _, tty := range []bool{false, true} {
			want := hardLines()
			if driver == "local" { // json-file stores only valid UTF-8
				want = append(want, "invalid \xff\xfe", strings.Repeat("€", 20_000))
			}
			name := fmt.Sprintf("%s-%t", driver, tty)
			spec := e.spec(name)
			spec.Container.Command = []string{"/helper", "print"}
			for piece := range slices.Chunk([]byte(strings.Join(want, "\n")+"\n"), 50_000) { // an argument has at most 128 KiB
				spec.Container.Command = append(spec.Container.Command, hex.EncodeToString(piece))
			}
			spec.Container.Isolation.Network, spec.Container.TTY, spec.Container.Logging = "none", tty, desired.Logging{Driver: driver}
			id := e.run(t, spec).ID
			wait := e.api().ContainerWait(ctx, id, client.ContainerWaitOptions{})
			select {
			case <-wait.Result:
			case err := <-wait.Error:
				t.Fatal(err)
			}
			for _, tail := range []int{len(want) + 1, 1, 2, 4, 9} {
				var got []string
				err := e.Logs(ctx, id, engine.LogOptions{Tail: tail, WholeLines: true}, func(l engine.LogLine) error {
					got = append(got, l.Text)
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
				wantLines(t, fmt.Sprintf("%s, tail %d", name, tail), got, want[max(len(want)-tail, 0):])
			}
		}
	}
}
