package scheduler

import (
	"fmt"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// This file formats values for reasons and events. Those are stored in the log and read on other
// machines, so times are always in UTC.

// timestamp formats a date and time.
func timestamp(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

// timeOfDay formats a time in the near future.
func timeOfDay(t time.Time) string { return t.UTC().Format(time.TimeOnly) + " UTC" }

// scheduleTime formats the time of a job's run, which has no seconds.
func scheduleTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// countOf formats a number with a noun that has a regular plural.
func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}

// replicaName returns the name under which jaco status lists a replica, such as "shop/web.2".
func replicaName(r *cluster.Replica) string {
	return fmt.Sprintf("%s/%s.%d", r.Deployment, r.Service, r.Slot)
}
