package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// Registry looks up images by the names that are used in compose files.
type Registry interface {
	// Tags lists all tags of an image.
	Tags(ctx context.Context, image string) ([]string, error)
	// Digest returns the digest that a tag currently points to. For a multi-platform image, that is
	// the digest of the index. Given a digest in place of the tag, it checks that the registry has that image.
	Digest(ctx context.Context, image, tag string) (string, error)
}

const (
	// defaultTimeout limits one lookup of tags or of a digest, including retries.
	defaultTimeout = 45 * time.Second
	// maxResponseSize limits the size of a response, and maxTags limits the number of tags of an
	// image.
	maxResponseSize = 8 << 20
	maxTags         = 100_000
)

// remoteRegistry implements Registry with the OCI distribution API.
type remoteRegistry struct {
	puller  *remote.Puller
	timeout time.Duration
}

var _ Registry = (*remoteRegistry)(nil)

// NewRegistry returns a Registry that queries the registry named in each image reference. It uses
// the credentials of `docker login`, from $DOCKER_CONFIG/config.json or ~/.docker/config.json.
func NewRegistry() (Registry, error) {
	const connecting = 10 * time.Second
	direct := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: connecting}).DialContext,
		TLSHandshakeTimeout:   connecting,
		ResponseHeaderTimeout: defaultTimeout,
		ForceAttemptHTTP2:     true,
	}
	puller, err := remote.NewPuller(remote.WithTransport(boundedTransport{direct}), remote.WithAuthFromKeychain(dockerKeychain{}), remote.WithUserAgent("jaco"))
	if err != nil {
		return nil, fmt.Errorf("create registry client: %w", err)
	}
	return &remoteRegistry{puller, defaultTimeout}, nil
}

// Tags implements Registry.
func (r *remoteRegistry) Tags(ctx context.Context, image string) ([]string, error) {
	repository, err := name.NewRepository(image)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	pages, err := r.puller.Lister(ctx, repository)
	if err != nil {
		return nil, r.explain(ctx, repository, err)
	}
	var tags []string
	for pages.HasNext() {
		page, err := pages.Next(ctx)
		if err != nil {
			return nil, r.explain(ctx, repository, err)
		}
		if tags = append(tags, page.Tags...); len(tags) > maxTags {
			return nil, fmt.Errorf("%s lists more than %d tags", repository.RegistryStr(), maxTags)
		}
	}
	return tags, nil
}

// Digest implements Registry.
func (r *remoteRegistry) Digest(ctx context.Context, image, tag string) (string, error) {
	repository, err := name.NewRepository(image)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	var reference name.Reference = repository.Tag(tag)
	if strings.Contains(tag, ":") {
		if reference, err = name.NewDigest(image + "@" + tag); err != nil {
			return "", err
		}
	}
	// Try HEAD first, because it does not count against pull limits. Some registries do not support
	// it.
	if head, err := r.puller.Head(ctx, reference); err == nil {
		return head.Digest.String(), nil
	}
	manifest, err := r.puller.Get(ctx, reference)
	if err != nil {
		return "", r.explain(ctx, repository, err)
	}
	return manifest.Digest.String(), nil
}

// explain converts a registry error to a message with advice.
func (r *remoteRegistry) explain(ctx context.Context, repository name.Repository, err error) error {
	host := repository.RegistryStr()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) && !errors.Is(err, errHelperTimeout) { // the library does not always wrap the context's error
		return fmt.Errorf("%s does not answer within %s", host, r.timeout)
	}
	answer, ok := errors.AsType[*transport.Error](err)
	if !ok {
		return err
	}
	switch answer.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%s requires a login for %s, or has no such image; use docker login, or set DOCKER_CONFIG to a directory whose config.json has credentials for the image", host, repository.RepositoryStr())
	case http.StatusNotFound:
		return fmt.Errorf("%s has no such image or tag: %s", host, repository.RepositoryStr())
	case http.StatusTooManyRequests:
		return fmt.Errorf("%s is rate limiting requests; log in to the registry, or run the update less often", host)
	}
	return err
}

// boundedTransport limits response bodies to maxResponseSize.
type boundedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t boundedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err == nil {
		response.Body = &boundedBody{ReadCloser: response.Body, left: maxResponseSize}
	}
	return response, err
}

type boundedBody struct {
	io.ReadCloser
	left int
}

// Read implements io.Reader.
func (b *boundedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.left -= n; b.left < 0 {
		return 0, fmt.Errorf("the registry's response has more than %d bytes", maxResponseSize)
	}
	return n, err
}
