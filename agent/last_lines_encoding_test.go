package agent

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestKeptLinesKeepTheirBytes(t *testing.T) {
	want := []engine.LogLine{{Text: "plain\r", Stderr: true}, {Text: "invalid \xff"}}
	data, err := encodeLines(want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeLines(data); err != nil || !slices.Equal(got, want) {
		t.Errorf("decodeLines(%s) = %+v, %v", data, got, err)
	}
}
