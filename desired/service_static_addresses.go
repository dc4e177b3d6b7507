package desired

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// fixedAddress is a static address from ipv4_address or ipv6_address. Docker Compose would assign
// it, but JACO allocates addresses itself.
type fixedAddress struct {
	text, service string
}

// checkFixedAddresses adds a note for each static IP address, because JACO ignores these addresses.
// If a setting or mounted file also refers to one of the addresses, connections to it would fail.
// That is reported as a problem, which suggests using the service's name.
func (b *builder) checkFixedAddresses(d *Deployment) {
	var all []fixedAddress
	for _, service := range slices.Sorted(maps.Keys(b.project.Services)) {
		for _, network := range slices.Sorted(maps.Keys(b.project.Services[service].Networks)) {
			config := b.project.Services[service].Networks[network]
			if config == nil {
				continue
			}
			for field, text := range map[string]string{"ipv4_address": config.Ipv4Address, "ipv6_address": config.Ipv6Address} {
				if text != "" {
					b.notef([]string{"services", service, "networks", network, field}, "ignored: %s", addressesAreAllocated)
					all = append(all, fixedAddress{text, service})
				}
			}
		}
	}
	if len(all) == 0 {
		return
	}
	slices.SortFunc(all, func(a, b fixedAddress) int { return strings.Compare(a.text, b.text) })
	for i := range d.Services {
		b.checkAddressReferences(&d.Services[i], all)
	}
}

// checkAddressReferences reports each setting or mounted file of s that contains one of the
// addresses.
func (b *builder) checkAddressReferences(s *Service, all []fixedAddress) {
	c := &s.Container
	look := func(text, where string, steps ...string) {
		for _, address := range all {
			if mentions(text, address.text) {
				b.failf(append([]string{"services", s.Name}, steps...),
					"%s%s is the static address of service %s, but JACO assigns addresses itself; use the name %s instead",
					where, address.text, quoted(address.service), address.service)
			}
		}
	}
	environment := c.shownEnvironment()
	for _, name := range slices.Sorted(maps.Keys(environment)) {
		look(environment[name], "", "environment", name)
	}
	look(strings.Join(c.Command, "\n"), "", "command")
	look(strings.Join(c.Entrypoint, "\n"), "", "entrypoint")
	look(strings.Join(c.ExtraHosts, "\n"), "", "extra_hosts")
	look(fmt.Sprint(c.DNS), "", "dns")
	if c.Healthcheck != nil {
		look(strings.Join(c.Healthcheck.Test, "\n"), "", "healthcheck", "test")
	}
	for _, m := range c.fileMounts() {
		for i := range m.Files {
			look(m.Files[i].Data, quoted(strings.TrimSuffix(m.Source+"/"+m.Files[i].Path, "/"))+": ", "volumes")
		}
	}
}

// mentions reports whether the text contains the IP address. A match inside a longer address does
// not count.
func mentions(text, address string) bool {
	digits, separator, joined := "0123456789", ".", "."
	if strings.Contains(address, ":") { // IPv6; a single colon before the address may just follow a host name, as in extra_hosts
		digits, separator, joined = "0123456789abcdefABCDEF", ":", "::"
	}
	digit := func(s string) bool { return s != "" && strings.Contains(digits, s[:1]) }
	for rest := text; ; {
		before, after, found := strings.Cut(rest, address)
		if !found {
			return false
		}
		partly := before != "" && (digit(before[len(before)-1:]) || strings.HasSuffix(before, joined))
		if !partly && !digit(after) && (!strings.HasPrefix(after, separator) || !digit(after[1:])) {
			return true
		}
		rest = after
	}
}
