package mesh

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// Memory is the mesh state that survives a restart. It is stored as JSON, so fields may be added
// but never renamed.
type Memory struct {
	// Next is the number of the next event. Numbers start at 1.
	Next uint64 `json:"next"`
	// Events are the events that jacod has not acknowledged.
	Events []edgestate.Event `json:"events,omitempty"`
	// Generation counts the changes to the firewall table.
	Generation uint64 `json:"generation"`
	// Released lists the subnets that this node's networks no longer have, oldest first.
	Released []netip.Prefix `json:"released,omitempty"`
}

const (
	// maxEvents limits the number of unacknowledged events. maxMessage limits the length of a
	// message in bytes. maxHeld limits the number of distinct messages that wait to be reported.
	maxEvents  = 256
	maxMessage = 4 << 10
	maxHeld    = 64
)

// Rate limits for repair events. They let an operator see every manual change, but stop a program
// that keeps changing our configuration from flooding the audit log. The same message is reported
// sameBurst times and then once per sameInterval. All messages together are reported totalBurst
// times and then once per totalInterval.
const (
	sameBurst     = 5
	sameInterval  = 20 * time.Second
	totalBurst    = 60
	totalInterval = 5 * time.Second
)

// journal turns repairs into numbered, rate-limited events. It stores each event until jacod has
// written it to the audit log.
type journal struct {
	deps   Deps
	notify func()
	wakeup chan struct{}

	mu                 sync.Mutex     // guards the fields below
	memory             Memory         // as last stored; only journal.run changes it
	acked              uint64         // highest event number that jacod has acknowledged
	firewallGeneration uint64         // current generation of the firewall
	released           []netip.Prefix // current value of Memory.Released
	// unrepaired holds drift that was detected but not yet repaired successfully.
	unrepaired map[cluster.EventType][]string
	queue      []repair
}

// repair is an event that has no number yet.
type repair struct {
	kind    cluster.EventType
	message string
}

func newJournal(deps Deps, memory Memory, notify func()) *journal {
	memory.Next = max(memory.Next, 1)
	for _, e := range memory.Events {
		memory.Next = max(memory.Next, e.Number+1)
	}
	return &journal{
		deps: deps, notify: notify, wakeup: make(chan struct{}, 1),
		memory: memory, firewallGeneration: memory.Generation, released: memory.Released,
		unrepaired: map[cluster.EventType][]string{},
	}
}

// pending returns the events that jacod has not acknowledged.
func (j *journal) pending() []edgestate.Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	return eventsAfter(j.memory.Events, j.acked)
}

// eventsAfter returns the events that come after the given event number.
func eventsAfter(events []edgestate.Event, number uint64) []edgestate.Event {
	return slices.DeleteFunc(slices.Clone(events), func(e edgestate.Event) bool { return e.Number <= number })
}

// acknowledge records that jacod has received all events up to the given event number. It ignores
// 0.
func (j *journal) acknowledge(number uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if number > j.acked {
		j.acked = number
		wait.Wake(j.wakeup)
	}
}

// setGeneration records the firewall's generation.
func (j *journal) setGeneration(level uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if level > j.firewallGeneration {
		j.firewallGeneration = level
		wait.Wake(j.wakeup)
	}
}

// recordDrift records differences from the desired configuration. The parameter restored is true if
// the configuration is correct again. An event is queued only in that case, because the event
// states that the drift was repaired.
func (j *journal) recordDrift(kind cluster.EventType, differences []string, restored bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, d := range differences {
		if waiting := j.unrepaired[kind]; !slices.Contains(waiting, d) && len(waiting) < maxHeld {
			j.unrepaired[kind] = append(waiting, d)
		}
	}
	if restored && len(j.unrepaired[kind]) > 0 {
		j.queue = append(j.queue, repair{kind, message(j.unrepaired[kind])})
		delete(j.unrepaired, kind)
		wait.Wake(j.wakeup)
	}
}

// message joins differences into an event message, truncated to about maxMessage bytes.
func message(differences []string) string {
	text := ""
	for i, d := range differences {
		if i > 0 {
			d = "; " + d
		}
		switch left := maxMessage - len(text); {
		case len(d) <= left:
			text += d
		case i > 0:
			return fmt.Sprintf("%s; and %d more", text, len(differences)-i)
		default:
			text = display.Shorten(d, left)
		}
	}
	return text
}

// run stores queued events until ctx is done. It flushes the remaining events before it returns.
func (j *journal) run(ctx context.Context) {
	pacer := newPacer()
	timer := time.NewTimer(totalInterval)
	defer timer.Stop()
	for {
		done := false
		select {
		case <-ctx.Done():
			done = true
		case <-j.wakeup:
		case <-timer.C:
		}
		if j.write(pacer, done) {
			timer.Reset(totalInterval)
		}
		if done {
			return
		}
	}
}

