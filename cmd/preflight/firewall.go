package preflight

import (
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// checkFirewall checks that ufw and firewalld allow the ports that remote clients connect to.
func checkFirewall(ctx context.Context, host *Host, node *Node) []Finding {
	all := append(checkUFW(host, node), checkFirewalld(ctx, host, node)...)
	if len(all) == 0 {
		return newFindings("firewall", OK, "", "neither ufw nor firewalld is active")
	}
	return all
}

// portAllowed reports whether a firewall allows incoming connections to port.
type portAllowed func(port Port) bool

// blockedPortFindings returns the findings for the ports that a firewall blocks. It groups the
// ports by their remote clients (Port.From), with one finding per group, in the order of
// node.Ports. If no port is blocked, it returns one OK finding.
func blockedPortFindings(name string, node *Node, open portAllowed, command func(ports []Port) string) []Finding {
	callers, ports := []string{}, map[string][]Port{}
	for _, port := range node.Ports {
		if port.From == "" || open(port) {
			continue
		}
		if ports[port.From] == nil {
			callers = append(callers, port.From)
		}
		ports[port.From] = append(ports[port.From], port)
	}
	var all []Finding
	for _, from := range callers {
		var texts []string
		for _, port := range ports[from] {
			texts = append(texts, portSpec(port))
		}
		finding := newFindings("firewall", Warning, command(ports[from]), "%s blocks connections from %s to %s; run", name, from, strings.Join(texts, ", "))
		finding[0].Others = from == OtherNodes
		all = append(all, finding...)
	}
	if len(all) == 0 {
		return newFindings("firewall", OK, "", "%s is active and allows the node's ports", name)
	}
	return all
}

// portSpec formats a port as both firewalls do, such as "80/tcp".
func portSpec(port Port) string { return fmt.Sprintf("%d/%s", port.Address.Port(), port.Protocol) }

var (
	ufwEnabled = regexp.MustCompile(`(?m)^\s*ENABLED\s*=\s*"?yes`)
	ufwAccepts = regexp.MustCompile(`(?m)^\s*DEFAULT_INPUT_POLICY\s*=\s*"?ACCEPT`)
	// ufwTuple matches an inbound allow or limit rule in ufw's user.rules. It captures the action,
	// protocol and port.
	ufwTuple = regexp.MustCompile(`(?m)^### tuple ### (allow|limit)(?:_log(?:-all)?)? (\S+) (\S+) \S+ \S+ \S+(?: \S+ \S+)? in(?:_\S+)?(?: .*)?$`)
)

// checkUFW reads ufw's files directly, because the ufw command takes a lock and needs most of a
// second.
func checkUFW(host *Host, node *Node) []Finding {
	enabled, err := fs.ReadFile(host.Files, "etc/ufw/ufw.conf")
	if err != nil || !ufwEnabled.Match(enabled) {
		return nil
	}
	if defaults, err := fs.ReadFile(host.Files, "etc/default/ufw"); err == nil && ufwAccepts.Match(defaults) {
		return newFindings("firewall", OK, "", "ufw is active and allows incoming connections by default")
	}
	rules, err := fs.ReadFile(host.Files, "etc/ufw/user.rules")
	if err != nil {
		return newFindings("firewall", Warning, "ufw status", "ufw is active, but its rules cannot be read (%v); to check them, run", err)
	}
	tuples := ufwTuple.FindAllStringSubmatch(string(rules), -1)
	open := func(port Port) bool {
		for _, t := range tuples {
			if (t[2] == "any" || t[2] == port.Protocol) && portListContains(t[3], port.Address.Port()) {
				return true
			}
		}
		return false
	}
	return blockedPortFindings("ufw", node, open, func(ports []Port) string {
		var commands []string
		for _, port := range ports {
			commands = append(commands, "ufw allow "+portSpec(port))
		}
		return strings.Join(commands, " && ")
	})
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

// checkFirewalld checks the rules of firewalld's default zone.
func checkFirewalld(ctx context.Context, host *Host, node *Node) []Finding {
	if !processRunning(host.Files, "firewalld") { // firewall-cmd would need most of a second to report that firewalld is not running
		return nil
	}
	zone, err := host.Command(ctx, "firewall-cmd", "--list-all")
	if err != nil {
		return newFindings("firewall", Warning, "firewall-cmd --list-all", "firewalld is active, but its rules cannot be listed (%v); to check them, run", err)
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
		for _, service := range strings.Fields(fields["services"]) {
			if service == "http" && portSpec(port) == "80/tcp" || service == "https" && portSpec(port) == "443/tcp" ||
				service == "http3" && portSpec(port) == "443/udp" {
				return true
			}
		}
		for _, entry := range strings.Fields(fields["ports"]) {
			ports, protocol, _ := strings.Cut(entry, "/")
			if protocol == port.Protocol && portListContains(ports, port.Address.Port()) {
				return true
			}
		}
		return false
	}
	return blockedPortFindings("firewalld", node, open, func(ports []Port) string {
		command := "firewall-cmd --permanent"
		for _, port := range ports {
			command += " --add-port=" + portSpec(port)
		}
		return command + " && firewall-cmd --reload"
	})
}
