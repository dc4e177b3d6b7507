package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	nodeaddress "github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// PreflightInput builds the input of the preflight checks from the configuration and the data
// directory.
func PreflightInput(settings config.Config, addresses func() ([]host.Address, error)) preflight.Node {
	node := preflight.Node{
		ConfigFile: nodeaddress.ConfigFile(settings), Unloaded: settings.Source.Changed(), Engine: settings.Engine, Interface: settings.WireGuard.Interface,
		DataDir: settings.DataDir, Ports: portsToCheck(settings), Pool: poolOrDefault(netip.Prefix{}),
	}
	node.Data = datadir.CheckFormat(settings.DataDir, settings.Version)
	here, err := addresses()
	node.AddressProblem = err
	usable := host.Usable(settings, here)
	for _, a := range usable {
		if !host.IsPublic(a.Address) && a.Network.IsValid() && !a.Network.IsSingleIP() {
			node.Networks = append(node.Networks, a.Network)
		}
		if listen := listenAddress(settings.Listen).Addr(); host.IsPublic(a.Address) && (listen.IsUnspecified() || listen == a.Address) {
			node.Public = append(node.Public, a.Address)
		}
	}
	if settings.AdvertiseAddress != "" {
		node.Address, node.AddressProblem = host.Advertised(settings, here)
	} else if candidates := host.Candidates(settings, here); len(candidates) > 0 {
		node.Address = candidates[0].Address
		for _, other := range candidates[1:] {
			node.Alternatives = append(node.Alternatives, other.Address)
		}
	} else if err == nil {
		node.AddressProblem = fmt.Errorf("%w: bring the network up, or set advertise_address in %s", host.ErrNoAddress, node.ConfigFile)
	}
	info, err := datadir.LoadMembership(settings.DataDir)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			node.Data = cmp.Or(node.Data, err)
		}
		return withForwarded(node, node.Address, here)
	}
	for _, peer := range info.Peers {
		if at, err := netip.ParseAddrPort(peer.Address); err == nil && peer.Name != info.Node {
			node.Peers = append(node.Peers, at.Addr())
		}
	}
	if known, err := netip.ParseAddrPort(info.Address); err == nil {
		node.Known = known.Addr()
		// An advertised address behind NAT is not on any local interface.
		behindNAT := node.Address == node.Known || settings.AdvertiseAddress == "" && !info.LocalAddress
		node.Here = behindNAT || nodeaddress.IsAmong(here, node.Known)
	}
	// The edge's saved state determines the part of the pool that the node cuts off.
	node.Pool, node.Fixed = netip.Prefix{}, true
	var kept edgestate.State
	if data, err := os.ReadFile(filepath.Join(settings.DataDir, datadir.EdgeDirectory, datadir.EdgeStateFile)); err == nil && json.Unmarshal(data, &kept) == nil {
		kept.Pool = poolOrDefault(kept.Pool)
		node.Pool = kept.ReservedRange()
	}
	return withForwarded(node, node.Known, here)
}

// withForwarded adds the node's advertised address to node.Public, if NAT forwards it from the internet.
func withForwarded(node preflight.Node, address netip.Addr, here []host.Address) preflight.Node {
	if host.IsPublic(address) && !nodeaddress.IsAmong(here, address) && !slices.Contains(node.Public, address) {
		node.Public = append(node.Public, address)
	}
	return node
}

// portsToCheck returns the ports that a node listens on.
func portsToCheck(config config.Config) []preflight.Port {
	const others, clients = preflight.OtherNodes, "clients"
	ports := []preflight.Port{
		{Setting: "listen", Need: preflight.Fault, For: "the control port", Control: true, From: others, Protocol: "tcp", Address: listenAddress(config.Listen)},
		{Setting: "wireguard.port", Need: preflight.Fault, For: "WireGuard", From: others, Protocol: "udp", Address: anyAddress(uint16(config.WireGuard.Port))},
		{Setting: "http_listen", Need: preflight.Warning, For: "health, metrics and the webhook", Protocol: "tcp", Address: listenAddress(config.HTTPListen)},
	}
	if address := config.Webhook.Listen; address != "" {
		ports = append(ports, preflight.Port{Setting: "webhook.listen", Need: preflight.Warning, For: "the webhook",
			From: "the git host", Protocol: "tcp", Address: listenAddress(address)})
	}
	for _, port := range []preflight.Port{
		{Protocol: "tcp", Address: anyAddress(80)}, {Protocol: "tcp", Address: anyAddress(443)}, {Protocol: "udp", Address: anyAddress(443)},
	} {
		port.Need, port.For, port.From = preflight.Warning, "a route with a domain", clients
		port.Shared = true
		ports = append(ports, port)
	}
	return ports
}

