package preflight

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// access is how far a firewall opens a port.
type access int

const (
	closed     access = iota
	openToSome        // only to certain sources or interfaces
	openToAll
)

// firewall is an active host firewall.
type firewall struct {
	name   string
	access func(Port) access
	// allow returns the command that opens ports to sources, or to all clients if there are no sources.
	allow func(ports []Port, sources []string) string
}

// checkFirewall checks that ufw and firewalld allow the ports that remote clients connect to, and
// that the control port is not public.
func checkFirewall(ctx context.Context, host *Host, node *Node) []Finding {
	ufw, all := readUFW(host)
	firewalld, problems := readFirewalld(ctx, host)
	all = append(all, problems...)
	active := slices.Concat(ufw, firewalld)
	for _, f := range active {
		all = append(all, blockedPortFindings(f, node)...)
	}
	if len(all) == 0 {
		all = newFindings("firewall", OK, "", "neither ufw nor firewalld is active")
	}
	return slices.Concat(all, outgoingFindings(host, node), exposureFindings(node, active))
}

// blockedPortFindings returns the findings for the ports that a firewall blocks. It groups the
// ports by their remote clients (Port.From), with one finding per group, in the order of
// node.Ports. If no port is blocked, it returns one OK finding.
func blockedPortFindings(f firewall, node *Node) []Finding {
	callers, ports := []string{}, map[string][]Port{}
	for _, port := range node.Ports {
		if port.From == "" || f.access(port) != closed {
			continue
		}
		if ports[port.From] == nil {
			callers = append(callers, port.From)
		}
		ports[port.From] = append(ports[port.From], port)
	}
	var all []Finding
	for _, from := range callers {
		var texts, sources []string
		for _, port := range ports[from] {
			texts = append(texts, portSpec(port))
		}
		text := fmt.Sprintf("%s blocks connections from %s to %s", f.name, from, strings.Join(texts, ", "))
		if from == OtherNodes {
			if sources = nodeSources(node); len(sources) == 0 {
				all = append(all, newFindings("firewall", OK, "", "%s; before you add a node, open them to its address (docs/reference/ports.md)", text)...)
				continue
			}
		}
		finding := newFindings("firewall", Warning, f.allow(ports[from], sources), "%s; run", text)
		finding[0].Others = from == OtherNodes
		all = append(all, finding...)
	}
	if len(all) == 0 {
		return newFindings("firewall", OK, "", "%s is active and allows the node's ports", f.name)
	}
	return all
}

// nodeSources returns the sources from which other nodes connect: the private subnet of this node's
// address, and the known members outside that subnet.
func nodeSources(node *Node) []string {
	own := cmp.Or(node.Known, node.Address)
	if node.Server != nil {
		own = cmp.Or(node.Server.Advertised, own)
	}
	var sources []string
	var subnet netip.Prefix
	if at := slices.IndexFunc(node.Networks, func(p netip.Prefix) bool { return p.Contains(own) }); at >= 0 {
		subnet = node.Networks[at]
		sources = append(sources, subnet.String())
	}
	for _, peer := range knownPeers(node) {
		if !subnet.Contains(peer) && !slices.Contains(sources, peer.String()) {
			sources = append(sources, peer.String())
		}
	}
	return sources
}

// knownPeers returns the addresses of the other members, and of the member through which the node will join.
func knownPeers(node *Node) []netip.Addr {
	peers := slices.Clone(node.Peers)
	if node.Server != nil {
		if server, err := netip.ParseAddrPort(node.Server.Address); err == nil {
			peers = append(peers, server.Addr())
		}
	}
	return peers
}

// portSpec formats a port as both firewalls do, such as "80/tcp".
func portSpec(port Port) string { return fmt.Sprintf("%d/%s", port.Address.Port(), port.Protocol) }

var (
	ufwEnabled = regexp.MustCompile(`(?m)^\s*ENABLED\s*=\s*"?yes`)
	ufwAccepts = regexp.MustCompile(`(?m)^\s*DEFAULT_INPUT_POLICY\s*=\s*"?ACCEPT`)
	// ufwTuple matches an inbound allow or limit rule in ufw's user.rules. It captures the protocol,
	// port, source and interface.
	ufwTuple = regexp.MustCompile(`(?m)^### tuple ### (?:allow|limit)(?:_log(?:-all)?)? (\S+) (\S+) \S+ \S+ (\S+)(?: \S+ \S+)? in(_\S+)?(?: .*)?$`)
	// richRule matches a rule of firewalld that opens ports to a source. It captures the ports and
	// the protocol.
	richRule = regexp.MustCompile(`(?m)^\s*rule .*source .* port port="([^"]+)" protocol="([^"]+)".* accept`)
)

