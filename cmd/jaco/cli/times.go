package cli

import (
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// ParseSince parses --since, which is an RFC 3339 time or a duration before now. It returns the
// zero time for "".
func ParseSince(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if ago, err := time.ParseDuration(s); err == nil {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return time.Time{}, Usagef("invalid --since %q: must be a time like 2026-11-23T15:04:05Z or a duration like 2h", s)
	}
	return at, nil
}

// SecondFormat is rpc.MinuteFormat with seconds.
const SecondFormat = rpc.MinuteFormat + ":05"

// ParseBefore converts the value of --before to RestoreRequest.Before. That field is the start of a
// one-minute window: the restore uses the newest backup that started before the window's end. For a
// value with seconds, the window is shifted so that it ends just after the given time.
func ParseBefore(text string) (time.Time, error) {
	at, err := time.Parse(SecondFormat, text)
	switch {
	case err != nil:
		return time.Parse(rpc.MinuteFormat, text)
	case at.Nanosecond() != 0:
		return at.Add(time.Nanosecond - time.Minute), nil
	}
	return at.Add(time.Second - time.Minute), nil
}
