package engine

import (
	"context"
	"time"
)

// ExecWatcher is implemented by an Engine that can report the use of docker exec.
type ExecWatcher interface {
	// WatchExecs calls report for each command that starts in one of JACO's containers, except
	// healthchecks and the commands that this Engine runs. It reconnects whenever the engine is
	// lost, and returns when ctx ends. Call it at most once.
	WatchExecs(ctx context.Context, report func(ManualExec))
}

// ManualExec is a command that neither JACO nor the engine started.
type ManualExec struct {
	Time time.Time
	// Container is the container's name. Deployment, Service and Replica are empty for the
	// temporary container of a restore.
	Container                    string
	Deployment, Service, Replica string
	// Program is the command's name, or "" if it has no printable name. It never includes
	// arguments, which can hold passwords.
	Program string
	// Uncertain is set if the container could not be inspected, so the command may have been its
	// healthcheck.
	Uncertain bool
}
