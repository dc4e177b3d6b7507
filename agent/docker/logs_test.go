package docker

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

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

func TestLogThatEndsEarlyIsDamaged(t *testing.T) {
	for name, test := range map[string]struct {
		readable  int  // the records before the end of the stream, of three
		isRemoved bool // the container is gone after the stream has ended
		want      error
	}{
		"whole":   {readable: 3},
		"damaged": {readable: 1, want: engine.ErrLogDamaged},
		"removed": {readable: 1, isRemoved: true, want: engine.ErrNotFound},
	} {
		records := []engine.LogLine{{Time: time.Unix(1, 0)}, {Time: time.Unix(3, 0)}, {Time: time.Unix(2, 0)}}
		isGone := false
		read := func(o engine.LogOptions, line func(engine.LogLine) error) (err error) {
			switch {
			case isGone:
				return engine.ErrNotFound
			case o.Tail == 1:
				return line(records[2])
			}
			for _, record := range records[:test.readable] {
				err = errors.Join(err, line(record))
			}
			isGone = test.isRemoved
			return err
		}
		lines := 0
		err := readToEnd(engine.LogOptions{}, read, func(engine.LogLine) error {
			lines++
			return nil
		})
		if !errors.Is(err, test.want) || lines != test.readable {
			t.Errorf("%s: got %d lines and the error %v, want %d and %v", name, lines, err, test.readable, test.want)
		}
	}
}