func anyAddress(port uint16) netip.AddrPort { return netip.AddrPortFrom(netip.IPv4Unspecified(), port) }

// listenAddress parses a validated setting such as ":7000".
func listenAddress(setting string) netip.AddrPort {
	host, port, err := net.SplitHostPort(setting)
	if err != nil {
		return netip.AddrPort{}
	}
	at, err := netip.ParseAddrPort(net.JoinHostPort(cmp.Or(host, "0.0.0.0"), port))
	if err != nil {
		return netip.AddrPort{}
	}
	return at
}

const (
	// preflightRetryInterval is the time between preflight checks while status shows a finding for
	// this machine. preflightInterval applies at all other times.
	preflightRetryInterval = time.Minute
	preflightInterval      = 10 * time.Minute
	preflightBootInterval  = 5 * time.Second
)

// watchPreflight runs the preflight checks periodically, and logs each finding once. It stores the
// findings that concern the cluster in d.findings, for the heartbeat.
func (d *Node) watchPreflight(ctx context.Context) {
	logged := map[preflight.Finding]bool{}
	for first := true; ; first = false {
		findings := d.machine.Check(ctx, PreflightInput(d.config, d.machine.Addresses))
		if ctx.Err() != nil {
			return
		}
		for _, f := range findings {
			if f.Level == preflight.OK || logged[f] {
				continue
			}
			level := slog.LevelInfo
			if f.Level == preflight.Fault {
				level = slog.LevelWarn
			}
			logged[f] = true
			d.logger.Log(ctx, level, "found a problem with this machine; fix it, then run jaco bootstrap check", "check", f.Check, "reason", f.String())
		}
		text, delay := preflight.ForOthers(findings), preflightInterval
		d.findings.Store(&text)
		if text != "" {
			delay = preflightRetryInterval
		}
		if text != "" && first { // after a boot, the check may have raced with the start of the edge
			delay = preflightBootInterval
		}
		if !wait.Sleep(ctx, delay) {
			return
		}
	}
}

// requirePreflight runs the preflight checks. It returns an error if a node cannot run on this
// machine, and otherwise the warnings for the operator. The address pool is checked separately.
func (d *Node) requirePreflight(ctx context.Context, address netip.Addr) (notes []string, err error) {
	settings := d.config
	settings.AdvertiseAddress = address.String()
	node := PreflightInput(settings, d.machine.Addresses)
	node.Pool = netip.Prefix{}
	findings := slices.Clone(d.machine.Check(ctx, node))
	for i := range findings {
		// The engine may start later. Until then, status shows it as unreachable.
		if f := &findings[i]; f.Check == "engine" && f.Level == preflight.Fault {
			f.Level = preflight.Warning
		}
	}
	if err := preflight.Err(findings); err != nil {
		return nil, fmt.Errorf("this machine cannot run a node; fix these problems, then verify with `jaco bootstrap check`:\n%w", err)
	}
	for _, f := range findings {
		if f.Level == preflight.Warning {
			notes = append(notes, "Warning ("+f.Check+"): "+f.String())
		}
	}
	return notes, nil
}

// poolOrDefault returns pool, or the default pool if it is unset.
func poolOrDefault(pool netip.Prefix) netip.Prefix {
	if !pool.IsValid() {
		return cluster.DefaultPool()
	}
	return pool
}

// choosePool returns the address pool for a new cluster, and lines that describe it for the operator.
// Without a requested pool it takes the default, or a free pool if the default contains addresses that
// this host or the repository uses.
func (d *Node) choosePool(ctx context.Context, asked netip.Prefix, repository string) (pool netip.Prefix, note []string, err error) {
	pool = poolOrDefault(asked)
	if err := cluster.CheckPool(pool); err != nil {
		return pool, nil, err
	}
	find := conflictFinder(d.machine.Routes).withGitHost(ctx, repository)
	err = find.requireFree(pool, "choose another range with --pool")
	if err == nil {
		return pool, poolLines(pool), nil
	}
	free, found := preflight.FreePool(find)
	switch {
	case !found:
		return pool, nil, err
	case asked.IsValid():
		return pool, nil, fmt.Errorf("%w, such as %s", err, free)
	}
	conflicts, _ := find(pool) // requireFree has reported any error
	return free, append(poolLines(free), fmt.Sprintf("The default pool %s overlaps %s.", pool, strings.Join(conflicts, ", "))), nil
}

// checkRoutes returns an error if the range contains addresses that this host uses.
func (d *Node) checkRoutes(pool netip.Prefix, advice string) error {
	return conflictFinder(d.machine.Routes).requireFree(pool, advice)
}
