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

// Before a name is ordered it is looked at where it leads to. An address need not
// be one of ours: a balancer, a CDN or a router may be before us. So whoever is
// there is asked over HTTP, as the CA will ask, and only an answer that is nobody's
// of ours holds the order back. No answer says nothing: many a router does not let
// those inside in from outside.

const (
	// greetingPath is below the path of HTTP-01, which CDNs and balancers pass on
	// as it is.
	greetingPath = "/.well-known/acme-challenge/jaco-ingress"
	// lookTime bounds the look at one name.
	lookTime = 5 * time.Second
	// maxRedirects is as many as Let's Encrypt follows.
	maxRedirects = 10
)

// Resolver finds the addresses of names; *net.Resolver is one.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// greeting is what every ingress node of a cluster answers at greetingPath. It
// tells nobody else the cluster's id.
func greeting(cluster, host string) string {
	sum := sha256.Sum256([]byte("jaco ingress 1\x00" + cluster + "\x00" + host))
	return hex.EncodeToString(sum[:])
}

// greet answers a request for the greeting, and reports whether it was one.
func (s *Server) greet(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != greetingPath || r.Method != http.MethodGet {
		return false
	}
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = io.WriteString(w, greeting(s.table.Load().cluster, hostName(r.Host))) // who left has no use for it
	return true
}

// elsewhere says why a name does not lead to this cluster; "" when it does, or
// when that cannot be known from here.
func (s *Server) elsewhere(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	t := s.table.Load()
	found, err := s.options.Resolver.LookupNetIP(ctx, "ip", name)
	var failed *net.DNSError
	if errors.As(err, &failed) && failed.IsNotFound || err == nil && len(found) == 0 {
		return fmt.Sprintf("%s has no address: add one that leads to the ingress nodes%s", name, addressList(t.addresses))
	}
	if err != nil {
		return "" // a resolver that is away says nothing about the name
	}
	for i := range found {
		found[i] = found[i].Unmap()
		if slices.Contains(t.addresses, found[i]) {
			return ""
		}
	}
	asked := slices.DeleteFunc(slices.Clone(found), func(a netip.Addr) bool { return !s.options.Ask(a) })
	if len(asked) == 0 {
		return ""
	}
	status, answer, err := s.ask(ctx, name, asked)
	if err != nil || subtle.ConstantTimeCompare([]byte(answer), []byte(greeting(t.cluster, name))) == 1 {
		return ""
	}
	return fmt.Sprintf("%s leads to %s, where another server answers (status %d): its address must lead to the ingress nodes%s",
		name, strings.Trim(addressList(found), " ()"), status, addressList(t.addresses))
}

// isPublic reports whether an address is one that a public CA could reach. Others are not
// asked: whoever has a name points it where he likes, also at what only this node reaches.
func isPublic(a netip.Addr) bool {
	a = a.Unmap()
	if !a.IsGlobalUnicast() || a.IsPrivate() {
		return false
	}
	for _, special := range [...]string{
		"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4", // RFC 6890
		"64:ff9b::/96", "64:ff9b:1::/48", "2002::/16", "2001::/32", "fec0::/10", // may stand for one of IPv4; once private
	} {
		if netip.MustParsePrefix(special).Contains(a) {
			return false
		}
	}
	return true
}

// ask gets the greeting of whoever is at the addresses of a name, as a CA would: it looks
// at no certificate, and follows redirects, but to the same name and addresses alone.
func (s *Server) ask(ctx context.Context, name string, addresses []netip.Addr) (status int, answer string, err error) {
	host := name
	if s.options.HTTPPort != httpPort {
		host = net.JoinHostPort(name, strconv.Itoa(int(s.options.HTTPPort)))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+greetingPath, nil)
	if err != nil {
		return 0, "", fmt.Errorf("ask %s for its greeting: %w", name, err)
	}
	client := http.Client{
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) >= maxRedirects || !s.isOurs(next.URL, name) {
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
			//nolint:gosec // as a CA does for HTTP-01: the name has no certificate yet, and the answer proves itself
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		},
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, "", fmt.Errorf("ask %s for its greeting: %w", name, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 4*sha256.Size))
	if err != nil {
		return 0, "", fmt.Errorf("read the greeting of %s: %w", name, err)
	}
	return response.StatusCode, strings.TrimSpace(string(body)), nil
}

// isOurs reports whether a URL is of a name, at a port of the ingress.
func (s *Server) isOurs(u *url.URL, name string) bool {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": strconv.Itoa(httpPort), "https": strconv.Itoa(httpsPort)}[u.Scheme]
	}
	return strings.EqualFold(u.Hostname(), name) &&
		slices.Contains([]string{strconv.Itoa(int(s.options.HTTPPort)), strconv.Itoa(int(s.options.HTTPSPort))}, port)
}

// addressList is " (a, b)", or nothing.
func addressList(addresses []netip.Addr) string {
	if len(addresses) == 0 {
		return ""
	}
	texts := make([]string, len(addresses))
	for i, a := range addresses {
		texts[i] = a.String()
	}
	return " (" + strings.Join(texts, ", ") + ")"
}
