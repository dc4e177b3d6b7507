package engine

import (
	"iter"
	"time"
)

// ProcessLister is implemented by an Engine that can see the processes of its containers.
type ProcessLister interface {
	// Processes yields the main process of a running container and its descendants, parents first. It omits an init
	// process, and the processes that it cannot read. It does not call the engine.
	Processes(c *Container) iter.Seq[Process]
	// WrittenFiles returns the files that those processes have open for writing, as paths in the container. It
	// may omit some files of a container that has thousands.
	WrittenFiles(c *Container) []string
}

// Process is a process in a container.
type Process struct {
	Directory string        // the working directory, as a path in the container
	Delay     time.Duration // from the start of the main process to the start of this process
}
