package node

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
)

// TestTimersFit: a configuration that names some timers only is one that consensus takes.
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
	// At 813dd17 this was the default, and could stand alone.
	settings = consensus.DefaultConfig()
	setTimers(&settings, config.Raft{Election: 500 * time.Millisecond})
	if settings.Heartbeat > settings.Election || settings.Lease > settings.Heartbeat {
		t.Errorf("election %s, heartbeat %s, lease %s", settings.Election, settings.Heartbeat, settings.Lease)
	}
}
