package preflight

import (
	"cmp"
	"context"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
)

// capabilities lists the capabilities that jacod and the edge require, with their bit numbers. See
// capabilities(7).
var capabilities = []struct {
	bit  uint
	name string
}{
	{0, "CAP_CHOWN"}, {10, "CAP_NET_BIND_SERVICE"}, {12, "CAP_NET_ADMIN"}, {13, "CAP_NET_RAW"}, {19, "CAP_SYS_PTRACE"}, {21, "CAP_SYS_ADMIN"},
}

// checkRights checks that the process runs as root with the required capabilities.
func checkRights(_ context.Context, host *Host, _ *Node) []Finding {
	const check = "rights"
	status, err := fs.ReadFile(host.Files, "proc/self/status")
	if err != nil {
		return newFindings(check, Warning, "", "cannot read the privileges of this process: %v", err)
	}
	fields := map[string][]string{}
	for line := range strings.Lines(string(status)) {
		if name, value, ok := strings.Cut(line, ":"); ok {
			fields[name] = strings.Fields(value)
		}
	}
	if uid := fields["Uid"]; len(uid) > 1 && uid[1] != "0" {
		return newFindings(check, Fault, "sudo jaco bootstrap check", "jacod and this check need root, but the current user ID is %s; run", uid[1])
	}
	var missing []string
	if effective := fields["CapEff"]; len(effective) == 1 {
		mask, err := strconv.ParseUint(effective[0], 16, 64)
		for _, c := range capabilities {
			if err == nil && mask&(1<<c.bit) == 0 {
				missing = append(missing, c.name)
			}
		}
	}
	if len(missing) > 0 {
		return newFindings(check, Warning, "", "container networking needs the missing capabilities %s: "+
			"run jacod edge directly on the host, or in a container with --privileged", strings.Join(missing, ", "))
	}
	return newFindings(check, OK, "", "running as root with the required capabilities")
}

// RestartBoth is the command that makes jacod and the edge load their configuration.
const RestartBoth = "systemctl restart jacod-edge jacod"

// checkConfig reports a configuration that jacod has not loaded.
func checkConfig(_ context.Context, _ *Host, node *Node) []Finding {
	if !node.Unloaded {
		return nil
	}
	command, edge := RestartBoth, ""
	if node.Known.IsValid() { // a restart of the edge would interrupt the member's clients
		command, edge = "systemctl restart jacod", " (changes to wireguard, edge and ingress settings also need a restart of jacod-edge)"
	}
	findings := newFindings("config", Warning, command, "jacod has not loaded the changes in %s%s; run", node.ConfigFile, edge)
	findings[0].Others = true
	return findings
}

// checkData checks that this version can read the data directory.
func checkData(_ context.Context, _ *Host, node *Node) []Finding {
	if node.Data != nil {
		return newFindings("data", Fault, "", "%v", node.Data)
	}
	return newFindings("data", OK, "", "the data directory %s is compatible with this version", node.DataDir)
}

// checkAddress checks the address at which other nodes reach this node.
func checkAddress(_ context.Context, _ *Host, node *Node) []Finding {
	const check = "address"
	if node.Known.IsValid() {
		if !node.Here {
			return newFindings(check, Fault, "", "the cluster knows this node by %s, but no interface has that address: "+
				"restore the address, or follow the step that `jaco status` prints (docs/operate/machines.md#new-addresses)", node.Known)
		}
		return newFindings(check, OK, "", "other nodes reach this node at %s", node.Known)
	}
	switch {
	case node.Server != nil && node.Server.Advertised.IsValid():
		return newFindings(check, OK, "", "join will advertise %s; to use another address, pass --advertise-address", node.Server.Advertised)
	case node.AddressProblem != nil:
		return newFindings(check, Fault, "", "%v", node.AddressProblem)
	case len(node.Alternatives) > 0:
		addresses := node.Address.String()
		for _, address := range node.Alternatives {
			addresses += ", " + address.String()
		}
		return newFindings(check, Warning, "", "this machine has several addresses (%s), so init needs --advertise-address", addresses)
	}
	return newFindings(check, OK, "", "init will advertise %s; to use another address, pass --advertise-address", node.Address)
}

// pools are the candidates that FreePool tries, in order.
var pools = []string{"10.64.0.0/10", "10.128.0.0/10", "10.192.0.0/10", "10.0.0.0/10", "172.16.0.0/12",
	"192.168.0.0/16", "10.240.0.0/12", "10.112.0.0/12", "10.224.0.0/16"}

// FreePool returns an address pool for containers that overlaps none of the host's routes, and
// whether it found one.
func FreePool(routes func(netip.Prefix) ([]string, error)) (netip.Prefix, bool) {
	for _, text := range pools {
		candidate := netip.MustParsePrefix(text)
		if conflicts, err := routes(candidate); err == nil && len(conflicts) == 0 {
			return candidate, true
		}
	}
	return netip.Prefix{}, false
}

// checkPool checks for host routes that overlap the containers' address pool.
func checkPool(_ context.Context, host *Host, node *Node) []Finding {
	const check = "pool"
	conflicts, err := host.Routes(node.Pool)
	if err != nil {
		return newFindings(check, Warning, "", "cannot list this machine's routes: %v", err)
	}
	if len(conflicts) == 0 {
		return newFindings(check, OK, "", "the container address pool %s overlaps no route, resolver or connection of this machine", node.Pool)
	}
	text := "the container address pool " + node.Pool.String() + " overlaps addresses that this machine uses: " + strings.Join(conflicts, ", ")
	if free, ok := FreePool(host.Routes); ok && !node.Fixed {
		return newFindings(check, Warning, "jaco bootstrap init --pool "+free.String(), "%s; init will pick a free pool automatically, equivalent to", text)
	}
	return newFindings(check, Fault, "", "%s; renumber those networks, or create the cluster with another --pool", text)
}

