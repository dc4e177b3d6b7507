package docker

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// TestLiveLogOutlivesContainer checks that a real engine meets the contract of engine.Engine.Logs.
// The log spans several files and is larger than any buffer in between.
func TestLiveLogOutlivesContainer(t *testing.T) {
	const lines = 25_000
	for _, driver := range []string{"json-file", "local"} {
		t.Run(driver, func(t *testing.T) {
			e, ctx := live(t), t.Context()
			spec := e.spec("talker")
			spec.Container.Command = []string{"/helper", "count", strconv.Itoa(lines)}
			spec.Container.Isolation.Network = "none"
			spec.Container.Logging = desired.Logging{Driver: driver, Options: map[string]string{"max-size": "1m", "max-file": "9"}}
			id := e.run(t, spec).ID
			wait := e.api().ContainerWait(ctx, id, client.ContainerWaitOptions{})
			select {
			case <-wait.Result:
			case err := <-wait.Error:
				t.Fatal(err)
			}
			read := 0
			err := e.Logs(ctx, id, engine.LogOptions{Tail: 2 * lines}, func(l engine.LogLine) error {
				if read++; l.Text != fmt.Sprintf("%099d", read) {
					return fmt.Errorf("line %d is %q", read, l.Text)
				}
				if read == 1 {
					return e.Remove(ctx, id)
				}
				return nil
			})
			if err != nil || read != lines {
				t.Errorf("%d of %d lines came, error %v", read, lines, err)
			}
		})
	}
}
