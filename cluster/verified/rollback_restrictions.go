package verified

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// RevertOpensRoute reports whether a revert from the newer deployment to the older one would drop a restriction that
// a rollback keeps.
func RevertOpensRoute(newer, older *desired.Deployment) bool {
	kept := withNewerRestrictions(older, newer, nil)
	return slices.ContainsFunc(kept.Routes, func(r desired.Route) bool {
		old := servingRoute(older.Routes, &r)
		if old == nil {
			return false
		}
		if !r.Auth.Equal(old.Auth) || excludesClients(r.Allow, old.Allow) {
			return true
		}
		return r.Auth != nil && passwordFileOf(kept, r.Auth) != passwordFileOf(older, old.Auth)
	})
}

// excludesClients reports whether an allow list lacks a range of an earlier list. A nil list allows all clients.
func excludesClients(allow, earlier []netip.Prefix) bool {
	isMissing := func(p netip.Prefix) bool { return !slices.Contains(allow, p) }
	return allow != nil && (earlier == nil || slices.ContainsFunc(earlier, isMissing))
}

// passwordFileOf returns the encrypted password file of a login, or "".
func passwordFileOf(d *desired.Deployment, auth *desired.RouteAuth) string {
	if file := d.PasswordFile(auth.Basic); file != nil {
		return file.File.Data
	}
	return ""
}

// checkReturningPorts returns an error if a rollback from the revision running to the revision back would publish a
// port that bypasses a route's restrictions.
func checkReturningPorts(newest, running, back *Accepted) error {
	d := routeSources{running: back, newest: newest}.restricted()
	for _, route := range slices.Concat(running.Desired.Routes, d.Routes) {
		if !isRestricted(route) || isRedirect(route) {
			continue
		}
		now := publishedAddresses(running.Desired.Service(route.Service), route.Port)
		isNew := func(address netip.Addr) bool {
			return !slices.Contains(now, address) && !slices.ContainsFunc(now, netip.Addr.IsUnspecified)
		}
		if slices.ContainsFunc(publishedAddresses(d.Service(route.Service), route.Port), isNew) {
			return fmt.Errorf("revision %s publishes port %d of service %s, which bypasses the restriction "+
				"of route %s, so a revert must omit that port, and keep `auth` and `allow`",
				back.Revision.Short(), route.Port, route.Service, route.Key())
		}
	}
	return nil
}

// publishedAddresses returns the host addresses on which other machines reach a TCP port of service s.
// The service may be nil.
func publishedAddresses(s *desired.Service, port uint16) (addresses []netip.Addr) {
	if s == nil {
		return nil
	}
	if s.Container.Isolation.Network == desired.HostNetwork {
		return []netip.Addr{netip.IPv4Unspecified()}
	}
	for _, p := range s.Container.Ports {
		address, err := netip.ParseAddr(p.HostIP)
		if err != nil { // the port has no host address
			address = netip.IPv4Unspecified()
		}
		if p.Container == port && p.Protocol == "tcp" && !address.IsLoopback() {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
