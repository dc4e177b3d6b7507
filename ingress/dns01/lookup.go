package dns01

import (
	"context"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/jaco-sh/jaco/desired"
)

const (
	// queryTimeout limits one DNS query.
	queryTimeout = 3 * time.Second
	// maxCNAMEs limits the length of a CNAME chain.
	maxCNAMEs = 8
	// probeLabel is a label that no zone is expected to contain.
	probeLabel = "_jaco-wildcard-probe"
)

// followCNAME returns the end of the CNAME chain that starts at name. If a lookup fails, the chain
// is assumed to end there.
func (s *Solver) followCNAME(ctx context.Context, start string) (string, error) {
	name := start
	for range maxCNAMEs + 1 {
		target := s.lookupCNAME(ctx, name)
		// A record such as "*.example.com CNAME lb.example.net" also matches the challenge's name. It is
		// not a delegation, and stops matching as soon as the TXT record exists.
		_, parent, _ := strings.Cut(name, ".")
		if target == "" || target == s.lookupCNAME(ctx, probeLabel+"."+parent) {
			return name, nil
		}
		// A target is data from the network, and libdns/rfc2136 parses the name as part of a zone file.
		if strings.Trim(target, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
			return "", errorf("the CNAME record at %s points to %q; use a name that has only letters, digits, - and _", name, target)
		}
		name = target
	}
	return "", errorf("the CNAME records at %s form a loop or a chain of more than %d; point the record directly to its final name", start, maxCNAMEs)
}

// lookupCNAME returns the target of the CNAME record at name, or "".
func (s *Solver) lookupCNAME(ctx context.Context, name string) string {
	for _, record := range s.lookup(ctx, name, dns.TypeCNAME) {
		if alias, ok := record.(*dns.CNAME); ok && plainName(alias.Hdr.Name) == name {
			return plainName(alias.Target)
		}
	}
	return ""
}

// lookup returns the answer section for a question, or nil if no server responds. It prefers the
// configured primary nameserver, which has no cache, to the resolvers.
func (s *Solver) lookup(ctx context.Context, name string, kind uint16) []dns.RR {
	if settings := s.settingsFor(name); settings.Provider == desired.DNSRFC2136 {
		if response, err := s.queryPrimary(ctx, settings, name, kind); err == nil && response.Authoritative {
			return response.Answer
		}
	}
	for _, resolver := range s.options.Resolvers {
		response, err := query(ctx, "udp", resolver, name, kind)
		if err == nil && (response.Rcode == dns.RcodeSuccess || response.Rcode == dns.RcodeNameError) {
			return response.Answer
		}
	}
	return nil
}

// queryPrimary sends a question to the server of an RFC 2136 zone. It signs the question if the key is
// usable. If it is not, openZone reports why.
func (s *Solver) queryPrimary(ctx context.Context, settings *desired.DNSZone, name string, kind uint16) (*dns.Msg, error) {
	if key, err := s.order.Secret(ctx, settings.Secret()); err == nil {
		if primary, err := newRFC2136(settings, strings.TrimSpace(string(key))); err == nil {
			return primary.query(ctx, name, kind)
		}
	}
	return query(ctx, "tcp", settings.Server, name, kind)
}

// query sends one question to a server. It repeats a truncated UDP query over TCP.
func query(ctx context.Context, network, server, name string, kind uint16) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	question := new(dns.Msg).SetQuestion(dns.Fqdn(name), kind)
	response, _, err := (&dns.Client{Net: network, Timeout: queryTimeout}).ExchangeContext(ctx, question, server)
	if err == nil && response.Truncated && network == "udp" {
		return query(ctx, "tcp", server, name, kind)
	}
	return response, err
}

// plainName returns a name in lower case without the final dot.
func plainName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
