package ingress

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// Plan is the part of a Config that Caddy itself needs: the listeners and the names that need
// certificates. Everything else is in the routing table.
type Plan struct {
	HTTP, HTTPS bool
	Streams     []uint16 // TCP ports, sorted
	Auto        []string // names with certificates from the public CA, sorted
	Internal    []string // names with certificates from the internal CA, sorted
	ACME        ACME
	// Own is a digest of the user-supplied certificates, or "" if there are none.
	Own string
}

// NewPlan returns the Plan for config.
func NewPlan(config Config) Plan {
	p := Plan{ACME: config.ACME}
	for i := range config.Routes {
		p.HTTP = true
		route := &config.Routes[i]
		switch route.TLS {
		case desired.TLSOff:
			continue
		case desired.TLSInternal:
			p.Internal = append(p.Internal, route.Domain)
		case desired.TLSAuto:
			p.Auto = append(p.Auto, route.Domain)
		case desired.TLSSecret: // covered by Own
		}
		p.HTTPS = true
	}
	for i := range config.Streams {
		p.Streams = append(p.Streams, config.Streams[i].Listen)
	}
	p.Auto, p.Internal, p.Streams = sorted(p.Auto), sorted(p.Internal), sorted(p.Streams)
	// If any route of a domain uses the public CA, all routes of that domain get that certificate.
	p.Internal = slices.DeleteFunc(p.Internal, func(name string) bool {
		_, found := slices.BinarySearch(p.Auto, name)
		return found
	})
	if len(config.Certificates) > 0 {
		digest := sha256.New()
		for _, c := range config.Certificates {
			for _, part := range [][]byte{[]byte(c.Secret), []byte(strings.Join(c.Domains, " ")), c.Chain, c.Key} {
				fmt.Fprintf(digest, "%d:", len(part))
				digest.Write(part)
			}
		}
		p.Own = hex.EncodeToString(digest.Sum(nil))
	}
	return p
}

func sorted[T string | uint16](list []T) []T {
	slices.Sort(list)
	return slices.Compact(list)
}

// ports returns the TCP ports that the plan listens on.
func (p Plan) ports(o Options) []uint16 {
	var ports []uint16
	if p.HTTP {
		ports = append(ports, o.HTTPPort)
	}
	if p.HTTPS {
		ports = append(ports, o.HTTPSPort)
	}
	return append(ports, p.Streams...)
}

// without returns a copy of the plan that does not listen on the given ports.
func (p Plan) without(lost []uint16, o Options) Plan {
	p.Streams = slices.DeleteFunc(slices.Clone(p.Streams), func(port uint16) bool { return slices.Contains(lost, port) })
	p.HTTPS = p.HTTPS && !slices.Contains(lost, o.HTTPSPort)
	p.HTTP = p.HTTP && !slices.Contains(lost, o.HTTPPort)
	return p
}

// Empty reports whether the plan has no listeners.
func (p Plan) Empty() bool { return !p.HTTP && !p.HTTPS && len(p.Streams) == 0 }

// Extends reports whether p equals q, apart from additional domains in p.Auto. Such domains can be
// added to a running Caddy without a reload.
func (p Plan) Extends(q Plan) bool {
	if p.HTTP != q.HTTP || p.HTTPS != q.HTTPS || p.Own != q.Own || !reflect.DeepEqual(p.ACME, q.ACME) ||
		!slices.Equal(p.Streams, q.Streams) || !slices.Equal(p.Internal, q.Internal) {
		return false
	}
	if len(missing(q.Auto, p.Auto)) > 0 {
		return false
	}
	// Caddy orders no certificate for a domain that a wildcard covers, unless the domain is in its
	// configuration. Adding such a domain or a wildcard therefore needs a reload.
	return !slices.ContainsFunc(missing(p.Auto, q.Auto), func(name string) bool { return p.certifies(wildcardOf(name)) })
}

// wildcardOf returns the wildcard that covers a domain. A wildcard covers itself.
func wildcardOf(domain string) string {
	_, parent, _ := strings.Cut(domain, ".")
	return "*." + parent
}

// certifies reports whether a domain's certificate comes from the public or the internal CA.
func (p Plan) certifies(name string) bool {
	_, auto := slices.BinarySearch(p.Auto, name)
	_, internal := slices.BinarySearch(p.Internal, name)
	return auto || internal
}

// managed returns the domains with a certificate from the public or the internal CA, sorted.
func (p Plan) managed() []string { return sorted(slices.Concat(p.Internal, p.Auto)) }

// missing returns the names that are in the first list but not in the second. Both lists must be
// sorted.
func missing(want, have []string) []string {
	if slices.Equal(want, have) {
		return nil
	}
	var out []string
	for _, name := range want {
		if _, found := slices.BinarySearch(have, name); !found {
			out = append(out, name)
		}
	}
	return out
}

// maxNames is the capacity of Caddy's certificate cache. It exceeds the number of certificates that
// the cluster can store.
const maxNames = 100_000

// object is a JSON object. Its keys are encoded in sorted order.
type object = map[string]any

