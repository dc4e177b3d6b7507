package cluster

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// TestPermits checks that a command is not permitted until its log format is in force.
func TestPermits(t *testing.T) {
	r := initializedAt(t, FormatRelease1)
	report := &ReportVolumes{Node: "node-1"}
	if err := r.state.Permits(report); !errors.Is(err, ErrFormat) {
		t.Errorf("before its format is in force: %v, want %v", err, ErrFormat)
	}
	for _, c := range []Command{&ApplyPlan{}, &SetFormat{Format: FormatNewest}} {
		if err := r.state.Permits(c); err != nil {
			t.Errorf("%s: %v", c.Kind(), err)
		}
	}
	r.must(&SetFormat{Format: FormatNewest})
	if err := r.state.Permits(report); err != nil {
		t.Errorf("once it is in force: %v", err)
	}
	if result := r.apply(&SetFormat{Format: FormatNewest + 1}); !Stops(result.Err) {
		t.Errorf("a format that this build does not know: %v", result.Err)
	}
}

// TestFormatOnTheWay checks that RaisesFormat and SnapshotFormat read the format from encoded
// entries and snapshots.
func TestFormatOnTheWay(t *testing.T) {
	r := initializedAt(t, FormatRelease1)
	for want, c := range map[uint32]Command{0: &ReportVolumes{Node: "node-1"}, FormatNewest: &SetFormat{Format: FormatNewest}} {
		data, err := Encode(Entry{Time: start, Actor: Actor{Kind: ActorNode, Name: strings.Repeat("n", 128)}, Command: c})
		if err != nil {
			t.Fatal(err)
		}
		if got := RaisesFormat(data); got != want {
			t.Errorf("%s raises the format to %d, want %d", c.Kind(), got, want)
		}
	}
	for _, want := range []uint32{FormatRelease1, FormatNewest} {
		r.must(&SetFormat{Format: want})
		var saved bytes.Buffer
		if err := r.state.Save(&saved); err != nil {
			t.Fatal(err)
		}
		known := false
		for n := 0; !known; n++ { // try every prefix length
			var got uint32
			if got, known = SnapshotFormat(saved.Bytes()[:n]); known && got != want {
				t.Errorf("after %d bytes a snapshot is of format %d, want %d", n, got, want)
			}
		}
	}
	if format, known := SnapshotFormat([]byte("{}")); format != FormatRelease1 || !known {
		t.Errorf("what is no snapshot is of format %d, %v", format, known)
	}
}
