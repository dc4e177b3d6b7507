package node

import (
	"context"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

// turnedOffFile is the file in the data directory that lists the containers that were stopped at
// the machine's last shutdown.
const turnedOffFile = "turned-off.json"

// turnedOffList is the content of turnedOffFile.
type turnedOffList struct {
	Containers []string `json:"containers"` // container IDs
}

// stoppedAtShutdown returns the containers that were stopped at the machine's last shutdown.
// Without this list, a container that exited with status 0 at the shutdown would count as
// completed.
func (m *member) stoppedAtShutdown() []string {
	list, err := datadir.LoadNote[turnedOffList](m.config.DataDir, turnedOffFile)
	if err != nil {
		m.logger.Warn("cannot read which containers were stopped at the last shutdown", "error", err)
	}
	return list.Containers
}

// stopWithMachine stops this node's containers if the machine is shutting down.
func (m *member) stopWithMachine(ctx context.Context) {
	if !m.heartbeats.shutdown.Load() && !m.machine.ShuttingDown(ctx) {
		return
	}
	m.logger.Info("the machine is shutting down; stopping its containers")
	err := agent.StopAll(ctx, m.engine, func(ids []string, longest time.Duration) {
		if err := datadir.SaveNote(m.config.DataDir, turnedOffFile, turnedOffList{ids}); err != nil {
			m.logger.Warn("cannot record which containers are stopped for the shutdown", "error", err)
		}
		// systemd's stop timeout allows only for jacod itself, so extend it.
		if err := host.Notify(ctx, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", longest.Microseconds())); err != nil {
			m.logger.Warn("cannot notify systemd", "error", err)
		}
	})
	if err != nil {
		m.logger.Warn("cannot stop all containers", "error", err)
	}
}
