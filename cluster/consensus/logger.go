package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// logger adapts raft's hclog output to slog. Methods that raft never calls, such as StandardLogger,
// fall through to the embedded null logger.
type logger struct {
	hclog.Logger
	base   *slog.Logger // same as the field out, but without the "component" attribute
	out    *slog.Logger
	name   string
	recent *repeats // shared by all derived loggers
}

var _ hclog.Logger = (*logger)(nil)

func newLogger(out *slog.Logger) *logger {
	return &logger{Logger: hclog.NewNullLogger(), base: out, out: out, recent: &repeats{now: time.Now, known: map[string]*repeated{}}}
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

// logLimited logs a warning or error through the given function, at most once per repeatLogInterval
// for the same message and subject. Repeats are logged at debug level. Without this limit, raft
// would log an error every second for as long as a node is down.
func (l *logger) logLimited(write func(string, ...any), msg string, attributes []any) {
	repeats, again := l.recent.record(msg, attributes)
	if again {
		write = l.out.Debug
	} else if repeats > 0 {
		attributes = append(attributes, "repeats", repeats)
	}
	write(msg, attributes...)
}

const (
	// repeatLogInterval is how long repeats of a warning or error are suppressed.
	repeatLogInterval = time.Minute
	// maxRepeats limits the number of messages that are tracked for suppression.
	maxRepeats = 1000
)

// repeats tracks recently logged warnings and errors.
type repeats struct {
	now func() time.Time

	mu    sync.Mutex           // guards the field below
	known map[string]*repeated // keyed by message and subject
}

type repeated struct {
	at    time.Time
	times int // repeats suppressed since the message was last logged
}

// record counts a message. The boolean result is true if the same message was logged within
// repeatLogInterval and should be suppressed. Otherwise, the first result is the number of repeats
// that were suppressed since the message was last logged. The value of the first attribute
// identifies the message's subject, such as a peer.
func (r *repeats) record(msg string, attributes []any) (before int, again bool) {
	key, now := msg, r.now()
	if len(attributes) > 1 {
		key += fmt.Sprint(" ", attributes[1])
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if k := r.known[key]; k != nil {
		if now.Sub(k.at) < repeatLogInterval {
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

// Warn implements hclog.Logger. It demotes two warnings that are normal in a healthy cluster:
//   - A node starts an election without having lost a leader, as a single node does at every start.
//   - The previous entry is missing. A commit notification can overtake its entries (see
//     gatedPipeline.sendCommit), and the leader sends the missing entries anyway.
func (l *logger) Warn(msg string, args ...any) {
	if msg == "heartbeat timeout reached, starting election" && slices.Contains(args, any(raft.ServerID(""))) {
		l.Info(msg, args...)
		return
	}
	if msg == "failed to get previous log" && hasError(args, raft.ErrLogNotFound) {
		l.Debug(msg, args...)
		return
	}
	l.logLimited(l.out.Warn, msg, attributes(args))
}

// hasError reports whether one of a message's arguments is the target error.
func hasError(args []any, target error) bool {
	return slices.ContainsFunc(args, func(value any) bool {
		err, ok := value.(error)
		return ok && errors.Is(err, target)
	})
}

// Error implements hclog.Logger. It demotes raft's errors about a closed listener or incoming connection to debug
// level, because a clean shutdown closes both before raft stops.
func (l *logger) Error(msg string, args ...any) {
	isIncoming := msg == "failed to accept connection" || msg == "failed to decode incoming command"
	if isIncoming && hasError(args, net.ErrClosed) {
		l.Debug(msg, args...)
		return
	}
	l.logLimited(l.out.Error, msg, attributes(args))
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
	return &logger{Logger: l.Logger, base: l.base.With(args...), out: l.out.With(args...), name: l.name, recent: l.recent}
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
	return &logger{Logger: l.Logger, base: l.base, out: l.base.With("component", name), name: name, recent: l.recent}
}

// attributes converts hclog arguments to slog arguments. It renders hclog.Format values, converts
// keys to strings, and gives a trailing value without a key the key "extra".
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
