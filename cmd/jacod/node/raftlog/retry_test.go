package raftlog

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

func TestLeaderRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leader wait.Signal
		retry := &Retry{backoff: wait.Backoff{Min: time.Second, Max: time.Minute}, watch: leader.Changed, changed: leader.Changed()}
		time.AfterFunc(4*time.Second, leader.Broadcast)
		var got []float64
		for began := time.Now(); len(got) < 5 && retry.Pause(t.Context()); {
			got = append(got, time.Since(began).Seconds())
		}
		if want := []float64{1, 3, 4, 5, 7}; !slices.Equal(got, want) {
			t.Errorf("attempts after %v seconds, want %v", got, want)
		}
	})
}
