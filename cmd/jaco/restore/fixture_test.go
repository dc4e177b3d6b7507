package restore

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

// noon is the time of the fake cluster.
var noon = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
