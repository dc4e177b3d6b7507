package cluster

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// TestPermits checks that a log below FormatOldest permits only the raise.
func TestPermits(t *testing.T) {
	if err := newRig(t).state.Permits(testInit()); err != nil {
		t.Errorf("a new cluster: %v", err)
	}
	commands := []Command{&ApplyPlan{}, &ReportVolumes{Node: "node-1"}, testInit()}
	for _, format := range []uint32{FormatRelease1, FormatOldest - 1} {
		r := initializedAt(t, format)
		for _, c := range commands {
			if err := r.state.Permits(c); !errors.Is(err, ErrFormat) {
				t.Errorf("%s in format %d: %v, want %v", c.Kind(), format, err, ErrFormat)
			}
		}
		raise := &SetFormat{Format: FormatOldest}
		if err := r.state.Permits(raise); err != nil {
			t.Errorf("the raise from format %d: %v", format, err)
		}
		r.must(raise)
		for _, c := range commands {
			if err := r.state.Permits(c); err != nil {
				t.Errorf("%s after the raise: %v", c.Kind(), err)
			}
		}
	}
}

func TestFormatOnlyRises(t *testing.T) {
	r := initialized(t)
	if r.must(&SetFormat{Format: FormatRelease1}); r.state.Read().Format() != FormatNewest {
		t.Errorf("the format went back to %d", r.state.Read().Format())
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
