package dns01

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// Wait implements acmez.Waiter. It waits until all of the zone's nameservers serve the record, for
// at most Options.PropagationTimeout. A timeout is not an error, because a firewall or split DNS may hide
// a record from this node that the CA can see.
//
// Wait never queries a resolver for the record. The resolver would cache that the record is missing.
func (s *Solver) Wait(ctx context.Context, challenge acme.Challenge) error {
	waiting, cancel := context.WithTimeout(ctx, s.options.PropagationTimeout)
	defer cancel()
	var missing []string // the nameservers that have not served the record yet
	for {
		if missing == nil {
			missing = s.nameservers(waiting)
		}
		if missing != nil {
			missing = slices.DeleteFunc(missing, func(host string) bool { return s.serves(waiting, host, challenge.DNS01KeyAuthorization()) })
			if len(missing) == 0 {
				return nil
			}
		}
		if !wait.Sleep(waiting, s.options.PollInterval) {
			break
		}
	}
	if ctx.Err() == nil {
		s.order.Log.Warn("this node cannot see the TXT record on all nameservers; continuing with the order",
			"domain", s.order.Domain, "record", s.name, "nameservers", missing)
	}
	return ctx.Err()
}

// nameservers returns the host names in the zone's NS records, or nil if the lookup fails.
func (s *Solver) nameservers(ctx context.Context) []string {
	var hosts []string
	for _, record := range s.lookup(ctx, s.zone.apex, dns.TypeNS) {
		if ns, ok := record.(*dns.NS); ok {
			hosts = append(hosts, plainName(ns.Ns))
		}
	}
	return hosts
}

// serves reports whether a nameserver has the TXT value. The first of its addresses that responds
// decides.
func (s *Solver) serves(ctx context.Context, host, value string) bool {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		for _, record := range s.lookup(ctx, host, kind) {
			var address net.IP
			switch record := record.(type) {
			case *dns.A:
				address = record.A
			case *dns.AAAA:
				address = record.AAAA
			default:
				continue
			}
			server := net.JoinHostPort(address.String(), strconv.Itoa(int(s.options.NameserverPort)))
			if response, err := query(ctx, "udp", server, s.name, dns.TypeTXT); err == nil {
				return slices.ContainsFunc(response.Answer, func(record dns.RR) bool {
					txt, ok := record.(*dns.TXT)
					return ok && strings.Join(txt.Txt, "") == value
				})
			}
		}
	}
	return false
}
