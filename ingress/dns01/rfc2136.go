package dns01

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libdns/rfc2136"
	"github.com/miekg/dns"

	"github.com/jaco-sh/jaco/desired"
)

// rfc2136Provider sends dynamic updates to a primary nameserver.
type rfc2136Provider struct {
	rfc2136.Provider
	settings *desired.DNSZone
}

func newRFC2136(settings *desired.DNSZone, key string) (*rfc2136Provider, error) {
	if decoded, err := base64.StdEncoding.DecodeString(key); err != nil || len(decoded) == 0 {
		return nil, errors.New("the key is not in base64; store only the value of the TSIG key's secret field, without quotes")
	}
	return &rfc2136Provider{rfc2136.Provider{Server: settings.Server, KeyName: settings.KeyName, KeyAlg: settings.KeyAlgorithm, Key: key}, settings}, nil
}

// findApex queries the server for the zone's SOA record. A server that accepts updates may refuse
// queries. The configured zone is assumed in that case, if it covers the name.
func (p *rfc2136Provider) findApex(ctx context.Context, name string) (string, error) {
	var last error
	// If a wildcard CNAME record matches a name, the response has no SOA record, so try the parents.
	for _, offset := range dns.Split(name) {
		response, err := p.query(ctx, name[offset:], dns.TypeSOA)
		if err != nil {
			return "", err
		}
		if !response.Authoritative {
			last = fmt.Errorf("%s does not serve that zone (%s)", p.Server, dns.RcodeToString[response.Rcode])
			break
		}
		for _, record := range slices.Concat(response.Answer, response.Ns) {
			if soa, ok := record.(*dns.SOA); ok && dns.IsSubDomain(soa.Hdr.Name, dns.Fqdn(name)) {
				return plainName(soa.Hdr.Name), nil
			}
		}
		last = fmt.Errorf("%s returned no SOA record", p.Server)
	}
	if p.settings.Covers(name) {
		return p.settings.Name, nil
	}
	return "", last
}

// query signs a question with the key, because a server with views may select the view by the key. If the
// server does not accept the signed question, query repeats it without a signature.
func (p *rfc2136Provider) query(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	const clockTolerance = 300 // seconds; the value that RFC 8945 recommends
	keyName := dns.CanonicalName(p.KeyName)
	question := new(dns.Msg).SetQuestion(dns.Fqdn(name), kind).SetTsig(keyName, dns.CanonicalName(p.KeyAlg), clockTolerance, time.Now().Unix())
	signing, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	client := dns.Client{Net: "tcp", Timeout: queryTimeout, TsigSecret: map[string]string{keyName: p.Key}}
	if response, _, err := client.ExchangeContext(signing, question, p.Server); err == nil && response.Authoritative {
		return response, nil
	}
	return query(ctx, "tcp", p.Server, name, kind)
}

func (p *rfc2136Provider) ttl() time.Duration { return time.Second }

func (p *rfc2136Provider) advice() string {
	return "server is the zone's primary and accepts TCP from the ingress nodes, " +
		"and that key_name, key_algorithm and key match a key that may update this TXT record"
}
