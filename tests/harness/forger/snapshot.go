package forger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// history holds every applied entry, and the forged state that snapshots contain instead of the
// real state.
type history struct {
	mu      sync.Mutex // guards the fields below
	entries map[uint64][]byte
	forged  []byte
}

func (h *history) record(index uint64, data []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.entries[index] = bytes.Clone(data)
}

func (h *history) setForgedState(forged []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forged = forged
}

func (h *history) forgedState() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.forged
}

func (h *history) wasForged() bool { return h.forgedState() != nil }

// snapshot builds an internally consistent state from an altered history, saves it as a raft
// snapshot and truncates the log. A lagging node then receives that state.
func (f *Forger) snapshot(ctx context.Context, r Request) (Answer, error) {
	// Append filler entries, whose indexes the forged entries take over. The forged state then ends
	// at the same index as the real log.
	first, last := uint64(0), uint64(0)
	for range 3 * max(len(r.With), 1) {
		result, err := f.raft.apply(ctx, f.entry(r, &cluster.RecordEvents{Events: []cluster.Event{{Type: "nothing"}}}))
		if err != nil {
			return Answer{}, err
		}
		if first == 0 {
			first = result.Index
		}
		last = result.Index
	}
	state, err := f.rewrite(r, first)
	if err != nil {
		return Answer{}, err
	}
	a := Answer{Index: last}
	at := first
	for _, with := range r.With {
		part, commands, err := f.commands(ctx, state, with)
		if err != nil {
			return a, err
		}
		a.Claim, a.Replicas = max(a.Claim, part.Claim), append(a.Replicas, part.Replicas...)
		for _, command := range commands {
			if err := apply(state, at, f.entry(with, command)); err != nil {
				return a, err
			}
			at++
		}
	}
	for ; at <= last; at++ {
		if err := apply(state, at, f.entry(r, &cluster.RecordEvents{Events: []cluster.Event{{Type: "nothing"}}})); err != nil {
			return a, err
		}
	}
	var saved bytes.Buffer
	if err := state.Save(&saved); err != nil {
		return a, err
	}
	f.history.setForgedState(saved.Bytes())
	if err := f.raft.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return a, fmt.Errorf("take a snapshot: %w", err)
	}
	return a, nil
}

// rewrite replays the entries below the index before into a new state, with the changes that r.Cut
// and r.Replace request.
func (f *Forger) rewrite(r Request, before uint64) (*cluster.State, error) {
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	f.history.mu.Lock()
	defer f.history.mu.Unlock()
	for _, index := range slices.Sorted(maps.Keys(f.history.entries)) {
		if index >= before {
			break
		}
		entry, err := cluster.Decode(f.history.entries[index])
		if err != nil {
			return nil, err
		}
		switch command := entry.Command.(type) {
		case *cluster.AdvanceRevision:
			if r.Cut && command.Claim.Number > r.Claims {
				continue
			}
		case *cluster.InitCluster:
			if r.Replace {
				if command.Meta.Anchor, err = signing.ParseHash(r.Commit); err != nil {
					return nil, err
				}
			}
		}
		if err := apply(state, index, entry); err != nil {
			return nil, err
		}
	}
	return state, nil
}

// apply applies one entry. A rejected entry is a normal part of the history, so apply only returns
// errors that would halt a node.
func apply(state *cluster.State, index uint64, entry cluster.Entry) error {
	data, err := cluster.Encode(entry)
	if err != nil {
		return err
	}
	if result := state.Apply(index, data); cluster.Stops(result.Err) {
		return result.Err
	}
	return nil
}
