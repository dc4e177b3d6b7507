package main

import (
	"testing"
	"time"
)

func TestNewClock(t *testing.T) {
	for offset, want := range map[string]time.Duration{"": 0, "1h": time.Hour, "-90s": -90 * time.Second} {
		clock, err := newClock(offset)
		if err != nil {
			t.Fatal(err)
		}
		if got := time.Until(clock()); got < want-time.Minute || got > want {
			t.Errorf("offset %q: the clock is %s ahead", offset, got)
		}
	}
	if _, err := newClock("soon"); err == nil {
		t.Error("an invalid offset was accepted")
	}
	if clockOffset != "" {
		t.Errorf("a default build has the clock offset %q", clockOffset)
	}
}
