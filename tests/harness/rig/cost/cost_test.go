package cost

import (
	"testing"
	"time"
)

func TestOfCountsWork(t *testing.T) {
	const jobs = 10
	got := Of(func() {
		for range jobs {
			reference()
		}
	})
	if got < jobs/4 || got > jobs*4 {
		t.Errorf("%d reference jobs cost %.1f, want about %d", jobs, got, jobs)
	}
}

func TestOfIgnoresWaiting(t *testing.T) {
	if got := Of(func() { <-time.After(200 * time.Millisecond) }); got > 1 {
		t.Errorf("sleeping costs %.1f, want less than one reference job", got)
	}
}
