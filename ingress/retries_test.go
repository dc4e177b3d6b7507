package ingress

import (
	"testing"
	"time"
)

// A name with neither a certificate nor a scheduled retry is queued with increasing backoff.
func TestStalledNamesAreRetried(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := newRetries(&Server{options: Options{Now: func() time.Time { return now }}, changed: make(chan struct{}, 1)})
	began := now
	var queued []time.Duration
	for ; now.Before(began.Add(20 * time.Minute)); now = now.Add(minCheckInterval) {
		if r.checkStalled("a.example", false) {
			queued = append(queued, now.Sub(began))
		}
		if r.checkStalled("b.example", true) {
			t.Fatal("a name with a certificate was queued")
		}
	}
	if len(queued) < 5 || len(queued) > 9 || queued[0] != minCheckInterval || len(r.takeReady()) != len(queued) {
		t.Errorf("queued after %v", queued)
	}
	r.schedule("a.example", Order{Next: now.Add(time.Hour)})
	if r.checkStalled("a.example", false) {
		t.Error("a name with a scheduled retry was queued")
	}
}
