package ingress

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Before a certificate is ordered, the ingress checks that the domain points to this cluster. The
// domain need not resolve to a node's address, because a load balancer, CDN or router may sit in
// front. The ingress therefore probes the address over HTTP, as the CA will. It puts the order on
// hold if the domain has no address or a foreign server responds. A missing response is
// inconclusive, because many routers do not support hairpin NAT.

const (
	// greetingPath is the URL path at which an ingress node proves that it belongs to this cluster.
	// The path is under the HTTP-01 challenge path, which CDNs and load balancers forward
	// unchanged.
	greetingPath = "/.well-known/acme-challenge/jaco-ingress"
	// domainCheckTimeout limits the check of one name.
	domainCheckTimeout = 5 * time.Second
	// maxRedirects matches the number of redirects that Let's Encrypt follows.
	maxRedirects = 10
)

// Resolver looks up the addresses of a name. *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// greeting returns the response that every ingress node of a cluster serves at greetingPath. It is
// a hash, so it does not reveal the cluster ID.
func greeting(cluster, host string) string {
	sum := sha256.Sum256([]byte("jaco ingress 1\x00" + cluster + "\x00" + host))
	return hex.EncodeToString(sum[:])
}

// greet answers a request for greetingPath and returns true. For any other request it returns
// false.
func (s *Server) greet(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != greetingPath || r.Method != http.MethodGet {
		return false
	}
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = io.WriteString(w, greeting(s.table.Load().cluster, hostName(r.Host))) // the client may have disconnected
	return true
}

// DomainMismatch describes how a name fails to point to this cluster. The zero value means that no
// mismatch was found. It is stored as JSON in an Order, and is comparable.
type DomainMismatch struct {
	Kind MismatchKind `json:"kind"`
	// Resolved lists the name's addresses, and Ingress the addresses of the ingress nodes. Both are
	// comma-separated.
	Resolved string `json:"resolved,omitempty"`
	Ingress  string `json:"ingress,omitempty"`
	// Status is the HTTP status with which the foreign server responded.
	Status int `json:"status,omitempty"`
}

// MismatchKind classifies a DomainMismatch.
type MismatchKind string

// The kinds of mismatch. The values are stored and must not change.
const (
	MismatchNoAddress     MismatchKind = "no-address"     // the name does not resolve
	MismatchForeignServer MismatchKind = "foreign-server" // a server outside this cluster responds
)

// checkDomain checks whether a domain points to this cluster, and describes the mismatch if not. It
// returns the zero value if the domain points to the cluster, or if the check is inconclusive.
func (s *Server) checkDomain(ctx context.Context, name string) DomainMismatch {
	ctx, cancel := context.WithTimeout(ctx, domainCheckTimeout)
	defer cancel()
	t := s.table.Load()
	found, err := s.options.Resolver.LookupNetIP(ctx, "ip", name)
	failed, isDNSError := errors.AsType[*net.DNSError](err)
	isUnknownName := isDNSError && failed.IsNotFound
	isEmptyAnswer := err == nil && len(found) == 0
	if isUnknownName || isEmptyAnswer {
		return DomainMismatch{Kind: MismatchNoAddress, Ingress: addressList(t.addresses)}
	}
	if err != nil {
		return DomainMismatch{} // a resolver failure is inconclusive
	}
	for i := range found {
		found[i] = found[i].Unmap()
	}
	// A node's own address needs the probe too, because the previous proxy has its ports until a cutover.
	asked := slices.DeleteFunc(slices.Clone(found), func(a netip.Addr) bool { return !slices.Contains(t.addresses, a) })
	if len(asked) == 0 {
		asked = slices.DeleteFunc(slices.Clone(found), func(a netip.Addr) bool { return !s.options.Ask(a) })
	}
	if len(asked) == 0 {
		return DomainMismatch{}
	}
	status, answer, err := s.fetchGreeting(ctx, name, asked)
	if err != nil || subtle.ConstantTimeCompare([]byte(answer), []byte(greeting(t.cluster, name))) == 1 {
		return DomainMismatch{}
	}
	return DomainMismatch{Kind: MismatchForeignServer, Resolved: addressList(found), Ingress: addressList(t.addresses), Status: status}
}

// isPublic reports whether a public CA could reach the address. Other addresses are not probed,
// because the owner of a domain could point it at internal hosts that only this node can reach.
func isPublic(a netip.Addr) bool {
	a = a.Unmap()
	if !a.IsGlobalUnicast() || a.IsPrivate() {
		return false
	}
	for _, special := range [...]string{
		"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4", // RFC 6890
		"64:ff9b::/96", "64:ff9b:1::/48", "2002::/16", "2001::/32", "fec0::/10", // may embed an IPv4 address, or formerly site-local
	} {
		if netip.MustParsePrefix(special).Contains(a) {
			return false
		}
	}
	return true
}

// fetchGreeting requests greetingPath from a domain at the given addresses. Like a CA, it follows
// redirects and does not verify TLS certificates. It follows a redirect only to the same domain and
// addresses.
func (s *Server) fetchGreeting(ctx context.Context, name string, addresses []netip.Addr) (status int, answer string, err error) {
	host := name
	if s.options.HTTPPort != httpPort {
		host = net.JoinHostPort(name, strconv.Itoa(int(s.options.HTTPPort)))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+greetingPath, nil)
	if err != nil {
		return 0, "", fmt.Errorf("probe %s: %w", name, err)
	}
	client := http.Client{
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) >= maxRedirects || !s.isIngressURL(next.URL, name) {
				return http.ErrUseLastResponse
			}
			return nil
		},
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
				_, port, _ := net.SplitHostPort(address)
				for _, a := range addresses {
					if conn, err = new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(a.String(), port)); err == nil {
						return conn, nil
					}
				}
				return nil, err
			},
			//nolint:gosec // as for HTTP-01: the name has no certificate yet, and the body is checked instead
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		},
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, "", fmt.Errorf("probe %s: %w", name, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 4*sha256.Size))
	if err != nil {
		return 0, "", fmt.Errorf("read the probe response from %s: %w", name, err)
	}
	return response.StatusCode, strings.TrimSpace(string(body)), nil
}

// isIngressURL reports whether u has the given host name and one of the ingress's ports.
func (s *Server) isIngressURL(u *url.URL, name string) bool {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": strconv.Itoa(httpPort), "https": strconv.Itoa(httpsPort)}[u.Scheme]
	}
	return strings.EqualFold(u.Hostname(), name) &&
		slices.Contains([]string{strconv.Itoa(int(s.options.HTTPPort)), strconv.Itoa(int(s.options.HTTPSPort))}, port)
}

// addressList formats addresses as "a, b".
func addressList(addresses []netip.Addr) string {
	texts := make([]string, len(addresses))
	for i, a := range addresses {
		texts[i] = a.String()
	}
	return strings.Join(texts, ", ")
}
