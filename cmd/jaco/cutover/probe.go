package cutover

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// probeTimeout limits the probe of one target.
	probeTimeout = 15 * time.Second
	// greetingDelay is how long a port may take to speak first, or to close the connection. Docker's proxy
	// accepts a connection even if the container does not listen, and then closes it.
	greetingDelay = time.Second
	// replyTimeout is how long a port may take to reply to an HTTP request.
	replyTimeout = 5 * time.Second

	maxRedirects        = 5
	maxConcurrentProbes = 32
)

// Prober requests the targets of one node. It never connects to the address to which a domain resolves.
type Prober struct {
	// Address is an IP address of the node.
	Address string
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	// Roots holds the trusted CAs. If it is nil, the system's CAs apply.
	Roots *x509.CertPool
}

// Probe returns the answer of each target.
func (p *Prober) Probe(ctx context.Context, targets []Target) Answers {
	results := make([]Answer, len(targets))
	var group errgroup.Group
	group.SetLimit(maxConcurrentProbes)
	for i, target := range targets {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			if target.Scheme == TCP {
				results[i] = p.probePort(ctx, target)
			} else {
				results[i] = p.probePage(ctx, target)
			}
			return nil
		})
	}
	_ = group.Wait() // a failed probe is an answer
	answers := Answers{}
	for i, target := range targets {
		answers[target] = results[i]
	}
	return answers
}

func (p *Prober) probePage(ctx context.Context, target Target) Answer {
	client := &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // Answer.Trusted records the verification
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				_, port, _ := net.SplitHostPort(address) // the transport has joined it
				return p.Dial(ctx, network, net.JoinHostPort(p.Address, port))
			},
		},
		CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
			if len(earlier) > maxRedirects || !strings.EqualFold(next.URL.Hostname(), target.Host) {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return Answer{}
	}
	response, err := client.Do(request)
	if err != nil {
		return Answer{}
	}
	defer response.Body.Close()
	answer := Answer{Open: true, Status: response.StatusCode, Trusted: p.trusts(response.TLS, target.Host)}
	if location, err := response.Location(); err == nil && !strings.EqualFold(location.Hostname(), target.Host) {
		answer.RedirectHost = location.Hostname()
	}
	return answer
}

// trusts reports whether a connection has a valid certificate for a domain.
func (p *Prober) trusts(connection *tls.ConnectionState, domain string) bool {
	if connection == nil || len(connection.PeerCertificates) == 0 {
		return false
	}
	options := x509.VerifyOptions{DNSName: domain, Roots: p.Roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range connection.PeerCertificates[1:] {
		options.Intermediates.AddCert(certificate)
	}
	_, err := connection.PeerCertificates[0].Verify(options)
	return err == nil
}

// probePort connects to a port. If the server stays silent, it sends an HTTP request. The request has no Host
// header, which Redis would log as an attack.
func (p *Prober) probePort(ctx context.Context, target Target) Answer {
	connection, err := p.dialPort(ctx, target)
	if err != nil {
		return Answer{}
	}
	defer connection.Close()
	reader := bufio.NewReader(connection)
	_ = connection.SetDeadline(time.Now().Add(greetingDelay)) // it fails only on a closed connection
	if _, err := reader.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		return Answer{Open: err == nil}
	}
	_ = connection.SetDeadline(time.Now().Add(replyTimeout))
	if _, err := io.WriteString(connection, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return Answer{Open: true}
	}
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return Answer{Open: true}
	}
	defer response.Body.Close()
	return Answer{Open: true, Status: response.StatusCode}
}

func (p *Prober) dialPort(ctx context.Context, target Target) (net.Conn, error) {
	return p.Dial(ctx, "tcp", net.JoinHostPort(cmp.Or(target.Host, p.Address), target.Port))
}

// Listening returns the ports that accept a connection.
func (p *Prober) Listening(ctx context.Context, ports []Target) []Target {
	var listening []Target
	for _, target := range ports {
		if connection, err := p.dialPort(ctx, target); err == nil {
			_ = connection.Close() // nothing was written
			listening = append(listening, target)
		}
	}
	return listening
}
