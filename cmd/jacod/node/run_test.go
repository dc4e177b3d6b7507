package node

import (
	"testing"
	"time"
)

// TestRefusalLimit checks that refused tags are recorded at a limited rate.
func TestRefusalLimit(t *testing.T) {
	var limit refusalLimit
	now := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
	count := func(at time.Time) (n int) {
		for range 10 * refusalsAtOnce {
			if limit.allow(at) {
				n++
			}
		}
		return n
	}
	for _, tt := range []struct {
		after time.Duration
		want  int
	}{{0, refusalsAtOnce}, {refusalEvery / 2, 0}, {refusalEvery, 1}, {4 * refusalEvery, 3}, {100 * refusalEvery, refusalsAtOnce}} {
		if n := count(now.Add(tt.after)); n != tt.want {
			t.Errorf("after %s %d refusals are recorded, want %d", tt.after, n, tt.want)
		}
	}
}