// Render returns Caddy's JSON configuration for a plan. It is a pure function.
func Render(o Options, p Plan) ([]byte, error) {
	apps := object{}
	if p.HTTP || p.HTTPS {
		apps["http"] = renderHTTP(o, p)
		apps["tls"] = renderTLS(o, p)
	}
	if len(p.Internal) > 0 {
		// Do not install the internal CA in the host's trust store.
		apps["pki"] = object{"certificate_authorities": object{authorityID: object{
			"name": authorityName, "install_trust": false, "renewal_window_ratio": neverRenew,
		}}}
	}
	if len(p.Streams) > 0 {
		servers := object{}
		for _, port := range p.Streams {
			servers["port"+strconv.Itoa(int(port))] = object{
				"listen": []string{o.Name + "/" + listenAddress(o.Host, port)},
				"routes": []object{{"handle": []object{{"handler": o.Name}}}},
			}
		}
		apps["layer4"] = object{"servers": servers}
	}
	config := object{
		// Disable the admin API and autosave, so that the configuration can only come from this
		// package.
		"admin": object{"disabled": true, "config": object{"persist": false}},
		"logging": object{"logs": object{"default": object{
			"writer": object{"output": "discard"}, "core": object{"module": o.Name}, "level": "DEBUG",
		}}},
		"storage": object{"module": o.Name},
		"apps":    apps,
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(config); err != nil {
		return nil, fmt.Errorf("encode the caddy configuration: %w", err)
	}
	return out.Bytes(), nil
}

func renderHTTP(o Options, p Plan) object {
	server := func(port uint16, protocols ...string) object {
		s := object{
			"listen":           []string{o.Name + "/" + listenAddress(o.Host, port)},
			"protocols":        protocols,
			"automatic_https":  object{"disable": true},
			"max_header_bytes": o.MaxHeader,
			"routes":           []object{{"handle": []object{{"handler": o.Name}}}},
			"trusted_proxies":  object{"source": o.Name},
			// Use the rightmost forwarded address that is not a trusted proxy. The client can forge
			// every address further left.
			"trusted_proxies_strict": 1,
			// A client may pause a download for any time. TCP detects a client that is gone.
			"write_idle_timeout": -1,
		}
		if o.ReadHeaderTimeout > 0 {
			s["read_header_timeout"] = o.ReadHeaderTimeout.Nanoseconds()
		}
		if o.BodyIdleTimeout > 0 {
			s["read_idle_timeout"] = o.BodyIdleTimeout.Nanoseconds()
		}
		return s
	}
	servers := object{}
	if p.HTTP {
		servers["http"] = server(o.HTTPPort, "h1", "h2c")
	}
	if p.HTTPS {
		secure := server(o.HTTPSPort, "h1", "h2", "h3")
		secure["tls_connection_policies"] = []object{{"match": object{o.Name: object{}}}}
		// A request in HTTP/3 early data can be replayed, and its source address is not verified yet,
		// so it could pass an allow list with a forged address.
		secure["allow_0rtt"] = false
		servers["https"] = secure
	}
	return object{"http_port": o.HTTPPort, "https_port": o.HTTPSPort, "servers": servers}
}

func renderTLS(o Options, p Plan) object {
	var policies []object
	// Caddy uses the first policy that matches, so an internal wildcard would capture these domains.
	shadowed := slices.DeleteFunc(slices.Clone(p.Auto), func(name string) bool {
		_, found := slices.BinarySearch(p.Internal, wildcardOf(name))
		return !found
	})
	if len(shadowed) > 0 {
		policies = append(policies, object{"subjects": shadowed, "issuers": []object{renderACME(o, p.ACME)}})
	}
	if len(p.Internal) > 0 {
		policies = append(policies, object{"subjects": p.Internal, "issuers": []object{{"module": "internal"}}})
	}
	automate := p.managed()
	// Always add the ACME policy, because names can be added without a reload.
	policies = append(policies, object{"issuers": []object{renderACME(o, p.ACME)}})
	certificates := object{}
	if len(automate) > 0 {
		certificates["automate"] = automate
	}
	if p.Own != "" {
		certificates[o.Name] = object{"digest": p.Own}
	}
	tls := object{
		// Caddy does not apply this setting to automation policies, so orders still test the
		// storage. See probePrefix.
		"disable_storage_check": true,
		// Every certificate must fit in the cache, because an evicted certificate is not reloaded
		// on demand.
		"cache": object{"capacity": maxNames},
	}
	if o.skipCleanup {
		tls["disable_storage_clean"] = true
	}
	if len(certificates) > 0 {
		tls["certificates"] = certificates
	}
	tls["automation"] = object{"policies": policies, "renew_interval": o.RenewInterval.Nanoseconds()}
	return tls
}

func renderACME(o Options, a ACME) object {
	challenges := object{"http": object{"alternate_port": o.HTTPPort}, "tls-alpn": object{"alternate_port": o.HTTPSPort}}
	if o.Host != "" {
		challenges["bind_host"] = strings.Trim(o.Host, "[]")
	}
	issuer := object{"module": o.Name, "challenges": challenges}
	if a.Disabled {
		issuer["disabled"] = true
	}
	if a.CA != "" {
		issuer["ca"] = a.CA
	}
	if a.Email != "" {
		issuer["email"] = a.Email
	}
	if len(o.ACMERoots) > 0 {
		issuer["trusted_roots_pem_files"] = o.ACMERoots
	}
	if a.Staging != "" {
		issuer["staging"] = a.Staging
	}
	if len(a.DNS) > 0 {
		issuer["dns"] = a.DNS
	}
	if a.KeyID != "" {
		issuer["external_account"] = object{"key_id": a.KeyID, "mac_key": a.MACKey}
	}
	return issuer
}

// listenAddress formats host and port in Caddy's syntax.
func listenAddress(host string, port uint16) string {
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(int(port)))
}