// write numbers the queued events that the rate limit admits, and persists them with Deps.Keep. The
// parameter last marks the final call, which ignores the rate limit. The result is true if the rate
// limit still holds back some events.
func (j *journal) write(pacer *pacer, last bool) (held bool) {
	j.mu.Lock()
	stored, acked, level, released, queue := j.memory, j.acked, j.firewallGeneration, j.released, j.queue
	j.queue = nil
	j.mu.Unlock()

	memory := Memory{Next: stored.Next, Generation: level, Released: released}
	if acked < memory.Next {
		memory.Events = eventsAfter(stored.Events, acked)
	} else {
		// jacod acknowledged a number that this journal never assigned, so the journal's saved
		// state was lost. Renumber the events so that jacod treats them as new.
		memory.Next = acked + 1
		for _, e := range stored.Events {
			memory.Events = append(memory.Events, edgestate.Event{Number: memory.Next, Event: e.Event})
			memory.Next++
		}
	}
	for _, n := range pacer.admit(j.deps.Clock(), queue, last) {
		memory.Events = append(memory.Events, edgestate.Event{Number: memory.Next, Event: cluster.Event{Type: n.kind, Message: n.message}})
		memory.Next++
	}
	memory.Events = truncateEvents(memory.Events)
	if memory.Next == stored.Next && memory.Generation == stored.Generation && len(memory.Events) == len(stored.Events) &&
		slices.Equal(released, stored.Released) {
		return pacer.hasHeld()
	}
	// Store the events before publishing them, so that no number is reused after a restart.
	if err := j.deps.Keep(memory); err != nil {
		j.deps.Logger.Warn("cannot store repair events; they may be reported again after a restart", "error", err)
	}
	j.mu.Lock()
	j.memory = memory
	j.mu.Unlock()
	j.notify()
	return pacer.hasHeld()
}

// truncateEvents limits events to maxEvents. It keeps the oldest events and the newest one, and
// notes the gap in the message of the newest.
func truncateEvents(events []edgestate.Event) []edgestate.Event {
	if len(events) <= maxEvents {
		return events
	}
	last := events[len(events)-1] // keeps its number, so the dropped numbers are skipped
	last.Event.Message = message([]string{last.Event.Message, "some earlier events were dropped"})
	return append(events[:maxEvents-1:maxEvents-1], last)
}

// pacer rate-limits repair events. It counts the events that it holds back.
type pacer struct {
	total *rate.Limiter
	same  map[repair]*rate.Limiter
	held  []heldRepair
}

type heldRepair struct {
	repair
	times int
}

func newPacer() *pacer {
	return &pacer{total: rate.NewLimiter(rate.Every(totalInterval), totalBurst), same: map[repair]*rate.Limiter{}}
}

func (p *pacer) hasHeld() bool { return len(p.held) > 0 }

// admit returns the events that may be reported now, starting with the events that were held back
// earlier. If the parameter last is true, it ignores the rate limit and returns all events.
func (p *pacer) admit(now time.Time, queue []repair, last bool) []repair {
	for n, same := range p.same {
		if same.TokensAt(now) >= sameBurst {
			delete(p.same, n) // a missing limiter counts as full
		}
	}
	var out []repair
	waiting := p.held
	p.held = nil
	for _, h := range waiting {
		if last || p.allow(now, h.repair) {
			out = append(out, h.withCount())
		} else {
			p.hold(h)
		}
	}
	for _, n := range queue {
		if last || p.allow(now, n) {
			out = append(out, n)
		} else {
			p.hold(heldRepair{n, 1})
		}
	}
	return out
}

// allow reports whether an event may be reported now. If so, it consumes the event's rate-limit
// tokens.
func (p *pacer) allow(now time.Time, n repair) bool {
	same := p.same[n]
	if same == nil {
		same = rate.NewLimiter(rate.Every(sameInterval), sameBurst)
	}
	held := slices.ContainsFunc(p.held, func(h heldRepair) bool { return h.repair == n })
	// Check the total limit last, so that a message that its own limit suppresses does not use up
	// tokens of the total limit.
	if held || same.TokensAt(now) < 1 || !p.total.AllowN(now, 1) {
		return false
	}
	same.AllowN(now, 1)
	p.same[n] = same
	return true
}

// hold counts an event that cannot be reported yet. Beyond maxHeld distinct messages, further
// events are counted under a generic message.
func (p *pacer) hold(h heldRepair) {
	i := slices.IndexFunc(p.held, func(other heldRepair) bool { return other.repair == h.repair })
	if i < 0 && len(p.held) >= maxHeld {
		h.message = tooMany
		i = slices.IndexFunc(p.held, func(other heldRepair) bool { return other.repair == h.repair })
	}
	if i >= 0 {
		p.held[i].times += h.times
		return
	}
	p.held = append(p.held, h)
}

const tooMany = "other repairs, too many to list"

// withCount returns the event, with the number of occurrences added to its message.
func (h heldRepair) withCount() repair {
	if h.times > 1 {
		h.message = message([]string{h.message, fmt.Sprintf("%d times since the last report", h.times)})
	}
	return h.repair
}