// checkClock checks that the clock is synchronized. A node with a wrong clock can refuse valid
// commits.
func checkClock(_ context.Context, host *Host, _ *Node) []Finding {
	const check = "clock"
	switch synced, err := host.ClockSynced(); {
	case err != nil:
		return newFindings(check, Warning, "", "cannot tell whether the clock is synchronized: %v", err)
	case !synced:
		return newFindings(check, Warning, "timedatectl set-ntp true",
			"the clock is not synchronized, and a node whose clock is 5 minutes off refuses valid commits; run")
	}
	return newFindings(check, OK, "", "synchronized")
}

// checkPorts checks that no other process uses the node's ports.
func checkPorts(_ context.Context, host *Host, node *Node) []Finding {
	const check = "port"
	var all []Finding
	var free []string
	var owners map[string]string // by socket inode; loaded on first use
	for _, port := range node.Ports {
		name := port.Protocol + " " + port.Address.String()
		socket, taken := listening(host.Files, port)
		if !taken {
			free = append(free, name)
			continue
		}
		if owners == nil {
			owners = socketOwners(host.Files)
		}
		owner := owners[socket]
		// Match the prefix, because after an upgrade the edge still runs from the old binary, whose
		// name may be jacod-1.2.
		if strings.HasPrefix(owner, "jacod") || owner != "" && owner == ownName(host.Files) ||
			owner == "" && port.Protocol == "udp" && hasInterface(host.Files, node.Interface) {
			free = append(free, name) // used by this node itself
			continue
		}
		if port.Shared {
			all = append(all, newFindings(check, port.Need, "", "%s: in use by %s, which can keep running; %s works once the port is free, "+
				"for example after the cutover of an import (docs/start/import.md)", name, cmp.Or(owner, "another process"), port.For)...)
			continue
		}
		text := name + ": address already in use by " + cmp.Or(owner, "another process (find it with sudo ss -tulnp)") +
			", but needed for " + port.For + ": stop that process"
		if port.Setting != "" {
			text += ", or set " + port.Setting + " in " + node.ConfigFile
		}
		all = append(all, newFindings(check, port.Need, "", "%s", text)...)
	}
	if len(free) > 0 {
		all = append(all, newFindings(check, OK, "", "free or already used by this node: %s", strings.Join(free, ", "))...)
	}
	return all
}

// ownName returns the name of the current process, which differs from "jacod" if the binary was
// renamed.
func ownName(files fs.FS) string {
	name, err := fs.ReadFile(files, "proc/self/comm")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(name))
}

func hasInterface(files fs.FS, name string) bool {
	_, err := fs.Stat(files, path.Join("sys/class/net", name))
	return err == nil
}

// listening returns the inode of a socket that conflicts with port. See proc_pid_net(5).
func listening(files fs.FS, port Port) (inode string, taken bool) {
	for _, name := range []string{port.Protocol, port.Protocol + "6"} {
		text, err := fs.ReadFile(files, "proc/net/"+name)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) < 10 || port.Protocol == "tcp" && fields[3] != "0A" { // LISTEN
				continue
			}
			at, ok := parseSocket(fields[1])
			if ok && at.Port() == port.Address.Port() &&
				(at.Addr() == port.Address.Addr() || at.Addr().IsUnspecified() || port.Address.Addr().IsUnspecified()) {
				return fields[9], true
			}
		}
	}
	return "", false
}

// parseSocket parses an address from /proc/net, such as "0100007F:1BA8". The address consists of
// 32-bit words in host byte order, which is little-endian on all supported platforms.
func parseSocket(text string) (netip.AddrPort, bool) {
	address, port, _ := strings.Cut(text, ":")
	number, err := strconv.ParseUint(port, 16, 16)
	if err != nil || len(address) != 8 && len(address) != 32 {
		return netip.AddrPort{}, false
	}
	bytes := make([]byte, 0, 16)
	for word := range slices.Chunk([]byte(address), 8) {
		value, err := strconv.ParseUint(string(word), 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		bytes = append(bytes, byte(value), byte(value>>8), byte(value>>16), byte(value>>24))
	}
	at, ok := netip.AddrFromSlice(bytes)
	return netip.AddrPortFrom(at.Unmap(), uint16(number)), ok
}

// socketOwners maps socket inodes to process names. It omits kernel sockets and processes that this
// process may not inspect.
func socketOwners(files fs.FS) map[string]string {
	owners := map[string]string{}
	descriptors, err := fs.Glob(files, "proc/[0-9]*/fd/*")
	if err != nil {
		return owners
	}
	for _, name := range descriptors {
		target, err := fs.ReadLink(files, name)
		inode, isSocket := strings.CutPrefix(target, "socket:[")
		if err != nil || !isSocket {
			continue
		}
		process := path.Dir(path.Dir(name))
		program, err := fs.ReadFile(files, path.Join(process, "comm"))
		owners[strings.TrimSuffix(inode, "]")] = strings.TrimSpace(string(program))
		if err != nil {
			owners[strings.TrimSuffix(inode, "]")] = "process " + path.Base(process)
		}
	}
	return owners
}
