package agent

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// StartedCommand records a one-off command that this node has started. A node uses each tag once,
// whatever the leader assigns.
type StartedCommand struct {
	Tags      []string      `json:"tags"` // the IDs of the request and its approvals, in hexadecimal
	Replica   string        `json:"replica"`
	Container string        `json:"container"`
	Timeout   time.Duration `json:"timeout"`
	At        time.Time     `json:"at"`
}

// StartedCommands persists the started commands across restarts. Save must be durable.
type StartedCommands interface {
	Load() ([]StartedCommand, error)
	Save([]StartedCommand) error
}

// startedCommandAge is how long a started command is remembered. It is well beyond the validity of
// the command's tags.
const startedCommandAge = 7 * cluster.RunRequestAge

// commandHistory holds the commands that this node has started. It is safe for concurrent use.
type commandHistory struct {
	store StartedCommands

	mu      sync.Mutex // guards the fields below
	started []StartedCommand
	loaded  bool
}

// loadLocked reads the history, unless it is already in memory.
func (h *commandHistory) loadLocked() (err error) {
	if !h.loaded {
		h.started, err = h.store.Load()
		h.loaded = err == nil
	}
	return err
}

// findLocked returns the command that used one of the tags, or nil.
func (h *commandHistory) findLocked(tags []string) *StartedCommand {
	for i := range h.started {
		if slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(h.started[i].Tags, tag) }) {
			return &h.started[i]
		}
	}
	return nil
}

// usedBy returns the replica that has used one of the command's tags in a container other than the
// given one, or "". It returns "" if the history cannot be read, because record then fails.
func (h *commandHistory) usedBy(c *command, container string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.loadLocked() != nil {
		return ""
	}
	if earlier := h.findLocked(c.tagTexts()); earlier != nil && earlier.Container != container {
		return earlier.Replica
	}
	return ""
}

// record stores that a container is about to start. It returns a *retry.FinalError if another container has
// used one of the command's tags.
func (h *commandHistory) record(c *command, replica, container string, now time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.loadLocked(); err != nil {
		return fmt.Errorf("cannot check whether the command has already run: %w", err)
	}
	switch earlier := h.findLocked(c.tagTexts()); {
	case earlier == nil:
	case earlier.Container == container:
		return nil
	default:
		return &retry.FinalError{Err: errors.New(alreadyStarted)}
	}
	started := slices.DeleteFunc(slices.Clone(h.started), func(s StartedCommand) bool { return now.Sub(s.At) > startedCommandAge })
	started = append(started, StartedCommand{Tags: c.tagTexts(), Replica: replica, Container: container, Timeout: c.Timeout, At: now})
	if err := h.store.Save(started); err != nil {
		return fmt.Errorf("cannot record the start of the command: %w", err)
	}
	h.started = started
	return nil
}

// alreadyStarted is the reason for not starting a command a second time.
const alreadyStarted = "this node has already started a container for this command's tags, and does not repeat it"

// timeoutOf returns the signed time limit of a replica's command, or the default if it is unknown.
func (h *commandHistory) timeoutOf(replica string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	_ = h.loadLocked() // the default applies
	for _, s := range slices.Backward(h.started) {
		if s.Replica == replica {
			return s.Timeout
		}
	}
	return signing.DefaultCommandTimeout
}

func (c *command) tagTexts() []string {
	texts := make([]string, len(c.tags))
	for i, id := range c.tags {
		texts[i] = hex.EncodeToString(id[:])
	}
	return texts
}
