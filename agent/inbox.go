package agent

import (
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// message is a notification from another goroutine to the loop.
type message interface{ message() }

// engineListed carries the listing of all containers and volumes that is made after the event
// stream opens. The field at is the time when the listing started.
type engineListed struct {
	at         time.Time
	info       engine.Info
	containers []engine.Container
	volumes    []engine.Volume
}

// engineLost means that the engine is unreachable.
type engineLost struct{ err error }

// engineEvent carries an engine event.
type engineEvent struct{ event engine.Event }

// inspected carries the result of a container inspection.
type inspected struct {
	id string
	// at is the time when the inspection started.
	at time.Time
	// container is nil if the container does not exist.
	container *engine.Container
}

// frozenChanged means that a backup is pausing a replica's container, or has unpaused it.
type frozenChanged struct {
	replica string
	frozen  bool
}

// startProgress carries the progress of a start.
type startProgress struct {
	key string
	progress
	digest string
	// afterCutover is set once the cutoverGate has let the start pass.
	afterCutover bool
}

// actionResult is the result of an action.
type actionResult struct {
	action action
	// container is the result of the action's last inspection, or nil if the action has no such
	// result.
	container *engine.Container
	// at is the time when the container was inspected or found to be removed.
	at         time.Time
	touched    string // ID or name of a container that still needs an inspection
	gone       string // ID of a container that was found to be removed
	outcome    *outcome
	linesSaved bool // for actSaveExitLogs: log lines were saved
	passed     bool // for actCheck: the healthcheck passed
	timedOut   bool // for actCheck: the healthcheck timed out
	// unconfirmed is set by actDrain if the replica may still receive traffic, and explains why.
	unconfirmed string
	err         error     // a retryable error
	cancelled   bool      // the action was cancelled
	retryAt     time.Time // when to retry after err; zero means the usual backoff
	writer      string    // see retry.AfterError.Writer
	digest      string
	size        int64         // for actMeasure
	isEmpty     bool          // for actMeasure
	took        time.Duration // for actMeasure
}

// volumesListed carries a listing of all volumes, and the time when the listing started.
type volumesListed struct {
	at      time.Time
	volumes []engine.Volume
}

// volumesMade carries volumes that exist but may be missing from the last listing.
type volumesMade struct {
	at      time.Time
	volumes []engine.Volume
}

// diskPressure reports a full disk. An empty reason means that the disk is no longer full.
type diskPressure struct {
	reason    string
	exhausted bool // see engine.Disk
}

func (engineListed) message()  {}
func (engineLost) message()    {}
func (engineEvent) message()   {}
func (frozenChanged) message() {}
func (inspected) message()     {}
func (startProgress) message() {}
func (actionResult) message()  {}
func (volumesListed) message() {}
func (volumesMade) message()   {}
func (diskPressure) message()  {}

// inbox is the loop's unbounded message queue. put never blocks, so a sender cannot deadlock with
// the loop.
type inbox struct {
	ready chan struct{} // signalled when a message is queued

	mu       sync.Mutex // guards the field below
	messages []message
}

func newInbox() *inbox { return &inbox{ready: make(chan struct{}, 1)} }

func (b *inbox) put(m message) {
	b.mu.Lock()
	b.messages = append(b.messages, m)
	b.mu.Unlock()
	wait.Wake(b.ready)
}

func (b *inbox) drain() []message {
	b.mu.Lock()
	defer b.mu.Unlock()
	ms := b.messages
	b.messages = nil
	return ms
}

// replicaFenced notifies the loop that the fence is stopping a replica's container.
type replicaFenced struct{ replica string }

func (replicaFenced) message() {}
