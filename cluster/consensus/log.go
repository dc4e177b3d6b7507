package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// logger passes raft's log on to slog. What raft never calls (standard
// loggers and writers) discards, as the embedded one does.
type logger struct {
	hclog.Logger
	base *slog.Logger // without the name
	out  *slog.Logger
	name string
	said *repeats // of all loggers that come from one
}

var _ hclog.Logger = (*logger)(nil)

func newLogger(out *slog.Logger) *logger {
	return &logger{Logger: hclog.NewNullLogger(), base: out, out: out, said: &repeats{now: time.Now, known: map[string]*repeated{}}}
}

// Log implements hclog.Logger.
func (l *logger) Log(level hclog.Level, msg string, args ...any) {
	switch level {
	case hclog.Error:
		l.Error(msg, args...)
	case hclog.Warn:
		l.Warn(msg, args...)
	case hclog.Info:
		l.Info(msg, args...)
	case hclog.Off:
	default:
		l.Debug(msg, args...)
	}
}

// complain writes what is wrong. Of a node that is down raft says so every second, for as long as it
// is: the same of the same is written once a minute, and else for who debugs.
func (l *logger) complain(write func(string, ...any), msg string, attributes []any) {
	repeats, again := l.said.note(msg, attributes)
	if again {
		write = l.out.Debug
	} else if repeats > 0 {
		attributes = append(attributes, "repeats", repeats)
	}
	write(msg, attributes...)
}

const (
	// sayAgain is how long the same is not said again.
	sayAgain = time.Minute
	// maxRepeats bounds what is remembered of that.
	maxRepeats = 1000
)

// repeats are complaints that were written not long ago.
type repeats struct {
	now func() time.Time

	mu    sync.Mutex           // guards the field below
	known map[string]*repeated // by message, and whom it is about
}

type repeated struct {
	at    time.Time
	times int // since then
}

// note returns whether a complaint was written within sayAgain, and how often it was kept back before
// when it was not. The first attribute is whom it is about.
func (r *repeats) note(msg string, attributes []any) (before int, again bool) {
	key, now := msg, r.now()
	if len(attributes) > 1 {
		key += fmt.Sprint(" ", attributes[1])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if k := r.known[key]; k != nil {
		if now.Sub(k.at) < sayAgain {
			k.times++
			return 0, true
		}
		before = k.times
	}
	if len(r.known) >= maxRepeats {
		clear(r.known)
	}
	r.known[key] = &repeated{at: now}
	return before, false
}

// Trace implements hclog.Logger; slog has no level below debug.
func (l *logger) Trace(msg string, args ...any) { l.Debug(msg, args...) }

// Debug implements hclog.Logger.
func (l *logger) Debug(msg string, args ...any) {
	l.out.Debug(msg, attributes(args)...) //nolint:sloglint // the message is raft's own
}

// Info implements hclog.Logger.
func (l *logger) Info(msg string, args ...any) {
	l.out.Info(msg, attributes(args)...) //nolint:sloglint // the message is raft's own
}

// Warn implements hclog.Logger. That an append came before the entries ahead of it is no warning:
// the news of a commit overtakes them on a healthy cluster (gatedPipeline.tell), and the leader
// sends what is missing.
func (l *logger) Warn(msg string, args ...any) {
	if msg == "failed to get previous log" && slices.ContainsFunc(args, isLogNotFound) {
		l.Debug(msg, args...)
		return
	}
	l.complain(l.out.Warn, msg, attributes(args))
}

func isLogNotFound(value any) bool {
	err, ok := value.(error)
	return ok && errors.Is(err, raft.ErrLogNotFound)
}

// Error implements hclog.Logger.
func (l *logger) Error(msg string, args ...any) {
	l.complain(l.out.Error, msg, attributes(args))
}

// IsTrace implements hclog.Logger; slog's handler decides what is written.
func (l *logger) IsTrace() bool { return true }

// IsDebug implements hclog.Logger.
func (l *logger) IsDebug() bool { return true }

// IsInfo implements hclog.Logger.
func (l *logger) IsInfo() bool { return true }

// IsWarn implements hclog.Logger.
func (l *logger) IsWarn() bool { return true }

// IsError implements hclog.Logger.
func (l *logger) IsError() bool { return true }

// With implements hclog.Logger.
func (l *logger) With(args ...any) hclog.Logger {
	args = attributes(args)
	return &logger{Logger: l.Logger, base: l.base.With(args...), out: l.out.With(args...), name: l.name, said: l.said}
}

// Name implements hclog.Logger.
func (l *logger) Name() string { return l.name }

// Named implements hclog.Logger.
func (l *logger) Named(name string) hclog.Logger {
	if l.name != "" {
		name = l.name + "." + name
	}
	return l.ResetNamed(name)
}

// ResetNamed implements hclog.Logger.
func (l *logger) ResetNamed(name string) hclog.Logger {
	return &logger{Logger: l.Logger, base: l.base, out: l.base.With("component", name), name: name, said: l.said}
}

// attributes renders hclog's formatted values, which slog does not know, and
// gives a key that is no string, and a value without a key, a name.
func attributes(args []any) []any {
	out := make([]any, 0, len(args)+1)
	for i := 0; i < len(args); i += 2 {
		if i+1 == len(args) {
			return append(out, "extra", args[i])
		}
		key, ok := args[i].(string)
		if !ok {
			key = fmt.Sprint(args[i])
		}
		value := args[i+1]
		if f, ok := value.(hclog.Format); ok && len(f) > 0 {
			if layout, ok := f[0].(string); ok {
				value = fmt.Sprintf(layout, f[1:]...)
			}
		}
		out = append(out, key, value)
	}
	return out
}
