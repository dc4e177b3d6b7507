package dns01

import (
	"context"
	"strings"
	"time"

	"github.com/libdns/libdns"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired"
)

// provider changes records at one DNS service.
type provider interface {
	libdns.RecordAppender
	libdns.RecordDeleter
	// findApex returns the name of the provider's zone that contains a record.
	findApex(ctx context.Context, name string) (string, error)
	// ttl returns the time to live for a challenge's record. It is as short as possible, so that the
	// CA's resolver does not answer from a cached record of an earlier challenge.
	ttl() time.Duration
	// advice returns what to check after a failure.
	advice() string
}

// zone is a DNS zone together with the provider that can change it.
type zone struct {
	apex       string
	field      string // the path of the zone's settings in cluster.yaml
	provider   provider
	credential string // in plaintext, so that it can be removed from messages
}

// openZone decrypts the credential for a record, and finds the zone that contains the record.
func (s *Solver) openZone(ctx context.Context, name string) (*zone, error) {
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	settings := s.settingsFor(name)
	z := &zone{field: "ingress.acme.dns." + settings.Name}
	plaintext, err := s.order.Secret(ctx, settings.Secret())
	if err != nil {
		return nil, errorf("cannot read the credential of %s: %v", z.field, err)
	}
	z.credential = strings.TrimSpace(string(plaintext))
	switch settings.Provider {
	case desired.DNSCloudflare:
		z.provider, err = newCloudflare(z.credential, s.options.Transport)
	case desired.DNSRFC2136:
		z.provider, err = newRFC2136(settings, z.credential)
	default:
		return nil, errorf("%s: this node does not support the provider %q; upgrade the node", z.field, settings.Provider)
	}
	if err != nil {
		return nil, errorf("%s: %v", z.field, err)
	}
	apex, err := z.provider.findApex(ctx, name)
	if err != nil {
		return nil, z.failure("find the zone of", name, err)
	}
	z.apex = apex
	return z, nil
}

func (z *zone) add(ctx context.Context, record Record) error {
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	if _, err := z.provider.AppendRecords(ctx, z.apex, z.convert(record)); err != nil {
		return z.failure("create the TXT record", record.Name, err)
	}
	return nil
}

// remove deletes one TXT value. It succeeds if the value does not exist.
func (z *zone) remove(ctx context.Context, record Record) error {
	if record.Value == "" { // libdns would delete all values at the name
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	if _, err := z.provider.DeleteRecords(ctx, z.apex, z.convert(record)); err != nil {
		return z.failure("delete the TXT record", record.Name, err)
	}
	return nil
}

func (z *zone) convert(record Record) []libdns.Record {
	return []libdns.Record{libdns.TXT{Name: libdns.RelativeName(record.Name, z.apex), TTL: z.provider.ttl(), Text: record.Value}}
}

// maxCause limits the text of a provider's error, in bytes, so that the advice after it fits into a
// certificate's status.
const maxCause = 160

// failure returns an *Error for a provider's error. It removes the credential, which a server might
// quote in its response.
func (z *zone) failure(action, name string, err error) error {
	cause := display.Shorten(strings.ReplaceAll(err.Error(), z.credential, "[redacted]"), maxCause)
	if z.apex != "" {
		cause += " (zone " + z.apex + ")"
	}
	return errorf("cannot %s %s: %s; in %s, check that %s", action, name, cause, z.field, z.provider.advice())
}
