// Package fence tracks this node's contact with the leader. The agent uses it to stop writing to a
// volume before the leader starts that volume's failover on another node.
package fence

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// contactFile is the name prefix of the file that stores the time of the last contact with a
	// leader, so that the fencing timer survives a restart of jacod. The file is next to the
	// socket, and a reboot may delete it. That is harmless, because no containers are left to fence
	// after a reboot.
	contactFile = "contact"
	// quorumConfirmInterval is how often this node asks the leader to confirm that the leader has a
	// quorum. Until the first confirmation, this node asks with every heartbeat.
	quorumConfirmInterval = 10 * time.Second
	// restartGracePeriod is how long a restarted jacod may look for a leader before it fences, if
	// the fencing deadline has already passed. The deadline can pass merely because jacod was down
	// and sent no heartbeats. Further restarts get no grace period until contact is restored.
	restartGracePeriod = 10 * time.Second
)

// contactRecord is the content of the contact file.
type contactRecord struct {
	Heard   time.Duration `json:"heard"`   // uptime at the last contact
	Volumes []string      `json:"volumes"` // engine names of the volumes to fence
	Late    bool          `json:"late"`    // restartGracePeriod was used
}

// Deps holds the dependencies of a Contact.
type Deps struct {
	Cluster, Node string
	Directory     string // holds the contact file
	Proc          fs.FS  // the /proc file system
	State         func() *cluster.Snapshot
	// ReadIndex asks the named leader for a read index. It fails unless the leader has a quorum.
	ReadIndex func(ctx context.Context, leader string) (uint64, error)
	Beat      func() // triggers an immediate heartbeat
	Logger    *slog.Logger
}

// Contact tracks when a leader with a quorum last received this node's heartbeat. If that was too
// long ago, the agent fences the volumes with failover enabled: it stops the containers that write
// to them. On a node without such volumes, Contact sends no requests.
type Contact struct {
	Deps
	file    string // the name of the contact file
	changed wait.Signal

	mu        sync.Mutex // guards the fields below
	record    contactRecord
	index     uint64 // the leader's read index at the last confirmed contact
	confirmed bool   // a leader has confirmed contact with this process
}

var _ protection.Contact = (*Contact)(nil)

// NewContact loads the time of the last contact that an earlier process saved.
func NewContact(deps Deps) *Contact {
	c := &Contact{Deps: deps, file: fmt.Sprintf("%s.%s.%s.json", contactFile, deps.Cluster, deps.Node)}
	var err error
	if c.record, err = datadir.LoadNote[contactRecord](c.Directory, c.file); err != nil {
		c.Logger.Warn("cannot read the time of the last contact with the leader; the fencing timer starts now", "error", err)
	}
	if now := c.uptime(); c.record.Heard == 0 || c.record.Heard > now { // no file, or one from an earlier boot
		c.record.Heard = now
	} else if len(c.record.Volumes) > 0 && now-c.record.Heard >= desired.FenceAfter && !c.record.Late {
		note := contactRecord{Heard: now - desired.FenceAfter + restartGracePeriod, Volumes: c.record.Volumes, Late: true}
		if err := datadir.SaveNote(c.Directory, c.file, note); err == nil { // grant the grace period only if its use is saved for the next process
			c.record = note
		}
	}
	return c
}

// uptime returns the time since boot, which includes suspend and is unaffected by clock changes.
// Without /proc/uptime it falls back to the wall clock.
func (c *Contact) uptime() time.Duration {
	if uptime, known := Uptime(c.Proc); known {
		return uptime
	}
	return time.Duration(time.Now().UnixNano())
}

// Uptime reads the time since boot from the /proc file system.
func Uptime(proc fs.FS) (uptime time.Duration, known bool) {
	text, err := fs.ReadFile(proc, "uptime")
	if err != nil {
		return 0, false
	}
	first, _, _ := strings.Cut(string(text), " ")
	seconds, err := strconv.ParseFloat(first, 64)
	return time.Duration(seconds * float64(time.Second)), err == nil
}

// SetFencedVolumes implements protection.Contact.
func (c *Contact) SetFencedVolumes(volumes []string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	note := contactRecord{Heard: c.record.Heard, Volumes: volumes, Late: c.record.Late}
	if len(c.record.Volumes) == 0 { // contact was not tracked until now
		note.Heard, c.confirmed = c.uptime(), false
	}
	c.record = note
	c.Beat()
	return datadir.SaveNote(c.Directory, c.file, note)
}

// FencedVolumes implements protection.Contact.
func (c *Contact) FencedVolumes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.record.Volumes
}

// Silence implements protection.Contact.
func (c *Contact) Silence() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(0, c.uptime()-c.record.Heard)
}

// Current implements protection.Contact. It reports whether this node's cluster state includes every
// failover that started while the node was out of contact. These conditions must hold:
//   - A leader has confirmed contact within desired.FenceAfter.
//   - The state has reached that leader's read index.
//   - The state does not show this node as Down. A leader starts a failover only while the node is
//     Down, so this condition covers failovers that started after the read index.
func (c *Contact) Current() bool {
	c.mu.Lock()
	index, known := c.index, c.confirmed
	c.mu.Unlock()
	snapshot := c.State()
	node, found := snapshot.Node(c.Node)
	return known && c.Silence() < desired.FenceAfter && snapshot.Index() >= index && found && node.State != cluster.NodeDown
}

// Changed implements protection.Contact.
func (c *Contact) Changed() <-chan struct{} { return c.changed.Changed() }

// SendTime returns the timestamp for a heartbeat that is about to be sent. Pass the timestamp to
// Confirm afterwards. SendTime returns 0 if no volumes are watched.
func (c *Contact) SendTime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.record.Volumes) == 0 {
		return 0
	}
	return c.uptime()
}

// Confirm is called after the leader has accepted a heartbeat. The parameter sent is the
// heartbeat's timestamp from SendTime. If a confirmation is due, Confirm verifies that the leader
// has a quorum, and records the contact. The heartbeat alone is no proof, because a deposed leader
// accepts heartbeats until it notices that it is deposed.
func (c *Contact) Confirm(ctx context.Context, leader string, sent time.Duration) {
	c.mu.Lock()
	due := sent > 0 && len(c.record.Volumes) > 0 && (!c.confirmed || sent-c.record.Heard >= quorumConfirmInterval)
	c.mu.Unlock()
	if !due {
		return
	}
	index, err := c.ReadIndex(ctx, leader)
	if err != nil {
		c.Logger.Debug("cannot confirm that the leader has a quorum", "leader", leader, "error", err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Heard, c.record.Late, c.index, c.confirmed = sent, false, index, true
	if err := datadir.SaveNote(c.Directory, c.file, c.record); err != nil { // the next process would only fence sooner
		c.Logger.Warn("cannot save the time of the last contact with the leader", "error", err)
	}
	c.changed.Broadcast()
}

// WakeIfOverdue wakes the agent if the fence deadline has passed. A timer is not enough, because
// timers do not count time in suspend.
func (c *Contact) WakeIfOverdue() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.record.Volumes) > 0 && c.uptime()-c.record.Heard >= desired.FenceAfter {
		c.changed.Broadcast()
	}
}
