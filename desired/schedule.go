package desired

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// Schedule is a cron schedule for a job or a backup.
type Schedule struct {
	Cron     string // the five fields of crontab(5), or a nickname such as @daily
	Timezone string // an IANA time zone name
	// Queue delays a run that is due while another run is in progress. If it is false, that run is
	// skipped.
	Queue bool `json:",omitempty"`
	// SkipMissed skips runs that were due while the cluster could not start them. If it is false, a
	// single run makes up for all missed runs.
	SkipMissed bool `json:",omitempty"`

	times *timetable // filled in by Compile
}

// String returns the schedule as shown in the status.
func (s Schedule) String() string { return s.Cron + " " + s.Timezone }

// Equal reports whether two schedules have the same settings.
func (s Schedule) Equal(o Schedule) bool {
	s.times, o.times = nil, nil
	return s == o
}

// Next returns the first due time after the given time, or the zero time if the schedule is never
// due again.
func (s *Schedule) Next(after time.Time) time.Time {
	times := s.times
	if times == nil { // the Schedule did not come from Compile
		zone, err := zoneOf(s.Timezone)
		if err != nil {
			return time.Time{}
		}
		if times, err = newTimetable(s.Cron, zone); err != nil {
			return time.Time{}
		}
	}
	return times.next(after)
}

// Last returns the latest due time in the interval (after, until], or the zero time if there is
// none.
func (s *Schedule) Last(after, until time.Time) time.Time {
	const wider = 8
	for window := time.Hour; ; window *= wider { // search recent times first, to avoid scanning a long interval
		from := until.Add(-window)
		all := !from.After(after)
		if all {
			from = after
		}
		var last time.Time
		for at := s.Next(from); !at.IsZero() && !at.After(until); at = s.Next(at) {
			last = at
		}
		if all || !last.IsZero() {
			return last
		}
	}
}

// timetable is a parsed schedule.
type timetable struct {
	wall *cron.SpecSchedule // in wall clock time, ignoring changes of the UTC offset
	zone *time.Location
	// hourly is true if the schedule matches every hour.
	hourly bool
}

const (
	hoursOfDay = 1<<24 - 1
	daysOfWeek = 1<<7 - 1
	// anyValue is the bit with which the cron parser marks a wildcard field.
	anyValue = 1 << 63
)

// zoneOf loads a time zone. It refuses "Local", which may differ between nodes.
func zoneOf(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" {
		return nil, fmt.Errorf("unknown time zone %s: use an IANA name such as Europe/Paris", quoted(name))
	}
	return zone, nil
}

// cronNicknames holds the five fields of each nickname of crontab(5), except @reboot.
var cronNicknames = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
	"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// rangeToSunday matches a range of weekdays such as sat-sun or 5-0, after names were replaced by numbers.
var rangeToSunday = regexp.MustCompile(`\b([1-6])-0\b`)

// expandCron returns an expression without nicknames, in which ranges end with Sunday as day 7.
func expandCron(text string) string {
	fields := strings.Fields(cmp.Or(cronNicknames[strings.ToLower(text)], text))
	if len(fields) == 5 {
		if days := weekdayNumbers(fields[4]); rangeToSunday.MatchString(days) {
			fields[4] = rangeToSunday.ReplaceAllString(days, "$1-7")
		}
	}
	return strings.Join(fields, " ")
}

func weekdayNumbers(field string) string {
	return strings.NewReplacer("sun", "0", "mon", "1", "tue", "2", "wed", "3", "thu", "4", "fri", "5", "sat", "6").Replace(strings.ToLower(field))
}

// newTimetable parses a cron expression.
func newTimetable(text string, zone *time.Location) (*timetable, error) {
	fields := strings.Fields(expandCron(text))
	if len(fields) != 5 || strings.Contains(text, "=") {
		return nil, errors.New("want five fields: minute, hour, day, month and day of the week; or @hourly, @daily, @weekly, @monthly or @yearly")
	}
	days, err := weekdays(fields[4])
	if err != nil {
		return nil, err
	}
	wall, err := parseFields(strings.Join(fields[:4], " ") + " *")
	if err != nil {
		return nil, err
	}
	wall.Dow = days
	if strings.HasPrefix(fields[2], "*") { // per crontab(5), "*/2" also counts as unrestricted
		wall.Dom |= anyValue
	}
	wall.Location = time.UTC
	if wall.Next(time.Date(2024, time.January, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, errors.New("the date never occurs")
	}
	return &timetable{wall: wall, zone: zone, hourly: wall.Hour&hoursOfDay == hoursOfDay}, nil
}

func parseFields(text string) (*cron.SpecSchedule, error) {
	schedule, err := cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow).Parse(text)
	if err != nil {
		return nil, err
	}
	return schedule.(*cron.SpecSchedule), nil //nolint:forcetypeassert // the parser returns no other type for five fields
}

// weekdays parses the day-of-week field into a bit set. Sunday can be written as 0 or 7. The cron
// parser refuses 7 in a day-of-week field, so the text is parsed as an hour field instead.
func weekdays(field string) (uint64, error) {
	read, err := parseFields("0 " + weekdayNumbers(field) + " * * *")
	if err != nil {
		return 0, err
	}
	days := read.Hour &^ anyValue
	if strings.HasPrefix(field, "*") || field == "?" {
		return days&daysOfWeek | anyValue, nil
	}
	if days > daysOfWeek|1<<7 {
		return 0, fmt.Errorf("day of the week %s is not from 0 to 7", quoted(field))
	}
	return days&daysOfWeek | days>>7, nil
}

// next returns the first due time after the given time. It handles daylight saving changes as
// crontab(5) describes. If the schedule names specific hours, a skipped time runs once after the
// gap, and a repeated time runs only at its first occurrence. An hourly schedule is unaffected.
func (t *timetable) next(after time.Time) time.Time {
	if t.hourly {
		return t.nextHourly(after.In(t.zone))
	}
	wall := wallClock(after.In(t.zone))
	for {
		wall = t.wall.Next(wall)
		if wall.IsZero() {
			return wall
		}
		if at := t.instant(wall); at.After(after) {
			return at.UTC()
		}
	}
}

// nextHourly implements next for an hourly schedule. It searches one period of constant UTC offset
// at a time.
func (t *timetable) nextHourly(after time.Time) time.Time {
	wall := wallClock(after)
	for {
		_, offset := after.Zone()
		_, end := after.ZoneBounds()
		next := t.wall.Next(wall)
		if next.IsZero() {
			return next
		}
		if at := next.Add(-time.Duration(offset) * time.Second); end.IsZero() || at.Before(end) {
			return at.UTC()
		}
		after, wall = end, wallClock(end).Add(-time.Nanosecond)
	}
}

// wallClock returns the local date and time of t, relabelled as UTC.
func wallClock(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
}

// instant converts a local wall clock time to an absolute time. If a daylight saving change repeats
// the time, it returns the first occurrence. If a change skips the time, it returns the moment of
// the change.
func (t *timetable) instant(wall time.Time) time.Time {
	at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, t.zone)
	begin, end := at.ZoneBounds()
	switch shown := wallClock(at); {
	case shown.After(wall):
		return begin
	case shown.Before(wall):
		return end
	case begin.IsZero():
		return at
	}
	_, before := begin.Add(-time.Nanosecond).Zone()
	if earlier := wall.Add(-time.Duration(before) * time.Second); earlier.Before(begin) {
		return earlier
	}
	return at
}