// readUFW returns ufw's rules if it is active, or a finding if they cannot be read. It reads ufw's
// files directly, because the ufw command takes a lock and needs most of a second.
func readUFW(host *Host) ([]firewall, []Finding) {
	enabled, err := fs.ReadFile(host.Files, "etc/ufw/ufw.conf")
	if err != nil || !ufwEnabled.Match(enabled) {
		return nil, nil
	}
	if defaults, err := fs.ReadFile(host.Files, "etc/default/ufw"); err == nil && ufwAccepts.Match(defaults) {
		return nil, newFindings("firewall", OK, "", "ufw is active and allows incoming connections by default")
	}
	rules, err := fs.ReadFile(host.Files, "etc/ufw/user.rules")
	if err != nil {
		return nil, newFindings("firewall", Warning, "ufw status", "ufw is active, but its rules cannot be read (%v); to check them, run", err)
	}
	tuples := ufwTuple.FindAllStringSubmatch(string(rules), -1)
	return []firewall{{name: "ufw", allow: allowInUFW, access: func(port Port) access {
		result := closed
		for _, tuple := range tuples {
			protocol, ports, source, device := tuple[1], tuple[2], tuple[3], tuple[4]
			if protocol != "any" && protocol != port.Protocol || !portListContains(ports, port.Address.Port()) {
				continue
			}
			if source == "0.0.0.0/0" && device == "" {
				return openToAll
			}
			result = openToSome
		}
		return result
	}}}, nil
}

func allowInUFW(ports []Port, sources []string) string {
	var commands []string
	for _, port := range ports {
		if len(sources) == 0 {
			commands = append(commands, "ufw allow "+portSpec(port))
		}
		for _, source := range sources {
			commands = append(commands, fmt.Sprintf("ufw allow from %s to any port %d proto %s", source, port.Address.Port(), port.Protocol))
		}
	}
	return strings.Join(commands, " && ")
}

// processRunning reports whether a process with the given name exists.
func processRunning(files fs.FS, name string) bool {
	programs, err := fs.Glob(files, "proc/[0-9]*/comm")
	if err != nil {
		return false
	}
	return slices.ContainsFunc(programs, func(path string) bool {
		program, err := fs.ReadFile(files, path)
		return err == nil && strings.TrimSpace(string(program)) == name
	})
}

// portListContains reports whether a list such as "any", "80", "80,443", "6000:6010" or "6000-6010"
// contains port.
func portListContains(text string, port uint16) bool {
	for part := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(strings.ReplaceAll(part, "-", ":"), ":")
		if !isRange {
			last = first
		}
		from, err := strconv.ParseUint(first, 10, 16)
		to, err2 := strconv.ParseUint(last, 10, 16)
		if part == "any" || err == nil && err2 == nil && uint64(port) >= from && uint64(port) <= to {
			return true
		}
	}
	return false
}

// readFirewalld returns the rules of firewalld's default zone if it is active, or a finding if they
// cannot be read.
func readFirewalld(ctx context.Context, host *Host) ([]firewall, []Finding) {
	if !processRunning(host.Files, "firewalld") { // firewall-cmd would need most of a second to report that firewalld is not running
		return nil, nil
	}
	zone, err := host.Command(ctx, "firewall-cmd", "--list-all")
	if err != nil {
		return nil, newFindings("firewall", Warning, "firewall-cmd --list-all", "firewalld is active, but its rules cannot be listed (%v); to check them, run", err)
	}
	fields := map[string]string{}
	for line := range strings.Lines(zone) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = strings.TrimSpace(value)
	}
	open := func(port Port) bool {
		if fields["target"] == "ACCEPT" {
			return true
		}
		for service := range strings.FieldsSeq(fields["services"]) {
			if service == "http" && portSpec(port) == "80/tcp" || service == "https" && portSpec(port) == "443/tcp" ||
				service == "http3" && portSpec(port) == "443/udp" {
				return true
			}
		}
		for entry := range strings.FieldsSeq(fields["ports"]) {
			ports, protocol, _ := strings.Cut(entry, "/")
			if protocol == port.Protocol && portListContains(ports, port.Address.Port()) {
				return true
			}
		}
		return false
	}
	rules := richRule.FindAllStringSubmatch(zone, -1)
	return []firewall{{name: "firewalld", allow: allowInFirewalld, access: func(port Port) access {
		if open(port) {
			return openToAll
		}
		for _, rule := range rules {
			if rule[2] == port.Protocol && portListContains(rule[1], port.Address.Port()) {
				return openToSome
			}
		}
		return closed
	}}}, nil
}

func allowInFirewalld(ports []Port, sources []string) string {
	command := "firewall-cmd --permanent"
	for _, port := range ports {
		if len(sources) == 0 {
			command += " --add-port=" + portSpec(port)
		}
		for _, source := range sources {
			family := "ipv4"
			if strings.Contains(source, ":") {
				family = "ipv6"
			}
			command += fmt.Sprintf(" --add-rich-rule='rule family=%s source address=%s port port=%d protocol=%s accept'",
				family, source, port.Address.Port(), port.Protocol)
		}
	}
	return command + " && firewall-cmd --reload"
}
