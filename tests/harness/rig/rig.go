package rig

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// Config holds the options of a Rig. The zero value gives one node with an engine.
type Config struct {
	// Nodes is the initial number of nodes; 0 means 1. A rig can have at most 40 nodes, including
	// those added later.
	Nodes int
	// Engine applies to every node; Subnet is chosen per node.
	Engine EngineConfig
	// EngineOf, if set, adjusts the engine configuration of one node. Nodes are numbered from 1. It
	// is called concurrently for different nodes.
	EngineOf func(number int, config *EngineConfig)
	// NoEngine creates nodes without engines.
	NoEngine bool
}

// maxNodes limits the size of a rig, because each node needs its own /16.
const maxNodes = 40

// Rig is a LAN with nodes. Its methods are not safe for concurrent use, but methods of different
// nodes may be called concurrently.
type Rig struct {
	// ID is the prefix of the rig's namespace, cgroup and directory names.
	ID string
	// Dir holds a directory per node.
	Dir   string
	LAN   *LAN
	Nodes []*Node

	cfg    Config
	group  *group
	faults networkFaults
}

// LAN is the network that connects the nodes. It is a namespace with a bridge, which has its own
// address for servers such as git. It has no route to the outside, so connections to the internet
// fail immediately.
type LAN struct {
	Space
}

// idPrefix is the prefix of every rig ID. The value of RunEnv follows it, so that the leftovers of
// different runs can be distinguished.
const idPrefix = "jaco-"

// RunEnv is the environment variable that holds the ID of a suite run. The suite runner sets it,
// and passes the ID to Sweep afterwards.
const RunEnv = "JACO_RIG_RUN"

// lanPrefix is outside the mesh's default pool, 10.64.0.0/10, because the mesh checks its pool for
// overlaps with the host's routes.
var lanPrefix = netip.MustParsePrefix("10.190.0.0/24")

// lanAddress is the bridge's address, where servers listen. Node addresses start at 10.190.0.1.
var lanAddress = netip.MustParseAddr("10.190.0.254")

// lanMAC is the bridge's fixed MAC address. By default a bridge uses the lowest MAC address of
// its ports, which can change when a node is added. Open connections to the LAN's servers would
// then stall until the nodes refresh their ARP caches.
const lanMAC = "02:00:0a:be:00:fe"

// New creates a LAN and its nodes, and starts their engines in parallel. The caller must Close the
// rig. If New fails, it removes everything that it created.
func New(ctx context.Context, cfg Config) (*Rig, error) {
	if cfg.Nodes == 0 {
		cfg.Nodes = 1
	}
	if cfg.Nodes < 0 || cfg.Nodes > maxNodes {
		return nil, fmt.Errorf("create rig: %d nodes: want 1 to %d", cfg.Nodes, maxNodes)
	}
	if err := Missing(); err != nil {
		return nil, fmt.Errorf("create rig: %w", err)
	}
	id := newID()
	g, err := newGroup("/" + id)
	if err != nil {
		return nil, err
	}
	r := &Rig{ID: id, Dir: filepath.Join(os.TempDir(), id), cfg: cfg, group: g}
	if err := r.build(ctx, cfg); err != nil {
		return nil, errors.Join(err, r.Close(context.WithoutCancel(ctx)))
	}
	return r, nil
}

func newID() string {
	var b [3]byte
	_, _ = rand.Read(b[:]) // never fails
	id := hex.EncodeToString(b[:])
	if run := os.Getenv(RunEnv); run != "" {
		id = run + "-" + id
	}
	return idPrefix + id
}

func (r *Rig) build(ctx context.Context, cfg Config) error {
	r.LAN = &LAN{}
	r.LAN.setNames(r, "lan", lanAddress)
	if err := r.LAN.create(ctx); err != nil {
		return err
	}
	for _, line := range []string{
		"link add br0 address " + lanMAC + " type bridge", fmt.Sprintf("addr add %s/%d dev br0", lanAddress, lanPrefix.Bits()), "link set br0 up",
	} {
		if err := r.LAN.NetNS.ip(ctx, line); err != nil {
			return err
		}
	}
	// Bridged frames between nodes must bypass iptables in the LAN's namespace. The error is
	// ignored because the setting only exists if br_netfilter is loaded.
	_ = r.LAN.NetNS.setSysctl("net/bridge/bridge-nf-call-iptables", "0")

	started := make(chan error, cfg.Nodes)
	for range cfg.Nodes {
		node, err := r.makeNode(ctx)
		if err != nil {
			return err
		}
		go func() { started <- r.startEngine(ctx, node) }()
	}
	var errs error
	for range cfg.Nodes {
		errs = errors.Join(errs, <-started)
	}
	return errs
}

// Node returns the first node.
func (r *Rig) Node() *Node { return r.Nodes[0] }

// Close kills every process of the rig and removes its mounts, namespaces, links, cgroups and
// directories.
func (r *Rig) Close(ctx context.Context) error {
	spaces := make([]*Space, 0, len(r.Nodes)+1)
	for _, n := range r.Nodes {
		spaces = append(spaces, &n.Space)
	}
	if r.LAN != nil {
		spaces = append(spaces, &r.LAN.Space)
	}
	errs := thawUnder(r.Dir)
	for _, s := range spaces {
		errs = errors.Join(errs, s.kill(ctx))
	}
	return errors.Join(errs, Sweep(ctx, strings.TrimPrefix(r.ID, idPrefix)))
}
