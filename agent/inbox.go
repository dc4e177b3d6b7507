package agent

import (
	"sync"
	"time"
)

// message is what other goroutines tell the loop.
type message interface{ message() }

// listed says that the event stream stands and what there is; at is when the
// listing began.
type listed struct {
	at         time.Time
	info       Info
	containers []Container
	volumes    []Volume
}

// lost says that the engine does not answer.
type lost struct{ err error }

// happened is an event of the engine.
type happened struct{ event Event }

// looked is the answer to one inspection that began at at; container is nil
// when it does not exist.
type looked struct {
	id        string
	at        time.Time
	container *Container
}

// frozenChanged says that a backup pauses a replica's container, or lets it go on.
type frozenChanged struct {
	replica string
	frozen  bool
}

// progressed says how far a start has come.
type progressed struct {
	key string
	progress
	digest string
}

// done is the result of an action.
type done struct {
	action action
	// container is what exists now, looked at at; nil when nobody looked.
	container *Container
	at        time.Time
	touched   string // id of a container that was made but not looked at
	gone      string // id of a container that was removed, at that time
	outcome   *outcome
	kept      bool // with autopsy: there are last lines
	passed    bool // with check
	hung      bool // with check: it did not end in time
	// unconfirmed is, with leave, why somebody may still send to the replica; "" for
	// nobody.
	unconfirmed string
	trouble     error     // the action may be repeated
	givenUp     bool      // its end was not waited for
	retryAt     time.Time // with trouble; zero: after the usual back-off
	writer      string    // with trouble: see laterError
	digest      string
	size        int64         // with measure
	took        time.Duration // with measure
}

// volumesListed says which volumes there are; at is when the listing began.
type volumesListed struct {
	at      time.Time
	volumes []Volume
}

// volumesMade says that volumes are there which may not have been listed yet.
type volumesMade struct {
	at      time.Time
	volumes []Volume
}

// pressed says that the disk is full, or, without a reason, that it is not any more.
type pressed struct{ reason string }

func (listed) message()        {}
func (lost) message()          {}
func (happened) message()      {}
func (frozenChanged) message() {}
func (looked) message()        {}
func (progressed) message()    {}
func (done) message()          {}
func (volumesListed) message() {}
func (volumesMade) message()   {}
func (pressed) message()       {}

// inbox queues messages for the loop. Putting never blocks, so that nobody who
// serves the loop can wait for it while it waits for him.
type inbox struct {
	ready chan struct{} // holds a token while messages wait

	mu       sync.Mutex // guards the field below
	messages []message
}

func newInbox() *inbox { return &inbox{ready: make(chan struct{}, 1)} }

func (b *inbox) put(m message) {
	b.mu.Lock()
	b.messages = append(b.messages, m)
	b.mu.Unlock()
	poke(b.ready)
}

func (b *inbox) take() []message {
	b.mu.Lock()
	defer b.mu.Unlock()
	ms := b.messages
	b.messages = nil
	return ms
}

// poke puts a token into a channel of capacity one unless it holds one.
func poke(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
