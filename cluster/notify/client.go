package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired"
)

const (
	requestTimeout = 10 * time.Second
	// maxResponseBytes limits how many bytes of an error response are read.
	maxResponseBytes = 64 << 10
	// maxQuotedBytes limits how many bytes of an error response are quoted in the error.
	maxQuotedBytes = 200
)

// Secrets resolves the secrets in cluster.yaml.
type Secrets interface {
	// Secret returns the plaintext of a secret, which is given either as an encrypted value (see
	// desired.IsEncrypted) or as a name. The notifier does not cache the plaintext.
	Secret(ctx context.Context, secret string) ([]byte, error)
}

// NewTransport returns a transport for Config.Transport. It requires TLS 1.2 or newer, trusts the
// system's CAs, and has timeouts for dialing, the handshake and the response headers.
func NewTransport() *http.Transport {
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		DialContext:            (&net.Dialer{Timeout: requestTimeout, KeepAlive: 30 * time.Second}).DialContext,
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:    requestTimeout,
		ResponseHeaderTimeout:  requestTimeout,
		IdleConnTimeout:        30 * time.Second,
		MaxIdleConnsPerHost:    1,
		MaxResponseHeaderBytes: 64 << 10,
		ForceAttemptHTTP2:      true,
	}
}

// client sends requests to receivers. It does not follow redirects, because a redirect would send the credentials
// and the body to another address.
type client struct {
	http    *http.Client
	secrets Secrets
}

func newClient(transport http.RoundTripper, secrets Secrets) *client {
	return &client{secrets: secrets, http: &http.Client{
		Transport: transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// secret returns the plaintext of a secret, which must be a single line of text.
func (c *client) secret(ctx context.Context, secret string) (string, error) {
	name := secretLabel(secret)
	data, err := c.secrets.Secret(ctx, secret)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	text := strings.TrimSpace(string(data))
	if text == "" || strings.ContainsFunc(text, unicode.IsControl) {
		return "", fmt.Errorf("%s must be a single, non-empty line of text", name)
	}
	return text, nil
}

// secretLabel describes a secret in error messages.
func secretLabel(secret string) string {
	if desired.IsEncrypted(secret) {
		return "the secret in cluster.yaml"
	}
	return "secret " + secret
}

// request is an HTTP request to a receiver.
type request struct {
	address  string
	insecure bool // allows an http:// address
	header   http.Header
	body     []byte
	secrets  []string // secrets to redact when an error quotes the response
}

// post is like do for a request with a JSON body.
func (c *client) post(ctx context.Context, p request) error {
	return c.do(ctx, http.MethodPost, p)
}

// do sends a request. If the response status is not 2xx, the error wraps a *responseError.
func (c *client) do(ctx context.Context, method string, p request) error {
	if err := desired.CheckEndpoint(p.address, p.insecure); err != nil {
		return fmt.Errorf("the URL %w", err)
	}
	r, err := http.NewRequestWithContext(ctx, method, p.address, bytes.NewReader(p.body))
	if err != nil { // not wrapped, because err contains the URL
		return errors.New("the URL is invalid")
	}
	r.Header = p.header.Clone()
	if p.body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	r.Header.Set("User-Agent", "jacod")
	response, err := c.http.Do(r)
	if err != nil {
		return withoutURL(err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 {
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil {
		body = nil // the status code is enough
	}
	return errorFromResponse(response, body, p.secrets)
}

// encode marshals a request body. Its error wraps errPermanent.
func encode(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("%w: encode: %w", errPermanent, err)
	}
	return data, nil
}

// withoutURL strips the URL, which may be a secret, from a net/http error.
func withoutURL(err error) error {
	if at, ok := errors.AsType[*url.Error](err); ok {
		return at.Err
	}
	return err
}

// responseError is an HTTP response with a status other than 2xx.
type responseError struct {
	code int
	body string
}

// Error implements error.
func (e *responseError) Error() string {
	text := fmt.Sprintf("the server responded with %d %s", e.code, http.StatusText(e.code))
	if e.code/100 == 3 {
		text += " (redirects are not followed; if the new location is correct, set it as the URL in cluster.yaml)"
	}
	if e.body != "" {
		text += ": " + e.body
	}
	return text
}

// errorFromResponse converts an unsuccessful response to an error. If a retry cannot succeed, the
// error wraps errPermanent. For other responses, a Retry-After header in seconds makes the error a
// *retryError.
func errorFromResponse(response *http.Response, body []byte, hide []string) error {
	err := error(&responseError{response.StatusCode, quoteBody(body, hide)})
	switch response.StatusCode {
	case http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: %w", errPermanent, err)
	}
	if seconds, parseErr := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 32); parseErr == nil {
		return &retryError{err, time.Duration(seconds) * time.Second}
	}
	return err
}

// quoteBody returns the start of a response body as one printable line. It redacts every secret in
// the list "hide".
func quoteBody(body []byte, hide []string) string {
	text := string(body)
	for _, secret := range hide {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "…")
		}
	}
	text = strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, " "))), " ")
	return truncate(text, maxQuotedBytes)
}

// truncate shortens text to the given maximum number of bytes, including the ellipsis that it
// appends. It cuts at a character boundary.
func truncate(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return display.Shorten(text, most-len(display.Ellipsis))
}
