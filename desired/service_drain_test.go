package desired

import (
	"strings"
	"testing"
	"time"
)

func TestDrain(t *testing.T) {
	for _, tt := range []struct {
		line    string
		want    time.Duration
		unset   bool
		refused bool
	}{
		{line: "", want: DefaultDrain, unset: true},
		{line: "x-jaco-drain: 0s", want: 0},
		{line: "x-jaco-drain: 0", want: 0},
		{line: "x-jaco-drain: 1m30s", want: 90 * time.Second},
		{line: "x-jaco-drain: ${DRAIN:-7s}", want: 7 * time.Second},
		{line: "x-jaco-drain: 10m", want: MaxDrain},
		{line: "x-jaco-drain: 10m1s", refused: true},
		{line: "x-jaco-drain: -1s", refused: true},
		{line: "x-jaco-drain: soon", refused: true},
		{line: "x-jaco-drain: 5", refused: true},
		{line: "x-jaco-drain: null", refused: true},
		{line: "x-jaco-drain: [5s]", refused: true},
		{line: "x-jaco-drain: {after: 5s}", refused: true},
		{line: "x-jaco-drain: true", refused: true},
	} {
		t.Run(tt.line, func(t *testing.T) {
			d, err := compose("services:\n  web:\n    image: nginx\n    " + tt.line + "\n")
			if tt.refused {
				if err == nil || !strings.Contains(err.Error(), "compose.yaml:4: services.web.x-jaco-drain") {
					t.Errorf("error %v, want one that names the line", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if s := &d.Services[0]; s.DrainTime() != tt.want || (s.Drain == nil) != tt.unset {
				t.Errorf("drain %v, want %v", s.DrainTime(), tt.want)
			}
		})
	}
	if got := (*Service)(nil).DrainTime(); got != DefaultDrain {
		t.Errorf("a nil service drains for %s, want %s", got, DefaultDrain)
	}
}
