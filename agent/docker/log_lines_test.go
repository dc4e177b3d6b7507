package docker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"

	"github.com/jaco-sh/jaco/agent/engine"
)

// hardLines returns lines around the record size, and lines that resemble the engine's framing.
func hardLines() []string {
	lines := []string{"", " ", "short", "ends in a carriage return\r", "a\rb", "2026-01-02T03:04:05.000000000Z looks like a record"}
	for _, n := range []int{-2, -1, 0, 1, engine.LogRecordBytes - 1, engine.LogRecordBytes, 100_000} {
		text := strings.Repeat("0123456789 ", 20_000)[:engine.LogRecordBytes+n]
		lines = append(lines, text, text, "between")
	}
	return append(lines, strings.Repeat("z", 40_000))
}

// wantLines compares lines without printing the long ones.
func wantLines(t *testing.T, what string, got, want []string) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Errorf("%s: line %d is %.40q with %d bytes, want %.40q with %d", what, i, got[i], len(got[i]), want[i], len(want[i]))
			return
		}
	}
	if len(got) != len(want) {
		t.Errorf("%s: %d lines, want %d", what, len(got), len(want))
	}
}

// encodeLog returns the stream that an engine sends for lines. If lastNewline is false, the last
// record of a long line has no newline.
func encodeLog(lines []string, tty, lastNewline bool) []byte {
	var stream []byte
	for i, text := range lines {
		if tty {
			text += "\r"
		}
		for first, last := true, false; !last; first = false {
			record := text[:min(len(text), engine.LogRecordBytes)]
			text, last = text[len(record):], len(record) < engine.LogRecordBytes
			if last && (first || lastNewline) {
				record += "\n"
			}
			record = fmt.Sprintf("2026-11-23T12:00:%02d.000000000Z %s", i, record)
			if !tty {
				stream = binary.BigEndian.AppendUint32(append(stream, 1, 0, 0, 0), uint32(len(record)))
			}
			stream = append(stream, record...)
		}
	}
	return stream
}

func TestDecodeLog(t *testing.T) {
	want := append(hardLines(), "invalid \xff\xfe", strings.Repeat("\xffé", 20_000))
	for _, tty := range []bool{false, true} {
		for _, lastNewline := range []bool{false, true} {
			var got []string
			err := decodeLog(iotest.HalfReader(bytes.NewReader(encodeLog(want, tty, lastNewline))), tty, func(l engine.LogLine) error {
				if l.Time.Second() != len(got) {
					t.Errorf("line %d has the time %s", len(got), l.Time.Format(time.TimeOnly))
				}
				got = append(got, l.Text)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			wantLines(t, fmt.Sprintf("tty %t, last newline %t", tty, lastNewline), got, want)
		}
	}
}

func TestDecodeLogLimits(t *testing.T) {
	var lengths []int
	enough := errors.New("enough")
	stream := encodeLog([]string{strings.Repeat("x", engine.MaxLogLineBytes+5), "unread"}, false, true)
	err := decodeLog(bytes.NewReader(stream), false, func(l engine.LogLine) error {
		if lengths = append(lengths, len(l.Text)); len(lengths) == 2 {
			return enough
		}
		return nil
	})
	if own, ok := errors.AsType[*callerError](err); !ok || !errors.Is(own.err, enough) {
		t.Errorf("error %v, want the caller's own", err)
	}
	if want := []int{engine.MaxLogLineBytes, 5}; !slices.Equal(lengths, want) {
		t.Errorf("a line above the limit came in pieces of %v bytes, want %v", lengths, want)
	}
}

func TestDamagedLogIsRecognized(t *testing.T) {
	const failure = "Error grabbing logs: unexpected EOF\n" // from Docker 20.10 after a full disk
	stream := encodeLog([]string{"first"}, false, true)
	stream = append(stream, byte(stdcopy.Systemerr), 0, 0, 0)
	stream = binary.BigEndian.AppendUint32(stream, uint32(len(failure)))
	stream = append(stream, failure...)
	var lines int
	err := decodeLog(bytes.NewReader(stream), false, func(engine.LogLine) error {
		lines++
		return nil
	})
	err = translate(err)
	if lines != 1 || !errors.Is(err, engine.ErrLogDamaged) {
		t.Errorf("got %d lines and the error %v", lines, err)
	}
}
