package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// httpDialer implements git's smart HTTP protocol. It keeps connections open for the next poll.
type httpDialer struct {
	client         *http.Client
	base           string
	user, password string
}

var _ dialer = (*httpDialer)(nil)

// defaultTokenUser is the user name that is sent with a bare token. Most hosts ignore the name.
const defaultTokenUser = "x-access-token"

// adviseUser returns a hint that some tokens need a user name, or "" if a name is configured.
func (d *httpDialer) adviseUser() string {
	if d.user != defaultTokenUser {
		return ""
	}
	return "; a GitLab deploy token needs its user name: write USER:TOKEN into the file, as in gitlab+deploy-token-1:TOKEN"
}

func newHTTPDialer(rawURL string, c Credentials) *httpDialer {
	d := &httpDialer{base: strings.TrimSuffix(rawURL, "/")}
	if token := strings.TrimSpace(string(c.Token)); token != "" {
		d.user, d.password = defaultTokenUser, token
		if user, password, found := strings.Cut(token, ":"); found {
			d.user, d.password = user, password
		}
	}
	d.client = &http.Client{
		CheckRedirect: checkRedirect,
		Transport: &http.Transport{
			Proxy:                 http.ProxyFromEnvironment,
			DialContext:           (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext,
			TLSHandshakeTimeout:   dialTimeout,
			ResponseHeaderTimeout: idleTimeout,
			IdleConnTimeout:       2 * time.Minute,
			MaxIdleConnsPerHost:   2,
			ForceAttemptHTTP2:     true,
		},
	}
	return d
}

// checkRedirect allows redirects only to the same host, and not from HTTPS to HTTP, because
// requests carry the credentials.
func checkRedirect(next *http.Request, before []*http.Request) error {
	first := before[0].URL
	if next.URL.Hostname() != first.Hostname() || first.Scheme == schemeHTTPS && next.URL.Scheme != schemeHTTPS {
		return fmt.Errorf("the server redirects to %s://%s%s: if you trust that address, use it as the repository's URL",
			next.URL.Scheme, next.URL.Host, next.URL.Path)
	}
	if len(before) >= 5 {
		return errors.New("the server sent too many redirects")
	}
	return nil
}

func (d *httpDialer) close() { d.client.CloseIdleConnections() }

// dial implements dialer.
func (d *httpDialer) dial(ctx context.Context, service string) (session, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	c := &httpSession{
		dialer: d, service: service, cancel: cancel, idle: newIdleWatch(cancel),
		newRequest: func(method, address string, body io.Reader) (*http.Request, error) {
			return http.NewRequestWithContext(ctx, method, address, body)
		},
		cause: func() error {
			if ctx.Err() == nil {
				return nil
			}
			return context.Cause(ctx)
		},
	}
	if err := c.start(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// httpSession is a ref query followed by at most one fetch or push.
type httpSession struct {
	dialer     *httpDialer
	service    string
	cancel     context.CancelCauseFunc
	idle       *idleWatch
	newRequest func(method, address string, body io.Reader) (*http.Request, error)
	cause      func() error // returns the context's cause, or nil if it is not done
	base       string       // the repository's URL after redirects
	body       io.ReadCloser
}

func (c *httpSession) start() error {
	const suffix = "/info/refs"
	request, err := c.newRequest(http.MethodGet, c.dialer.base+suffix+"?service="+c.service, nil)
	if err != nil {
		return fmt.Errorf("query refs: %w", err)
	}
	final, err := c.send(request, "application/x-"+c.service+"-advertisement")
	if err != nil {
		return err
	}
	final.RawQuery = ""
	c.base = strings.TrimSuffix(final.String(), suffix)
	return nil
}

func (c *httpSession) advertisement() io.Reader { return &activityReader{c} }

func (c *httpSession) request(body []byte) (io.Reader, error) {
	c.closeBody()
	request, err := c.newRequest(http.MethodPost, c.base+"/"+c.service, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("request %s: %w", c.service, err)
	}
	request.Header.Set("Content-Type", "application/x-"+c.service+"-request")
	if _, err := c.send(request, "application/x-"+c.service+"-result"); err != nil {
		return nil, err
	}
	return &activityReader{c}, nil
}

// send performs a request and stores the response body in c.body. It returns the URL after
// redirects.
func (c *httpSession) send(request *http.Request, want string) (*url.URL, error) {
	request.Header.Set("Accept", want)
	request.Header.Set("User-Agent", "git/2 (jaco)") // some hosts look for "git/"
	if c.dialer.password != "" {
		request.SetBasicAuth(c.dialer.user, c.dialer.password)
	}
	c.idle.reset()
	response, err := c.dialer.client.Do(request) //nolint:bodyclose // closed by closeBody
	if err != nil {
		return nil, c.explain(err)
	}
	c.body = response.Body
	if err := c.checkResponse(response, want); err != nil {
		return nil, err
	}
	final := *response.Request.URL
	return &final, nil
}

// checkResponse returns a descriptive error unless the response is a successful git response.
func (c *httpSession) checkResponse(response *http.Response, want string) error {
	host := response.Request.URL.Host
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden:
		if c.dialer.password == "" {
			return fmt.Errorf("%w: %w: %s asks for credentials (%s); give a token with --token-file", ErrUnreachable, ErrDenied, host, response.Status)
		}
		if c.service == receivePack {
			return fmt.Errorf("%w: %w: %s refuses the push (%s): the token may lack write access to the repository%s",
				ErrUnreachable, ErrDenied, host, response.Status, c.serverMessage(response))
		}
		return fmt.Errorf("%w: %w: %s refuses the token (%s); it may have expired or lack read access to the repository%s; to replace it in a running cluster, run `jaco bootstrap repo --token-file FILE`",
			ErrUnreachable, ErrDenied, host, response.Status, c.dialer.adviseUser())
	case http.StatusNotFound, http.StatusGone:
		return fmt.Errorf("%w: %w: %s answers %s; the path is wrong, or the token has no access to the repository", ErrUnreachable, ErrGone, host, response.Status)
	default:
		return fmt.Errorf("%w: %s answers %s%s", ErrUnreachable, host, response.Status, c.serverMessage(response))
	}
	if kind := response.Header.Get("Content-Type"); kind != want {
		return fmt.Errorf("%w: %s is not a git server at this URL: the response has the content type %q", ErrUnreachable, host, printable([]byte(kind)))
	}
	return nil
}

// serverMessage returns the start of a plain-text error response, prefixed with ": " and with the
// token redacted. It returns "" for other responses.
func (c *httpSession) serverMessage(response *http.Response) string {
	const most = 300
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/plain") {
		return ""
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, most))
	if err != nil || len(text) == 0 {
		return "" // the status code is enough
	}
	if c.dialer.password != "" {
		text = bytes.ReplaceAll(text, []byte(c.dialer.password), []byte("…"))
	}
	return ": " + printable(text)
}

func (c *httpSession) explain(err error) error {
	if cause := c.cause(); cause != nil {
		if errors.Is(cause, ErrUnreachable) {
			return cause
		}
		return fmt.Errorf("%w: %w", ErrUnreachable, cause)
	}
	if isLocalError(err) || errors.Is(err, ErrUnreachable) {
		return err
	}
	// url.Error repeats the whole URL.
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// Close implements session.
func (c *httpSession) Close() error {
	defer c.cancel(nil)
	c.idle.stop()
	c.closeBody()
	return nil
}

// closeBody drains and closes the response body, so that the connection can be reused.
func (c *httpSession) closeBody() {
	if c.body == nil {
		return
	}
	const most = 4096
	_, _ = io.CopyN(io.Discard, c.body, most)
	c.body.Close()
	c.body = nil
}

// activityReader reads the current response body, and resets the idle timer when data arrives.
type activityReader struct{ c *httpSession }

func (r *activityReader) Read(p []byte) (int, error) {
	n, err := r.c.body.Read(p)
	if n > 0 {
		r.c.idle.reset()
	}
	return n, err
}
