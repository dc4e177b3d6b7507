package node

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
)

// TestTimersFit checks that setting only some raft timers gives a valid configuration.
func TestTimersFit(t *testing.T) {
	settings := consensus.DefaultConfig()
	setTimers(&settings, config.Raft{Heartbeat: 450 * time.Millisecond})
	if settings.Heartbeat != 450*time.Millisecond || settings.Lease > settings.Heartbeat {
		t.Errorf("heartbeat %s, lease %s", settings.Heartbeat, settings.Lease)
	}
	setTimers(&settings, config.Raft{Lease: 100 * time.Millisecond})
	if settings.Lease != 100*time.Millisecond {
		t.Errorf("lease %s, want that of the configuration", settings.Lease)
	}
	// This was the default in 813dd17, where it could be set without the other timers.
	settings = consensus.DefaultConfig()
	setTimers(&settings, config.Raft{Election: 500 * time.Millisecond})
	if settings.Heartbeat > settings.Election || settings.Lease > settings.Heartbeat {
		t.Errorf("election %s, heartbeat %s, lease %s", settings.Election, settings.Heartbeat, settings.Lease)
	}
}
