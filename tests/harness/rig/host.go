package rig

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// defaultSocket is the socket of the machine's own engine.
const defaultSocket = "/var/run/docker.sock"

// ErrEngineRunning protects the machine's own engine, because a starting engine flushes Docker's
// iptables chains in its network namespace.
var ErrEngineRunning = errors.New("a second engine would replace the firewall rules of the Docker Engine at " + defaultSocket)

// Host is a node on the machine's own network, used by the demo. Its published ports are reachable
// at 127.0.0.1.
type Host struct {
	Node
	id string
}

// NewHost creates a node without a network namespace or an engine. Call Close to remove it.
func NewHost(ctx context.Context) (*Host, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("create host: %w", err)
	}
	id := newID()
	g, err := newGroup("/" + id + "/host")
	if err != nil {
		return nil, err
	}
	h := &Host{id: id, Node: Node{WireGuard: wireGuardName(id, 0), Space: Space{
		Name: "host", Address: netip.AddrFrom4([4]byte{127, 0, 0, 1}), Dir: filepath.Join(os.TempDir(), id, "host"), group: g,
	}}}
	if err := os.MkdirAll(h.Dir, 0o755); err != nil {
		return nil, errors.Join(fmt.Errorf("create host directory: %w", err), h.Close(ctx))
	}
	return h, nil
}

// StartEngine starts an engine with a bridge and a subnet that nothing else on
// the machine uses. It returns ErrEngineRunning if the machine's own engine is running.
func (h *Host) StartEngine(ctx context.Context) error {
	if NewDocker(defaultSocket).Ping(ctx) == nil {
		return ErrEngineRunning
	}
	subnet, err := freeSubnet(ctx)
	if err != nil {
		return err
	}
	// An interface name has at most 15 characters.
	cfg := EngineConfig{Subnet: subnet, Bridge: "jaco" + h.id[len(h.id)-6:]}
	h.Engine, err = startEngine(ctx, &h.Space, cfg)
	return err
}

// Close kills every process of the node, including its containers, and undoes their changes to the
// machine, including iptables rules.
func (h *Host) Close(ctx context.Context) error {
	var bridges []string
	if h.Engine != nil {
		bridges = h.Engine.bridges(ctx)
	}
	errs := h.kill(ctx)
	if h.Engine != nil {
		errs = errors.Join(errs, h.Engine.host.restore(ctx, bridges))
	}
	return errors.Join(errs, Sweep(ctx, strings.TrimPrefix(h.id, idPrefix)))
}
