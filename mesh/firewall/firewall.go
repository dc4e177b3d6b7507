// Package firewall maintains the nftables table "inet jaco", which controls access to containers.
//
//   - The table is a pure function of a Config. Every update is one transaction, which either
//     replaces the table or changes only set elements. There is never a moment without rules.
//   - After each write the whole table is read back and compared: chains with their hook, priority
//     and policy, rules in order, and sets with all elements. Set succeeds only if nothing differs.
//   - Isolation is enforced on the receiving node, based on the source address and the destination
//     bridge. The sending node enforces it too.
//   - Rules refer to sets and never to individual bridges, so the number of rules is constant. The
//     sets are hash tables (see PieceBits), so the cost per packet does not depend on the number of
//     networks. The exception is Reach.Prefixes, whose rules only the packets of previews pass.
//   - Other tables are never modified, and their contents never affect this one. In nftables a drop
//     in any table is final but an accept is not. This table therefore drops forbidden traffic and
//     ignores unrelated traffic.
//
// The package uses netlink directly and does not need the nft program. It operates in the network
// namespace of the thread that first calls it.
package firewall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Options configures a Firewall.
type Options struct {
	Logger *slog.Logger
}

// Firewall maintains the table. It is safe for concurrent use.
type Firewall struct {
	logger *slog.Logger
	port   atomic.Uint32 // netlink port of the connection in f.link, which identifies this Firewall's own changes

	mu         sync.Mutex // guards the fields below
	link       *link      // nil before first use and after an error
	last       *Table     // the table that Set last wrote or verified, or nil
	generation uint64
}

// Result is the outcome of Set.
type Result struct {
	// Generation is the number of changes that this Firewall has made.
	Generation uint64
	Changed    bool
	// Drift has one line for each external change since the previous Set, up to 40 per comparison.
	// It is also filled when Set fails.
	Drift []string
}

// ErrNothingSet is returned by Check before the first successful Set.
var ErrNothingSet = errors.New("no rules were set yet")

// setAttempts is the maximum number of writes in one Set. Another program may change the table
// between the write and the read-back.
const setAttempts = 3

// New returns a Firewall. It does not touch the kernel until it is used.
func New(options Options) *Firewall {
	logger := options.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return &Firewall{logger: logger}
}

// Set makes the kernel's table match config. It returns nil only after it has read the table back
// and found no difference. It does not write if the table is already correct or if config is
// invalid. With 1,000 networks it takes tens of milliseconds.
func (f *Firewall) Set(ctx context.Context, config Config) (Result, error) {
	if err := config.Validate(); err != nil {
		return Result{Generation: f.Generation()}, fmt.Errorf("firewall configuration: %w", err)
	}
	want := Render(config)
	f.mu.Lock()
	defer f.mu.Unlock()
	var result Result
	err := f.convergeLocked(ctx, &want, &result)
	result.Generation = f.generation
	return result, err
}

// convergeLocked repeats stepLocked until the table is correct or the attempts run out.
func (f *Firewall) convergeLocked(ctx context.Context, want *Table, result *Result) error {
	var failed error
	for attempt := 0; ; attempt++ {
		var left *difference
		err := f.withLink(ctx, func(l *link) (err error) {
			left, err = f.stepLocked(l, want, result, attempt < setAttempts)
			return err
		})
		switch {
		case err == nil && left.clean():
			f.last = want
			return nil
		case err != nil && (attempt == setAttempts || isPermanent(err)):
			return err
		case attempt == setAttempts && failed != nil:
			return failed
		case attempt == setAttempts:
			return fmt.Errorf("table inet %s differs immediately after it was written; check whether another program changes it: %s", tableName, left.lines[0])
		}
		failed = err // possibly a conflict with another program's transaction, so retry
	}
}

// stepLocked reads the kernel's table and compares it with the desired table. If the tables differ
// and the parameter write is true, it makes one attempt to correct the kernel's table. It returns
// the difference that it found before writing.
func (f *Firewall) stepLocked(l *link, want *Table, result *Result, write bool) (*difference, error) {
	have, err := l.read()
	if err != nil {
		return nil, err
	}
	left := compare(want, have)
	f.recordDriftLocked(want, have, left, result)
	if left.clean() || !write {
		return left, nil
	}
	if left.structure {
		err = l.replace(want, have.exists)
	} else {
		err = l.updateElements(want, left.elements)
	}
	switch {
	case err != nil && have.owner != 0:
		return nil, fmt.Errorf("table inet %s belongs to another program (netlink port %d): %w", tableName, have.owner, err)
	case err != nil:
		return nil, fmt.Errorf("write table inet %s: %w", tableName, err)
	}
	f.last = want
	f.generation++
	result.Changed = true
	return left, nil
}

// isPermanent reports whether retrying after err is pointless.
func isPermanent(err error) bool {
	return errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES) || errors.Is(err, unix.EOPNOTSUPP) ||
		errors.Is(err, unix.ETIMEDOUT) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// recordDriftLocked adds the external changes to result.Drift. These are the differences between
// the kernel's table and the table that Set last wrote or verified.
func (f *Firewall) recordDriftLocked(want *Table, have *snapshot, difference *difference, result *Result) {
	if f.last == nil {
		return
	}
	if f.last != want { // otherwise the caller's comparison can be reused
		difference = compare(f.last, have)
	}
	if difference.clean() {
		return
	}
	for _, line := range difference.text() {
		if !slices.Contains(result.Drift, line) {
			result.Drift = append(result.Drift, line)
		}
	}
}

// withLink calls fn with the netlink connection. It opens the connection if needed, and closes the
// connection after an error.
func (f *Firewall) withLink(ctx context.Context, fn func(*link) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if f.link == nil {
		l, err := openLink()
		if err != nil {
			return err
		}
		f.link = l
		f.port.Store(l.port)
	}
	usable := f.link.bindContext(ctx)
	err := fn(f.link)
	if err == nil && usable() {
		return nil
	}
	if broken := f.closeLocked(); broken != nil {
		f.logger.Debug("cannot close netlink", "error", broken)
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

func (f *Firewall) closeLocked() error {
	if f.link == nil {
		return nil
	}
	err := f.link.close()
	f.link = nil
	return err
}

// Check returns a line for each difference between the kernel's table and the result of the last
// Set. It changes nothing.
func (f *Firewall) Check(ctx context.Context) (drift []string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last == nil {
		return nil, ErrNothingSet
	}
	err = f.withLink(ctx, func(l *link) error {
		have, err := l.read()
		if err != nil {
			return err
		}
		drift = compare(f.last, have).text()
		return nil
	})
	return drift, err
}

// Generation returns the number of changes that this Firewall has made to the table.
func (f *Firewall) Generation() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.generation
}

// CleanUp deletes the table, even if another process created it. It is idempotent.
func (f *Firewall) CleanUp(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = nil
	err := f.withLink(ctx, (*link).remove)
	switch {
	case errors.Is(err, unix.ENOENT): // the table does not exist
		return nil
	case err != nil:
		return fmt.Errorf("remove table inet %s: %w", tableName, err)
	}
	f.generation++
	return nil
}

// Close closes the netlink connection and leaves the table in place. The Firewall reconnects if it
// is used again.
func (f *Firewall) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closeLocked()
}
