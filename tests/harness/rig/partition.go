package rig

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// networkFaults describes the current network faults on the LAN.
type networkFaults struct {
	group      map[*Node]int // nodes in different groups cannot reach each other
	isolated   []*Node       // nodes that are cut off completely
	udpBlocked [][2]*Node    // pairs of nodes between which UDP is dropped
	oneWay     [][2]*Node    // senders and receivers between which IP packets are dropped
}

// Partition splits the LAN so that nodes in different groups cannot reach each other. Nodes that
// are not listed, including nodes added later, form one additional group. All groups can still
// reach the LAN's servers. A new partition replaces the previous one, but isolated nodes stay
// isolated.
//
// The bridge drops the frames. No link goes down and no connection is reset, so data that is sent
// during the partition arrives after Heal if the sender is still retransmitting it.
func (r *Rig) Partition(ctx context.Context, groups ...[]*Node) error {
	assigned := map[*Node]int{}
	for i, group := range groups {
		for _, node := range group {
			if _, twice := assigned[node]; twice {
				return fmt.Errorf("partition: %s is in two groups", node.Name)
			}
			assigned[node] = i + 1 // 0 is the group of unlisted nodes
		}
	}
	r.faults.group = assigned
	return r.applyFaults(ctx)
}

// Isolate cuts a node off from all other nodes and from the LAN's servers, until Heal is called.
func (r *Rig) Isolate(ctx context.Context, node *Node) error {
	if !slices.Contains(r.faults.isolated, node) {
		r.faults.isolated = append(r.faults.isolated, node)
	}
	return r.applyFaults(ctx)
}

// BlockUDP drops UDP in both directions between two nodes until Heal is called, like a
// misconfigured firewall. TCP is not affected.
func (r *Rig) BlockUDP(ctx context.Context, a, b *Node) error {
	r.faults.udpBlocked = append(r.faults.udpBlocked, [2]*Node{a, b})
	return r.applyFaults(ctx)
}

// BlockOneWay drops all IP packets from one node to another until Heal is called. Packets in the
// opposite direction still arrive.
func (r *Rig) BlockOneWay(ctx context.Context, from, to *Node) error {
	r.faults.oneWay = append(r.faults.oneWay, [2]*Node{from, to})
	return r.applyFaults(ctx)
}

// Heal undoes Partition, Isolate, BlockUDP and BlockOneWay.
func (r *Rig) Heal(ctx context.Context) error {
	r.faults = networkFaults{}
	return r.applyFaults(ctx)
}

// applyFaults installs the nftables rules for r.faults in one transaction.
func (r *Rig) applyFaults(ctx context.Context) error {
	cmd := r.LAN.NetNS.Command(ctx, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(r.faults.rules(r.Nodes))
	if _, err := output(cmd); err != nil {
		return fmt.Errorf("apply LAN faults: %w", err)
	}
	return nil
}

// rules returns an nft script that replaces the LAN bridge's table. The rules match ports by name,
// so they still apply after PowerOn has recreated a node's port.
func (s networkFaults) rules(nodes []*Node) string {
	var b strings.Builder
	// Add the table first, because deleting a missing table is an error.
	b.WriteString("add table bridge rig\ndelete table bridge rig\n")
	var pairs []string
	for _, from := range nodes {
		for _, to := range nodes {
			if s.group[from] != s.group[to] {
				pairs = append(pairs, fmt.Sprintf("%q . %q", from.port(), to.port()))
			}
		}
	}
	var ports []string
	for _, node := range s.isolated {
		ports = append(ports, fmt.Sprintf("%q", node.port()))
	}
	var udpBlocked []string
	for _, pair := range s.udpBlocked {
		a, b := pair[0].port(), pair[1].port()
		udpBlocked = append(udpBlocked, fmt.Sprintf("%q . %q, %q . %q", a, b, b, a))
	}
	if len(pairs) == 0 && len(ports) == 0 && len(udpBlocked) == 0 && len(s.oneWay) == 0 {
		return b.String()
	}
	b.WriteString("table bridge rig {\n")
	chain := func(hook string, rules ...string) {
		fmt.Fprintf(&b, "\tchain %s {\n\t\ttype filter hook %s priority 0\n", hook, hook)
		for _, rule := range rules {
			fmt.Fprintf(&b, "\t\t%s drop\n", rule)
		}
		b.WriteString("\t}\n")
	}
	var forward, in, out []string
	if len(pairs) > 0 {
		forward = append(forward, "iifname . oifname { "+strings.Join(pairs, ", ")+" }")
	}
	if len(udpBlocked) > 0 {
		forward = append(forward, "ether type ip meta l4proto udp iifname . oifname { "+strings.Join(udpBlocked, ", ")+" }")
	}
	for _, pair := range s.oneWay {
		forward = append(forward, fmt.Sprintf("ether type ip iifname %q oifname %q", pair[0].port(), pair[1].port()))
	}
	if len(ports) > 0 {
		set := " { " + strings.Join(ports, ", ") + " }"
		forward = append(forward, "iifname"+set, "oifname"+set)
		in, out = []string{"iifname" + set}, []string{"oifname" + set}
	}
	chain("forward", forward...)
	chain("input", in...)
	chain("output", out...)
	b.WriteString("}\n")
	return b.String()
}
