package logfiles

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
)

// ErrDamaged is returned when a log file is corrupt.
var ErrDamaged = errors.New("the saved log is damaged")

// version is the file format version. Readers reject other versions.
const version = 1

// header is the first line of a file.
type header struct {
	Version int `json:"version"`
	agent.SavedLog
}

const (
	// memberBytes is the amount of uncompressed text in one gzip member (an independently
	// compressed part of the file). A log that exceeds its size limit loses whole members, oldest
	// first.
	memberBytes = 256 << 10
	// bufferBytes is the size of the read buffer. It limits the length of the header.
	bufferBytes = 64 << 10
)

// packer compresses log lines, and keeps the newest lines that fit within a size limit.
type packer struct {
	limit   int
	members []member
	size    int // compressed size of all members
	current bytes.Buffer
	writer  *gzip.Writer
	plain   int // uncompressed bytes in the current member
	first   time.Time
	last    time.Time
	line    []byte
}

type member struct {
	data  []byte
	first time.Time
}

func newPacker(limit int) *packer {
	p := &packer{limit: limit}
	p.writer, _ = gzip.NewWriterLevel(&p.current, gzip.BestSpeed) // fails only for an invalid level
	return p
}

func (p *packer) add(l engine.LogLine) error {
	if l.Time.IsZero() { // the engine sent no timestamp
		l.Time = p.last
	}
	if p.plain == 0 {
		p.first = l.Time
	}
	if l.Time.After(p.last) {
		p.last = l.Time
	}
	p.line = l.Time.UTC().AppendFormat(p.line[:0], time.RFC3339Nano)
	if l.Stderr {
		p.line = append(p.line, " stderr F "...)
	} else {
		p.line = append(p.line, " stdout F "...)
	}
	p.line = append(p.line, strings.ReplaceAll(l.Text, "\n", " ")...)
	p.line = append(p.line, '\n')
	if _, err := p.writer.Write(p.line); err != nil {
		return fmt.Errorf("compress a log: %w", err)
	}
	if p.plain += len(p.line); p.plain >= memberBytes {
		return p.endMember()
	}
	return nil
}

// endMember ends the current gzip member, and drops the oldest members that exceed the limit.
func (p *packer) endMember() error {
	if p.plain == 0 {
		return nil
	}
	if err := p.writer.Close(); err != nil {
		return fmt.Errorf("compress a log: %w", err)
	}
	p.members = append(p.members, member{bytes.Clone(p.current.Bytes()), p.first})
	p.size += p.current.Len()
	p.current.Reset()
	p.writer.Reset(&p.current)
	p.plain = 0
	for len(p.members) > 1 && p.size > p.limit {
		p.size -= len(p.members[0].data)
		p.members = p.members[1:]
	}
	return nil
}

// pack returns the file's content, or nil if no line was added. It sets log.First and log.Last.
func (p *packer) pack(log *agent.SavedLog) ([]byte, error) {
	if err := p.endMember(); err != nil || len(p.members) == 0 {
		return nil, err
	}
	log.First, log.Last = p.members[0].first.UTC(), p.last.UTC()
	about, err := json.Marshal(header{version, *log})
	if err == nil {
		_, err = p.writer.Write(append(about, '\n'))
	}
	if err = errors.Join(err, p.writer.Close()); err != nil {
		return nil, fmt.Errorf("compress a log: %w", err)
	}
	data := make([]byte, 0, p.current.Len()+p.size)
	data = append(data, p.current.Bytes()...)
	for _, m := range p.members {
		data = append(data, m.data...)
	}
	return data, nil
}

// logReader reads a log file one line at a time.
type logReader struct {
	file *os.File
	*bufio.Reader
}

// open opens a log file and reads its header.
func open(path string) (*logReader, agent.SavedLog, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, agent.SavedLog{}, err //nolint:wrapcheck // callers add context
	}
	l := &logReader{file: file}
	about, err := l.readHeader()
	if err != nil {
		return nil, agent.SavedLog{}, errors.Join(fmt.Errorf("%s: %w", path, err), file.Close())
	}
	return l, about, nil
}

func (l *logReader) readHeader() (agent.SavedLog, error) {
	plain, err := gzip.NewReader(bufio.NewReader(l.file))
	if err != nil {
		return agent.SavedLog{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	l.Reader = bufio.NewReaderSize(plain, bufferBytes)
	text, err := l.ReadSlice('\n')
	var h header
	if err == nil {
		err = json.Unmarshal(text, &h)
	}
	if err != nil {
		return agent.SavedLog{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if h.Version != version {
		return agent.SavedLog{}, fmt.Errorf("%w: it has version %d, and this jacod reads %d", ErrDamaged, h.Version, version)
	}
	return h.SavedLog, nil
}

func readHeader(path string) (agent.SavedLog, error) {
	l, about, err := open(path)
	if err != nil {
		return about, err
	}
	return about, l.file.Close() //nolint:wrapcheck // the error already names the file
}

// Read implements agent.LogFiles. If the file is damaged, Read passes the readable lines to the
// callback before it returns the error.
func (d *Directory) Read(ctx context.Context, container string, since time.Time, line func(engine.LogLine) error) error {
	l, _, err := open(d.file(container))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("a saved log of container %s: %w", container, engine.ErrNotFound)
	}
	if err != nil {
		return err
	}
	defer l.file.Close() // opened only for reading
	if oldest := d.Since(); oldest.After(since) {
		since = oldest
	}
	for ctx.Err() == nil {
		text, err := l.ReadString('\n')
		if errors.Is(err, io.EOF) && len(text) == 0 {
			return nil
		}
		var parsed engine.LogLine
		if err == nil {
			parsed, err = parse(strings.TrimSuffix(text, "\n"))
		}
		if err != nil {
			return fmt.Errorf("%s: %w: %w", l.file.Name(), ErrDamaged, err)
		}
		if parsed.Time.Before(since) {
			continue
		}
		if err := line(parsed); err != nil {
			return err
		}
	}
	return ctx.Err() //nolint:wrapcheck // the caller's own context error
}

func parse(text string) (engine.LogLine, error) {
	stamp, rest, _ := strings.Cut(text, " ")
	at, err := time.Parse(time.RFC3339Nano, stamp)
	if err != nil {
		return engine.LogLine{}, err //nolint:wrapcheck // Read adds context
	}
	stream, rest, _ := strings.Cut(rest, " ")
	tag, body, whole := strings.Cut(rest, " ")
	if stream != "stdout" && stream != "stderr" || tag != "F" || !whole {
		return engine.LogLine{}, fmt.Errorf("%.40q is not a valid log line", text)
	}
	return engine.LogLine{Time: at, Stderr: stream == "stderr", Text: body}, nil
}
