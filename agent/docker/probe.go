package docker

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// maxProbeResponse limits the bytes that a check reads, including headers.
const maxProbeResponse = 64 << 10

// Probe implements engine.Engine. It uses plain connections instead of an http.Client, so that no redirect or proxy
// setting can lead it elsewhere.
func (e *Engine) Probe(ctx context.Context, target engine.ProbeTarget, check *desired.NodeCheck) error {
	ctx, cancel := context.WithTimeout(ctx, check.Timeout)
	defer cancel()
	p := probe{target: target, check: check, host: cmp.Or(check.Host, fmt.Sprintf("localhost:%d", check.Port))}
	err := p.run(ctx)
	if _, hasResponded := errors.AsType[engine.ResponseError](err); hasResponded && check.WildcardHost != "" {
		if p.host = check.WildcardHost; p.run(ctx) == nil {
			return nil
		}
	}
	return err
}

// probe is one check of a container.
type probe struct {
	target engine.ProbeTarget
	check  *desired.NodeCheck
	host   string // the value of the Host header
}

// probeResponse holds the parts of a response that a check uses.
type probeResponse struct {
	status   int
	location string
	cookies  []*http.Cookie
}

func (p *probe) run(ctx context.Context) error {
	response, err := p.get(ctx, p.check.Path, nil)
	switch {
	case err != nil:
		return probeError(ctx, p.check, err)
	case response == nil:
		return nil
	case response.status >= http.StatusInternalServerError:
		return p.failure(statusText(response))
	case response.status >= http.StatusBadRequest:
		return p.failure(statusText(response) + " for the host " + p.host + p.clientHint(response))
	}
	return p.followRedirects(ctx, response)
}

func (p *probe) failure(text string) error {
	return engine.ResponseError(p.check.Request() + ": " + text)
}

// clientHint names the other common cause of status 403.
func (p *probe) clientHint(response *probeResponse) string {
	if response.status != http.StatusForbidden || !p.target.Address.IsValid() {
		return ""
	}
	return " (the request comes from the node, not from 127.0.0.1)"
}

func statusText(response *probeResponse) string {
	return strings.TrimSpace(fmt.Sprintf("%d %s", response.status, http.StatusText(response.status)))
}

// dial connects to the checked port. If the container refuses that, dial tries the container's other addresses,
// because a program that listens on its host name can get any of them.
func (p *probe) dial(ctx context.Context) (net.Conn, error) {
	dialer := net.Dialer{KeepAlive: -1}
	var conn net.Conn
	var err error
	if p.target.Address.IsValid() {
		conn, err = dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(p.target.Address, p.check.Port).String())
	} else {
		conn, err = dialInside(ctx, p.target.PID, fmt.Sprintf("127.0.0.1:%d", p.check.Port))
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return conn, err
	}
	sockets, _ := listeningSockets(ctx, p.target.PID) // without the list, the first error stands
	for _, s := range sockets {
		if address := s.address.Addr(); s.address.Port() == p.check.Port && address.IsGlobalUnicast() {
			return dialInside(ctx, p.target.PID, s.address.String())
		}
	}
	return nil, err
}

// dialInside connects to an address from the network namespace of a process.
func dialInside(ctx context.Context, pid int, address string) (net.Conn, error) {
	entered := false
	conn, err := inNetworkOf(ctx, pid, func() (net.Conn, error) {
		entered = true
		return (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", address)
	})
	if !entered {
		return nil, fmt.Errorf("%w: %w", engine.ErrNotProbed, err)
	}
	return conn, err
}

// get requests a path. For a TCP check, it only connects, and returns nil.
func (p *probe) get(ctx context.Context, path string, cookies []*http.Cookie) (*probeResponse, error) {
	conn, err := p.dial(ctx)
	if err != nil {
		return nil, err
	}
	closeConn := func() { _ = conn.Close() } // the result is known by then
	defer closeConn()
	if path == "" {
		return nil, nil
	}
	defer context.AfterFunc(ctx, closeConn)()
	var stream io.ReadWriter = conn
	if p.check.HTTPS {
		name, _, _ := strings.Cut(p.host, ":")
		stream = tls.Client(conn, &tls.Config{ServerName: name, InsecureSkipVerify: true}) //nolint:gosec // as for the route's requests
	}
	if _, err := io.WriteString(stream, p.request(path, cookies)); err != nil {
		return nil, err
	}
	return readResponse(stream)
}

func (p *probe) request(path string, cookies []*http.Cookie) string {
	request := "GET " + path + " HTTP/1.1\r\n" +
		"Host: " + p.host + "\r\n" +
		"User-Agent: jaco-healthcheck\r\nAccept: */*\r\nConnection: close\r\n"
	if p.check.BehindTLS {
		request += "X-Forwarded-Proto: https\r\n" // otherwise frameworks only redirect to HTTPS
	}
	var pairs []string
	for _, cookie := range cookies {
		pairs = append(pairs, cookie.String())
	}
	if len(pairs) > 0 {
		request += "Cookie: " + strings.Join(pairs, "; ") + "\r\n"
	}
	return request + "\r\n"
}

// readResponse returns the first response that is not informational.
func readResponse(stream io.Reader) (*probeResponse, error) {
	limited := &io.LimitedReader{R: stream, N: maxProbeResponse}
	for reader := bufio.NewReader(limited); ; {
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			return nil, err
		}
		// Read the body, because servers log an error if a client leaves early, and can hang after the headers.
		_, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close() // reads nothing more
		if err != nil && limited.N > 0 {
			return nil, err
		}
		if response.StatusCode >= http.StatusOK {
			return &probeResponse{response.StatusCode, response.Header.Get("Location"), response.Cookies()}, nil
		}
	}
}

// probeError describes why a check got no response. It drops the text of net/http's errors, which quotes the container's output.
func probeError(ctx context.Context, check *desired.NodeCheck, err error) error {
	exhaustions := []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL}
	switch errno, isSystemError := errors.AsType[syscall.Errno](err); {
	case errors.Is(err, engine.ErrNotProbed):
	case slices.Contains(exhaustions, errno):
		err = fmt.Errorf("%w: %w", engine.ErrNotProbed, errno)
	case ctx.Err() != nil, os.IsTimeout(err):
		err = fmt.Errorf("no answer within %s", check.Timeout)
	case errno == syscall.ECONNREFUSED:
		err = fmt.Errorf("%w (possible causes: the program needs a longer start_period, or does not listen on 0.0.0.0:%d)", errno, check.Port)
	case isSystemError:
		err = errno
	default:
		err = errors.New("no valid HTTP response")
	}
	return fmt.Errorf("%s: %w", check.Request(), err)
}
