package desired

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"pgregory.net/rapid"
)

// matches is a naive implementation of one crontab(5) field.
func matches(field string, value, low, high int, names ...string) bool {
	number := func(text string) int {
		if i := slices.Index(names, strings.ToLower(text)); i >= 0 {
			return i + low
		}
		n, _ := strconv.Atoi(text)
		return n
	}
	for part := range strings.SplitSeq(field, ",") {
		span, step, stepped := strings.Cut(part, "/")
		every := 1
		if stepped {
			every = number(step)
		}
		from, to := low, high
		if span != "*" {
			first, last, ranged := strings.Cut(span, "-")
			from = number(first)
			if to = from; ranged {
				to = number(last)
			}
		}
		if value >= from && value <= to && (value-from)%every == 0 {
			return true
		}
	}
	return false
}

var (
	monthNames = []string{"jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"}
	dayNames   = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
)

// isDue reports whether a schedule matches a wall clock time.
func isDue(fields []string, wall time.Time) bool {
	day := matches(fields[2], wall.Day(), 1, 31)
	weekday := matches(fields[4], int(wall.Weekday()), 0, 7, dayNames...) ||
		wall.Weekday() == time.Sunday && matches(fields[4], 7, 0, 7, dayNames...)
	onDay := day && weekday
	if fields[2][0] != '*' && fields[4][0] != '*' {
		onDay = day || weekday
	}
	return onDay && matches(fields[0], wall.Minute(), 0, 59) && matches(fields[1], wall.Hour(), 0, 23) &&
		matches(fields[3], int(wall.Month()), 1, 12, monthNames...)
}

// fires returns the due times of a schedule by checking every minute. It is the reference for Next.
func fires(fields []string, zone *time.Location, from, until time.Time) (due []time.Time) {
	hourly := true
	for hour := range 24 {
		hourly = hourly && matches(fields[1], hour, 0, 23)
	}
	seen := map[time.Time]bool{}
	before := time.Time{}
	for at := from.Add(-26 * time.Hour).Truncate(time.Minute); !at.After(until); at = at.Add(time.Minute) {
		wall := wallClock(at.In(zone))
		now := isDue(fields, wall) && (hourly || !seen[wall])
		for skipped := before.Add(time.Minute); !hourly && !before.IsZero() && skipped.Before(wall); skipped = skipped.Add(time.Minute) {
			now = now || isDue(fields, skipped)
		}
		seen[wall], before = true, wall
		if now && at.After(from) {
			due = append(due, at.UTC())
		}
	}
	return due
}

// drawField generates one cron field with steps, ranges, lists and names.
func drawField(t *rapid.T, low, high int, names ...string) string {
	name := func(n int) string {
		if i := n - low; i < len(names) && rapid.Bool().Draw(t, "name") {
			return names[i]
		}
		return strconv.Itoa(n)
	}
	if rapid.IntRange(0, 2).Draw(t, "any") == 0 {
		return "*"
	}
	var parts []string
	for range rapid.IntRange(1, 3).Draw(t, "parts") {
		from := rapid.IntRange(low, high).Draw(t, "from")
		part := name(from)
		if rapid.Bool().Draw(t, "range") {
			to := rapid.IntRange(from, high).Draw(t, "to")
			part += "-" + strconv.Itoa(to)
			if rapid.Bool().Draw(t, "step") {
				part += fmt.Sprint("/", rapid.IntRange(1, 9).Draw(t, "by"))
			}
		}
		parts = append(parts, part)
	}
	if rapid.IntRange(0, 4).Draw(t, "stepped") == 0 {
		parts = []string{fmt.Sprint("*/", rapid.IntRange(1, 9).Draw(t, "by"))}
	}
	return strings.Join(parts, ",")
}

