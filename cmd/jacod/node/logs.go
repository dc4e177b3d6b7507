package node

import (
	"context"
	"path/filepath"

	"github.com/jaco-sh/jaco/agent/logfiles"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/logs"
	"github.com/jaco-sh/jaco/desired"
)

// savedLogs returns the store for the logs of removed containers.
func (m *member) savedLogs() *logfiles.Directory {
	config := logfiles.DefaultConfig()
	config.Clock = m.clock
	config.Age, config.Container, config.Total = m.config.SavedLogs.Age, m.config.SavedLogs.ReplicaMiB<<20, m.config.SavedLogs.TotalMiB<<20
	return logfiles.New(filepath.Join(m.config.DataDir, "logs"), config)
}

func (m *member) nodeLogs(request rpc.LogsRequest) logs.NodeReader {
	return logs.NodeReader{
		Containers: m.agent,
		Replicas: func() []cluster.Replica {
			var here []cluster.Replica
			for _, r := range m.loggedReplicas(request) {
				if r.Node == m.info.Node {
					here = append(here, r)
				}
			}
			return here
		},
		Finished: func() bool { return m.logsFinished(request) },
		Changed:  m.state.Changed,
	}
}

// loggedReplicas returns the replicas that match the request and have a container.
func (m *member) loggedReplicas(request rpc.LogsRequest) []cluster.Replica {
	var selected []cluster.Replica
	for _, r := range m.state.Read().ReplicasOf(request.Deployment) {
		if r.ContainerID != "" && r.Phase != cluster.Lost && (request.Service == "" || r.Service == request.Service) {
			selected = append(selected, r)
		}
	}
	return selected
}

// logsFinished reports whether the selected services will write no more lines: no replica runs, and
// none will start before the next commit or job run.
func (m *member) logsFinished(request rpc.LogsRequest) bool {
	selected := func(service string) bool { return request.Service == "" || request.Service == service }
	for _, r := range m.state.Read().ReplicasOf(request.Deployment) {
		if selected(r.Service) && !r.Phase.Final() {
			return false
		}
	}
	view := m.verifier.View()
	if view == nil {
		return false
	}
	accepted := view.Deployments[request.Deployment]
	if accepted == nil || accepted.Desired == nil {
		return true
	}
	for i := range accepted.Desired.Services {
		s := &accepted.Desired.Services[i]
		if selected(s.Name) && !s.Job && (s.Mode == desired.Global || s.Replicas > 0) {
			return false
		}
	}
	return true
}

// Lines implements rpc.Log. It passes the log lines of the replicas on all nodes to the callback.
func (a controlService) Lines(ctx context.Context, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	m := a.member
	l := logs.ClusterReader{
		Request: request, Clock: m.clock, Changed: m.state.Changed,
		DisplayName: m.verifier.View().DisplayName(request.Deployment),
		Finished:    func() bool { return m.logsFinished(request) },
		HasReplicas: func() bool { return len(m.loggedReplicas(request)) > 0 },
		Nodes: func() []string {
			names := []string{m.info.Node}
			for _, node := range m.state.Read().Nodes() {
				if node.Name != m.info.Node {
					names = append(names, node.Name)
				}
			}
			return names
		},
		ReadNode: func(ctx context.Context, node string, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
			if node == m.info.Node {
				return m.nodeLogs(request).Read(ctx, request, each)
			}
			return m.peers.Logs(ctx, node, request, each)
		},
	}
	return l.Read(ctx, each)
}
