package preflight

import (
	"io/fs"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

var (
	ufwDeniesOutgoing = regexp.MustCompile(`(?m)^\s*DEFAULT_OUTPUT_POLICY\s*=\s*"?(?:DROP|REJECT)`)
	// ufwOutgoingTuple matches an outbound allow rule in ufw's user.rules. It captures the protocol, port, destination
	// and interface.
	ufwOutgoingTuple = regexp.MustCompile(
		`(?m)^### tuple ### allow(?:_log(?:-all)?)? (\S+) (\S+) (\S+) \S+ \S+(?: \S+ \S+)? out(_\S+)?(?: .*)?$`)
)

// outgoingRule is a rule of ufw that allows outgoing connections.
type outgoingRule struct {
	protocol, ports, device string
	destination             netip.Prefix
}

// parseOutgoingRules returns the outbound allow rules in the text of ufw's user.rules, which has only IPv4 rules.
func parseOutgoingRules(text string) (rules []outgoingRule) {
	for _, tuple := range ufwOutgoingTuple.FindAllStringSubmatch(text, -1) {
		destination := tuple[3]
		if !strings.Contains(destination, "/") {
			destination += "/32"
		}
		if prefix, err := netip.ParsePrefix(destination); err == nil {
			rules = append(rules, outgoingRule{protocol: tuple[1], ports: tuple[2], destination: prefix, device: tuple[4]})
		}
	}
	return rules
}

func (r outgoingRule) allowsPort(peer netip.Addr, port Port) bool {
	hasProtocol := r.protocol == "any" || r.protocol == port.Protocol
	return hasProtocol && r.destination.Contains(peer) && portListContains(r.ports, port.Address.Port())
}

func (r outgoingRule) allowsPool(pool netip.Prefix) bool {
	coversPool := r.destination.Bits() <= pool.Bits() && r.destination.Contains(pool.Addr())
	allowsAllTCP := r.protocol != "udp" && r.ports == "any"
	return coversPool && allowsAllTCP && r.device == ""
}

// outgoingFindings returns a warning if ufw denies outgoing connections that the node needs. The ingress and the
// healthchecks connect from the host to containers, so such a host fails every request.
func outgoingFindings(host *Host, node *Node) []Finding {
	read := func(name string) string {
		text, _ := fs.ReadFile(host.Files, name) // readUFW reports unreadable rules
		return string(text)
	}
	if !ufwEnabled.MatchString(read("etc/ufw/ufw.conf")) || !ufwDeniesOutgoing.MatchString(read("etc/default/ufw")) {
		return nil
	}
	rules := parseOutgoingRules(read("etc/ufw/user.rules"))
	var targets, commands []string
	reachesPool := slices.ContainsFunc(rules, func(r outgoingRule) bool { return r.allowsPool(node.Pool) })
	if node.Pool.IsValid() && !reachesPool {
		targets = append(targets, "containers, which routes and healthchecks need")
		commands = append(commands, "ufw allow out to "+node.Pool.String())
	}
	for _, port := range node.Ports {
		isBlocked := func(peer netip.Addr) bool {
			return peer.Is4() && !slices.ContainsFunc(rules, func(r outgoingRule) bool { return r.allowsPort(peer, port) })
		}
		if port.From == OtherNodes && slices.ContainsFunc(knownPeers(node), isBlocked) {
			targets = append(targets, portSpec(port)+" of other nodes")
			commands = append(commands, "ufw allow out "+portSpec(port))
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return newFindings("firewall", Warning, strings.Join(commands, " && "),
		"ufw blocks outgoing connections to %s; run", strings.Join(targets, ", and to "))
}
