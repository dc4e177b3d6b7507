package status

import (
	"testing"
	"time"
)

// TestRenewalDeadline checks that a certificate of any lifetime is overdue only well after its renewal is due.
func TestRenewalDeadline(t *testing.T) {
	const day = 24 * time.Hour
	issued := time.Now()
	for lifetime, want := range map[time.Duration]time.Duration{90 * day: 15 * day, 64 * day: 256 * time.Hour, 45 * day: 180 * time.Hour} {
		if left := issued.Add(lifetime).Sub(RenewalDeadline(issued, issued.Add(lifetime))); left != want {
			t.Errorf("a certificate for %s is overdue with %s left, want %s", lifetime, left, want)
		}
	}
}
