package node

import (
	"net"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/node/metrics"
	"github.com/jaco-sh/jaco/scheduler"
)

// metricsSources returns the sources of this node's own metrics.
func (d *Node) metricsSources() metrics.Sources {
	return metrics.Sources{
		Name: d.config.Name, Version: d.config.Version, Status: d.metricsStatus, Repairs: d.repairs, Edge: metrics.EdgeGatherer(d.config.Edge.Socket),
	}
}

// metricsStatus returns the status for metrics, or nil if the node belongs to no cluster. Every node
// is scraped regularly, so this status leaves out the details of other nodes.
func (d *Node) metricsStatus() *status.Status {
	m := d.member.Load()
	if m == nil {
		return nil
	}
	return scheduler.Status(m.api.statusInput(liveness.StatusQuery{Brief: true, Alerts: true}))
}

// newMetricsListener returns the metrics listener. It takes its clients from the edge's
// configuration, so that the listener and the firewall admit the same containers.
func (m *member) newMetricsListener(sources metrics.Sources) *metrics.Listener {
	logger := m.logger.With("component", "metrics")
	return &metrics.Listener{
		Config: m.feed.Metrics, Listen: m.machine.Listen, Logger: logger,
		Handler: metrics.NewScrapeHandler(metrics.ScrapeDeps{
			Node: m.info.Node, Metrics: sources.Handler(), Dial: new(net.Dialer).DialContext,
			Access: func() *edgestate.Metrics {
				access, _ := m.feed.Metrics()
				return access
			},
			State: func() (*cluster.Snapshot, *verified.View) {
				snapshot := m.state.Read()
				if m.guard.problem(snapshot) != nil {
					return snapshot, nil
				}
				return snapshot, m.guard.views.View()
			},
		}),
		Report: func(problem string) {
			if problem != "" {
				logger.Warn("cannot open a port; retrying", "reason", problem)
			}
			m.heartbeats.metricsProblem.Store(&problem)
			m.heartbeats.trigger()
		},
	}
}
