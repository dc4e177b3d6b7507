package host

import (
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ticker, over := time.NewTicker(time.Millisecond), time.After(time.Minute)
	defer ticker.Stop()
	for !holds() {
		select {
		case <-over:
			t.Fatalf("timed out waiting for %s", what)
		case <-ticker.C:
		}
	}
}
