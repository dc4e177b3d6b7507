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

// Probe implements engine.Engine. It uses a plain connection instead of an http.Client, so that no redirect or proxy setting can
// lead it elsewhere.
func (e *Engine) Probe(ctx context.Context, pid int, address netip.Addr, check *desired.NodeCheck) error {
	ctx, cancel := context.WithTimeout(ctx, check.Timeout)
	defer cancel()
	conn, err := dialContainer(ctx, pid, address, check.Port)
	if err != nil {
		return probeError(ctx, check, err)
	}
	defer func() { _ = conn.Close() }() // the result is known by then
	if check.Path == "" {
		return nil
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	code, err := requestStatus(conn, check)
	switch {
	case err != nil:
		return probeError(ctx, check, err)
	case code < http.StatusBadRequest:
		return nil
	}
	failure := strings.TrimSpace(fmt.Sprintf("%s: %d %s", check.Request(), code, http.StatusText(code)))
	if code < http.StatusInternalServerError { // the application may not know the host name
		failure += " for the host " + probeHost(check)
	}
	return errors.New(failure)
}

func probeHost(check *desired.NodeCheck) string {
	return cmp.Or(check.Host, fmt.Sprintf("localhost:%d", check.Port))
}

// dialContainer connects to a container's address. Without an address, it connects to the container's loopback interface.
func dialContainer(ctx context.Context, pid int, address netip.Addr, port uint16) (net.Conn, error) {
	dialer := net.Dialer{KeepAlive: -1}
	if address.IsValid() {
		return dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(address, port).String())
	}
	entered := false
	conn, err := inNetworkOf(ctx, pid, func() (net.Conn, error) {
		entered = true
		return dialer.DialContext(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
	})
	if !entered {
		return nil, fmt.Errorf("%w: %w", engine.ErrNotProbed, err)
	}
	return conn, err
}

// requestStatus sends the request of an HTTP check, and returns the final status code.
func requestStatus(conn net.Conn, check *desired.NodeCheck) (int, error) {
	if check.HTTPS {
		conn = tls.Client(conn, &tls.Config{ServerName: check.Host, InsecureSkipVerify: true}) //nolint:gosec // as for the route's requests
	}
	request := "GET " + check.Path + " HTTP/1.1\r\n" +
		"Host: " + probeHost(check) + "\r\n" +
		"User-Agent: jaco-healthcheck\r\nAccept: */*\r\nConnection: close\r\n"
	if check.BehindTLS {
		request += "X-Forwarded-Proto: https\r\n" // otherwise frameworks only redirect to HTTPS
	}
	if _, err := io.WriteString(conn, request+"\r\n"); err != nil {
		return 0, err
	}
	limited := &io.LimitedReader{R: conn, N: maxProbeResponse}
	for reader := bufio.NewReader(limited); ; {
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			return 0, err
		}
		// Read the body, because servers log an error if a client leaves early, and can hang after the headers.
		_, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close() // reads nothing more
		if err != nil && limited.N > 0 {
			return 0, err
		}
		if response.StatusCode >= http.StatusOK {
			return response.StatusCode, nil
		}
	}
}

// probeError describes why a check got no response. It drops the text of net/http's errors, which quotes the container's output.
func probeError(ctx context.Context, check *desired.NodeCheck, err error) error {
	exhaustions := []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL}
	var errno syscall.Errno
	switch isSystemError := errors.As(err, &errno); {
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
