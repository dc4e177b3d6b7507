package address

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/preflight"
)

// Chooser selects the address that a new node advertises. The node keeps that address in
// member.json.
type Chooser struct {
	settings config.Config
	here     []host.Address
	request  rpc.AddressChoice
}

// NewChooser returns a chooser for an init or join request. It fails if jacod has not loaded
// its current configuration, because the cluster would record an outdated name, address or port.
func NewChooser(settings config.Config, addresses func() ([]host.Address, error), request rpc.AddressChoice) (Chooser, error) {
	if settings.Source.Changed() {
		return Chooser{}, fmt.Errorf("jacod has not loaded the changes in %s. Restart it, and run this command again:\n  %s",
			settings.Source.File, preflight.RestartBoth)
	}
	here, err := addresses()
	return Chooser{settings: settings, here: here, request: request}, err
}

// Choose returns the first of these: the address from the flag or jacod.yaml, the address from which
// a member saw this machine connect, or the only candidate among the interfaces. A script gets the first of several
// private candidates. The parameter seen is "" if no member has reported an address.
func (c Chooser) Choose(seen string) (netip.Addr, error) {
	configured, _ := netip.ParseAddr(c.settings.AdvertiseAddress) // zero if it is not set
	if flag := c.request.Address; flag.IsValid() && configured.IsValid() && flag != configured {
		return netip.Addr{}, fmt.Errorf("--advertise-address %s contradicts advertise_address %s in %s: omit the flag, or change the file and restart jacod",
			flag, configured, ConfigFile(c.settings))
	}
	if explicit := cmp.Or(c.request.Address, configured); explicit.IsValid() {
		return explicit, nil
	}
	// A tunnel such as ssh -L makes the connection appear to come from a loopback address.
	if source, err := netip.ParseAddr(seen); err == nil && source.IsGlobalUnicast() {
		return source, nil
	}
	switch candidates := host.Candidates(c.settings, c.here); {
	case len(candidates) == 0:
		return netip.Addr{}, fmt.Errorf("%w: bring the network up, or pass --advertise-address", host.ErrNoAddress)
	case len(candidates) == 1, c.request.Command == "" && candidates[0].Address.IsPrivate():
		return candidates[0].Address, nil
	default:
		return netip.Addr{}, errors.New("this machine has several addresses. Run the command with the address at which other nodes can reach it:" +
			c.commandsFor(candidates))
	}
}

// commandsFor returns the operator's command once for each address, on indented lines.
func (c Chooser) commandsFor(addresses []host.Address) string {
	var text strings.Builder
	for _, a := range addresses {
		fmt.Fprintf(&text, "\n  # %s on %s\n  %s", a.Address, a.Interface, c.command(a.Address))
	}
	return text.String()
}

// command returns the operator's command with an address, or without the flag if address is zero.
func (c Chooser) command(address netip.Addr) string {
	if !address.IsValid() {
		return c.request.Command
	}
	return c.request.Command + " --advertise-address " + address.String()
}

// RetryAdvice returns the commands with which to repeat a join after a member could not reach this
// machine at the address failed.
func (c Chooser) RetryAdvice(failed netip.Addr) string {
	if c.settings.AdvertiseAddress != "" {
		return c.RepeatAdvice() + "\nTo use another address, change advertise_address in " + ConfigFile(c.settings) + ", and restart jacod."
	}
	var others []host.Address
	for _, a := range host.Usable(c.settings, c.here) {
		if a.Address != failed && a.Address.Is4() == failed.Is4() {
			others = append(others, a)
		}
	}
	if len(others) == 0 {
		return c.RepeatAdvice() + "\nTo use another address, pass --advertise-address."
	}
	return c.RepeatAdvice() + "\nOr use another address of this machine:" + c.commandsFor(others)
}

// RepeatAdvice returns the command with which to repeat a join at the same address.
func (c Chooser) RepeatAdvice() string {
	return "The token is still valid. After the fix, run:\n  " + c.command(c.request.Address)
}

// Describe returns the output lines that name the chosen address.
func (c Chooser) Describe(address netip.Addr) []string {
	control := ControlPort(c.settings, address)
	lines := []string{fmt.Sprintf("This node's control port is %s.", control)}
	if host.IsPublic(address) {
		lines[0] = fmt.Sprintf("This node's control port is %s, on a public address.", control)
	}
	if !IsAmong(c.here, address) {
		lines = append(lines, fmt.Sprintf("No interface has that address, so NAT must forward TCP %d and UDP %d to this machine.",
			control.Port(), c.settings.WireGuard.Port))
	}
	return lines
}

// ControlPort returns the control port of a node that advertises address.
func ControlPort(settings config.Config, address netip.Addr) netip.AddrPort {
	return netip.AddrPortFrom(address, settings.ControlPort())
}

// ConfigFile returns the path of jacod.yaml, for messages.
func ConfigFile(settings config.Config) string { return cmp.Or(settings.Path, config.DefaultFile) }
