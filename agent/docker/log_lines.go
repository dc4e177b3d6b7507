package docker

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"

	"github.com/jaco-sh/jaco/agent/engine"
)

// The engine stores a log as records, and sends each record with a timestamp in front. A line of
// engine.LogRecordBytes or more takes several records, which share the timestamp of the first.
// Every record but the last is full and has no newline. The log drivers differ in the details:
//
//   - In Docker 20.10, the driver "local" also omits the newline of the last record.
//   - The driver "json-file" replaces invalid UTF-8 with U+FFFD, which makes the record longer.

// decodeLog passes the lines of the engine's log stream to the callback. It wraps the callback's
// error in a callerError.
func decodeLog(stream io.Reader, tty bool, line func(engine.LogLine) error) error {
	stdout, stderr := &lineJoiner{line: line, tty: tty}, &lineJoiner{line: line, stderr: true}
	var err error
	if tty {
		err = copyRecords(stdout, stream)
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, stream) // writes one record at a time
	}
	if err != nil {
		return err
	}
	return errors.Join(stdout.flush(), stderr.flush())
}

// callerError wraps an error from the caller's callback, to distinguish it from the engine's
// errors.
type callerError struct{ err error }

func (e *callerError) Error() string { return e.err.Error() }

// lineJoiner joins the records of a container's stdout or stderr into lines.
type lineJoiner struct {
	line   func(engine.LogLine) error
	stderr bool
	tty    bool
	text   []byte    // the records of an unfinished line
	time   time.Time // time of the current line
}

// Write implements io.Writer. The data must be exactly one record.
func (w *lineJoiner) Write(record []byte) (int, error) {
	at, body := cutTimestamp(record)
	if len(w.text) == 0 && !at.IsZero() {
		w.time = at
	}
	body, ended := bytes.CutSuffix(body, []byte("\n"))
	w.text = append(w.text, body...)
	if ended || len(body) < engine.LogRecordBytes || len(w.text) >= engine.MaxLogLineBytes {
		if err := w.emit(); err != nil {
			return 0, err
		}
	}
	return len(record), nil
}

// flush emits an unfinished line.
func (w *lineJoiner) flush() error {
	if len(w.text) == 0 {
		return nil
	}
	return w.emit()
}

func (w *lineJoiner) emit() error {
	text := w.text
	if w.tty { // a terminal adds a carriage return to each newline
		text = bytes.TrimSuffix(text, []byte("\r"))
	}
	l := engine.LogLine{Time: w.time, Stderr: w.stderr, Text: string(text)}
	if w.text = w.text[:0]; cap(w.text) > 2*engine.LogRecordBytes {
		w.text = nil
	}
	if err := w.line(l); err != nil {
		return &callerError{err}
	}
	return nil
}

// cutTimestamp splits a record into its time and its content. The time is zero if the record has no
// timestamp.
func cutTimestamp(record []byte) (time.Time, []byte) {
	stamp, body, found := bytes.Cut(record, []byte(" "))
	if at, err := time.Parse(time.RFC3339Nano, string(stamp)); found && err == nil {
		return at, body
	}
	return time.Time{}, record
}

// maxRecordBytes is longer than any record with its timestamp, even if every byte became U+FFFD.
const maxRecordBytes = 4 * engine.LogRecordBytes

// copyRecords writes each record of a TTY container's log to w. Such a log has no frames.
func copyRecords(w *lineJoiner, stream io.Reader) error {
	records := bufio.NewScanner(stream)
	records.Buffer(nil, 2*maxRecordBytes)
	records.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n := recordLength(data, len(w.text) > 0)
		if n == 0 && (atEOF || len(data) >= maxRecordBytes) {
			n = len(data)
		}
		if n == 0 {
			return 0, nil, nil
		}
		return n, data[:n], nil
	})
	for records.Scan() {
		if _, err := w.Write(records.Bytes()); err != nil {
			return err
		}
	}
	return records.Err()
}

// nextTimestamp matches the timestamp that follows the last record of a long line, if that record
// has no newline. The record is empty, or ends with the terminal's carriage return.
var nextTimestamp = regexp.MustCompile(`(^|\r)\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}(?:Z|[+-]\d\d:\d\d) `)

// recordLength returns the length of the first record in an unframed log, or 0 if more data is
// needed. The parameter continued is true if the record continues a line.
func recordLength(data []byte, continued bool) int {
	end := bytes.IndexByte(data, '\n') + 1
	if end > 0 {
		data = data[:end]
	}
	_, body := cutTimestamp(data)
	stamp := data[:len(data)-len(body)]
	if len(stamp) > 0 && len(body) > engine.LogRecordBytes {
		if i := bytes.Index(body[engine.LogRecordBytes:], stamp); i >= 0 {
			return len(stamp) + engine.LogRecordBytes + i
		}
	}
	if continued {
		if match := nextTimestamp.FindSubmatchIndex(body); match != nil {
			return len(stamp) + match[3]
		}
	}
	return end
}
