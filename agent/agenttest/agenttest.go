// Package agenttest provides in-memory dependencies for agents in tests and simulations. They keep
// every check of the agent turned on. They describe a node that is in contact with its leader, has
// empty host paths, has no backups, and can reach no registry or other node.
package agenttest

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// errUnreachable is returned for anything outside the node.
var errUnreachable = errors.New("not reachable from an in-memory node")

// Deps returns new, empty dependencies. The caller sets Engine, State, Views, Reporter, Ready, Gate,
// Traffic and Keys, and replaces the values that its test examines.
func Deps() agent.Deps {
	refused := errors.New("this node trusts no signer")
	return agent.Deps{
		Log:    slog.New(slog.DiscardHandler),
		Jitter: func() float64 { return 0 },
		ContainerDeps: agent.ContainerDeps{
			SecretFiles:       &lineFiles{},
			Files:             &replicaFiles[desired.Mount]{},
			LastLines:         &lineFiles{},
			SavedLogs:         &logFiles{},
			DataDirectories:   &list[agent.DataDirectory]{},
			HostNames:         &list[agent.HostName]{},
			AwaitedProjects:   &list[string]{},
			StoppedAtShutdown: func() []string { return nil },
			RecentOOMKill:     func(time.Time) bool { return false },
			Isolation:         &leader{},
			RouteLocally:      func([]cluster.ReplicaReport) {},
		},
		RequestDeps: agent.RequestDeps{
			VerifyTag: func(*cluster.TagRequest) error { return refused },
			VerifyCommand: func(*cluster.TagRequest, []cluster.TagRequest) (signing.Command, []cluster.RunID, error) {
				return signing.Command{}, nil, refused
			},
			StartedCommands: &list[agent.StartedCommand]{},
			Misbehaviour:    func(cluster.Event) {},
		},
		ImageDeps: agent.ImageDeps{
			Images:         Host{},
			Pulled:         &list[images.PulledImage]{},
			Digests:        Host{},
			SpecImages:     &specImages{},
			HelperAccount:  func(context.Context, string) (*engine.Account, error) { return nil, nil },
			HelperHint:     func(string) string { return "" },
			ReportPrefetch: func(*liveness.PrefetchStatus) {},
		},
		DataDeps: agent.DataDeps{
			Data:            &volumeMarks{},
			Inspector:       Host{},
			SyncMarks:       &SyncMarks{},
			HostPaths:       Host{},
			Directories:     Host{},
			Archive:         emptyArchive{},
			Cluster:         workerState{},
			ConfirmedCopies: &confirmedCopies{},
			Fetch:           func(context.Context) {},
			Copies:          noPeers{},
			Contact:         &leader{},
		},
	}
}