// TestScheduleByTheClock compares Next and Last with fires, around daylight saving changes.
func TestScheduleByTheClock(t *testing.T) {
	changes := map[string][]time.Time{
		"UTC":                 {time.Date(2026, 2, 28, 12, 0, 0, 0, time.UTC)},
		"Europe/Berlin":       {time.Date(2026, 3, 29, 1, 0, 0, 0, time.UTC), time.Date(2026, 10, 25, 1, 0, 0, 0, time.UTC)},
		"America/New_York":    {time.Date(2026, 3, 8, 7, 0, 0, 0, time.UTC), time.Date(2026, 11, 1, 6, 0, 0, 0, time.UTC)},
		"Australia/Lord_Howe": {time.Date(2026, 4, 4, 15, 0, 0, 0, time.UTC), time.Date(2026, 10, 3, 15, 30, 0, 0, time.UTC)},
		"Africa/Cairo":        {time.Date(2026, 4, 23, 22, 0, 0, 0, time.UTC), time.Date(2026, 10, 29, 21, 0, 0, 0, time.UTC)}, // at midnight
	}
	rapid.Check(t, func(t *rapid.T) {
		zone := rapid.SampledFrom(slices.Sorted(maps.Keys(changes))).Draw(t, "zone")
		change := rapid.SampledFrom(changes[zone]).Draw(t, "change")
		fields := []string{drawField(t, 0, 59), drawField(t, 0, 23), "*", "*", "*"}
		if rapid.Bool().Draw(t, "days") {
			fields[2], fields[3], fields[4] = drawField(t, 1, 31), drawField(t, 1, 12, monthNames...), drawField(t, 0, 7, dayNames...)
		}
		s := Schedule{Cron: strings.Join(fields, " "), Timezone: zone}
		location, err := zoneOf(zone)
		if err != nil {
			t.Fatal(err)
		}
		times, err := newTimetable(s.Cron, location)
		if err != nil {
			if strings.Contains(err.Error(), "never occurs") {
				t.Skip()
			}
			t.Fatalf("%s: %v", s, err)
		}
		s.times = times
		from := change.Add(-time.Duration(rapid.IntRange(0, 30*3600).Draw(t, "before")) * time.Second)
		until := change.Add(time.Duration(rapid.IntRange(0, 30*3600).Draw(t, "after")) * time.Second)
		want := fires(fields, times.zone, from, until)
		var got []time.Time
		for at := s.Next(from); !at.IsZero() && !at.After(until); at = s.Next(at) {
			got = append(got, at)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s from %s until %s:\ngot  %v\nwant %v", s, from, until, got, want)
		}
		var last time.Time
		if len(want) > 0 {
			last = want[len(want)-1]
		}
		if at := s.Last(from, until); !at.Equal(last) {
			t.Errorf("%s: the last one until %s is %s, want %s", s, until, at, last)
		}
	})
}

func TestCronForms(t *testing.T) {
	thursday := time.Date(2026, time.January, 1, 0, 30, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"@hourly": "Thu 1 Jan 1h, Thu 1 Jan 2h, Thu 1 Jan 3h", "@daily": "Fri 2 Jan 0h, Sat 3 Jan 0h, Sun 4 Jan 0h",
		"@weekly": "Sun 4 Jan 0h, Sun 11 Jan 0h, Sun 18 Jan 0h", "@monthly": "Sun 1 Feb 0h, Sun 1 Mar 0h, Wed 1 Apr 0h",
		"0 3 * * sat-sun": "Sat 3 Jan 3h, Sun 4 Jan 3h, Sat 10 Jan 3h", "0 3 * * MON,6-0": "Sat 3 Jan 3h, Sun 4 Jan 3h, Mon 5 Jan 3h",
	} {
		s, at := Schedule{Cron: text, Timezone: "UTC"}, thursday
		var got []string
		for range 3 {
			at = s.Next(at)
			got = append(got, at.Format("Mon 2 Jan ")+strconv.Itoa(at.Hour())+"h")
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s is due at %q, want %s", text, got, want)
		}
	}
}

func TestInvalidSchedules(t *testing.T) {
	for text, want := range map[string]string{
		"": "five fields", "@reboot": "five fields", "* * * *": "five fields", "0 * * * * *": "five fields", "TZ=UTC * * * *": "five fields",
		"60 * * * *": "above maximum", "* 24 * * *": "above maximum", "* * 0 * *": "below minimum", "* * * 13 *": "above maximum",
		"* * * * 8": "not from 0 to 7", "* * * * 30": "above maximum", "* * * * monday": "failed to parse", "5-1 * * * *": "beyond end",
		"*/0 * * * *": "step", "0 0 30 2 *": "never occurs", "0 0 31 4,6 *": "never occurs",
	} {
		if _, err := newTimetable(text, time.UTC); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	for _, zone := range []string{"", "Local", "Mars/Olympus", "../etc/passwd"} {
		if _, err := zoneOf(zone); err == nil {
			t.Errorf("%q is accepted as a time zone", zone)
		}
	}
}

func BenchmarkScheduleNext(b *testing.B) {
	s := Schedule{Cron: "0 2 * * *", Timezone: "Europe/Berlin"}
	zone, err := zoneOf(s.Timezone)
	if err != nil {
		b.Fatal(err)
	}
	if s.times, err = newTimetable(s.Cron, zone); err != nil {
		b.Fatal(err)
	}
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for b.Loop() {
		s.Next(at)
	}
}
