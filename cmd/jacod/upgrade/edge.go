package upgrade

import (
	"context"
	"time"
)

// edgePollInterval is how often the edge checks whether it must switch versions.
const edgePollInterval = 5 * time.Second

// EnterEdge is like Enter for the edge, which runs the version that Choice.Settled returns.
func (p *Process) EnterEdge() {
	if p.alreadySelected() {
		return
	}
	choice, err := p.Store.Load()
	if err != nil {
		p.Logger.Error("cannot read the selected version; running the installed edge", "error", err)
		return
	}
	choice.Begin(p.Self.Version) // in memory only; jacod persists the change
	if err := p.execVersion(choice.Settled()); err != nil {
		p.Logger.Error("cannot start the selected version", "version", choice.Settled(), "error", err)
	}
}

// FollowEdge waits until the edge should run a different version, calls replace, and returns. It
// also returns when ctx is done.
func (p *Process) FollowEdge(ctx context.Context, replace func()) {
	ticker := time.NewTicker(edgePollInterval)
	defer ticker.Stop()
	for {
		if p.outdated() {
			replace()
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// outdated reports whether the edge should run a different version. It returns false if no Choice
// is stored. An edge that was not started through the installed binary does not know that binary's
// path, so outdated also returns false if the Choice would send such an edge to the installed
// binary.
func (p *Process) outdated() bool {
	choice, err := p.Store.Load()
	switch {
	case err != nil || choice == (Choice{}):
		return false
	case choice.Settled() != "":
		return choice.Settled() != p.Self.Version
	}
	return p.Installed != p.Self
}

// ReplaceEdge execs the version that the edge should run. It returns only on error.
func (p *Process) ReplaceEdge() error {
	choice, err := p.Store.Load()
	if err != nil {
		return err
	}
	if settled := choice.Settled(); settled != "" && settled != p.Installed.Version {
		return p.execVersion(settled)
	}
	return p.Replace()
}
