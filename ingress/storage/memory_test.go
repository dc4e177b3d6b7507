package storage

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"time"
)

// memory is an in-memory Backend with a fake clock. Several Storages can share it.
type memory struct {
	mu      sync.Mutex // guards the fields below
	changed chan struct{}
	values  map[string]Value
	locks   map[string]uint64 // tokens by lock name
	done    map[RequestID]bool
	token   uint64
	now     time.Time
	away    bool
	// drop is the number of upcoming responses to lose.
	drop   int
	writes int // number of writes applied
}

var _ Backend = (*memory)(nil)

var epoch = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func newMemory() *memory {
	return &memory{changed: make(chan struct{}), values: map[string]Value{}, locks: map[string]uint64{}, done: map[RequestID]bool{}, now: epoch}
}

// set calls change under the lock and wakes all waiters.
func (m *memory) set(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	close(m.changed)
	m.changed = make(chan struct{})
}

// wait waits until the backend is available. The caller must hold mu.
func (m *memory) wait(ctx context.Context) error {
	for m.away {
		changed := m.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		m.mu.Lock()
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", ErrAway, ctx.Err())
		}
	}
	return nil
}

// respond returns err, or ErrAway if the response is to be dropped. The caller must hold mu.
func (m *memory) respond(err error) error {
	if m.drop > 0 {
		m.drop--
		return ErrAway
	}
	return err
}

func (m *memory) entries() []Entry {
	var out []Entry
	for key, v := range m.values {
		out = append(out, Entry{Key: key, Modified: v.Modified, Size: int64(len(v.Data))})
	}
	return out
}

func (m *memory) Load(_ context.Context, key string) (Value, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.away {
		return Value{}, ErrAway
	}
	v, found := m.values[key]
	if !found {
		return Value{}, fs.ErrNotExist
	}
	return v, nil
}

func (m *memory) List(_ context.Context, path string, recursive bool) ([]Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.away {
		return nil, ErrAway
	}
	return list(m.entries(), path, recursive)
}

func (m *memory) Stat(_ context.Context, key string) (Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.away {
		return Entry{}, ErrAway
	}
	return stat(m.entries(), key)
}

func (m *memory) Write(ctx context.Context, c Change) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.wait(ctx); err != nil {
		return err
	}
	if m.done[c.Request] {
		return m.respond(nil)
	}
	m.done[c.Request] = true
	m.writes++
	if c.Delete {
		for key := range m.values {
			if key == c.Key || len(key) > len(c.Key) && key[:len(c.Key)+1] == c.Key+"/" {
				delete(m.values, key)
			}
		}
		return m.respond(nil)
	}
	m.now = m.now.Add(time.Millisecond)
	m.values[c.Key] = Value{Data: c.Value, Modified: m.now}
	return m.respond(nil)
}

// Lock returns token 0 if the caller had to wait for a lock whose name starts with "order".
func (m *memory) Lock(ctx context.Context, w Wish) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for waited := false; ; waited = true {
		if err := m.wait(ctx); err != nil {
			return 0, err
		}
		held := m.locks[w.Lock]
		switch {
		case w.Release != 0:
			if held == w.Release {
				delete(m.locks, w.Lock)
				close(m.changed)
				m.changed = make(chan struct{})
			}
			return 0, m.respond(nil)
		case held != 0 && m.done[w.Request]:
			return held, m.respond(nil)
		case held == 0 && waited && strings.HasPrefix(w.Lock, "order"):
			return 0, nil
		case held == 0:
			m.token++
			m.done[w.Request], m.locks[w.Lock] = true, m.token
			return m.token, m.respond(nil)
		case w.Try:
			return 0, ErrHeld
		}
		changed := m.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		m.mu.Lock()
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
}
