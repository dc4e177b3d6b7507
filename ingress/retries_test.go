package ingress

import (
	"net/netip"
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

// A name on hold is queued for ordering unless its stored mismatch still applies. The wording of
// the reason has no effect.
func TestHeldNameIsQueuedWhenMismatchChanges(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	address := netip.MustParseAddr("127.0.1.87")
	noAddress := DomainMismatch{Kind: MismatchNoAddress, Ingress: address.String()}
	for name, test := range map[string]struct {
		stored   DomainMismatch
		resolver staticResolver
		queued   bool
	}{
		"unchanged":              {noAddress, nil, false},
		"fixed":                  {noAddress, staticResolver{"a.example": {address}}, true},
		"other ingress nodes":    {DomainMismatch{Kind: MismatchNoAddress, Ingress: "192.0.2.2"}, nil, true},
		"older order, unchanged": {DomainMismatch{}, nil, true},
		"older order, fixed":     {DomainMismatch{}, staticResolver{"a.example": {address}}, true},
	} {
		s := &Server{options: Options{Now: func() time.Time { return now }, Resolver: test.resolver}}
		s.table.Store(&table{addresses: []netip.Addr{address}})
		r := newRetries(s)
		order := Order{Held: true, Next: now.Add(maxHold), Reason: "any text", Mismatch: test.stored}
		r.queueDue(t.Context(), map[string]retry{"a.example": {order: order}})
		if queued := len(r.takeReady()) > 0; queued != test.queued {
			t.Errorf("%s: queued is %v, want %v", name, queued, test.queued)
		}
	}
}
