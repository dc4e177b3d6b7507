package upgrade

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// Downloader downloads jacod binaries.
type Downloader struct {
	// Transport sends the requests. The default uses the proxy from the environment.
	Transport http.RoundTripper
	// MaxSize limits the size of a binary, in bytes. A release is under 200 MiB.
	MaxSize int64
	// Timeout limits one download.
	Timeout time.Duration
}

// DefaultDownloader returns the Downloader that nodes use.
func DefaultDownloader() Downloader {
	return Downloader{Transport: http.DefaultTransport, MaxSize: 512 << 20, Timeout: 15 * time.Minute}
}

// maxRedirects limits the redirects of one download.
const maxRedirects = 10

// Fetch downloads the wanted version into the store, verifies its SHA-256 against the commit, and
// returns its path. It skips the download if the store already has a matching binary.
func (s *Store) Fetch(ctx context.Context, from Downloader, wanted *desired.Upgrade) (string, error) {
	sum := wanted.SHA256[runtime.GOARCH]
	if sum == "" {
		return "", fmt.Errorf("upgrade.sha256 in %s has no checksum for this node's architecture, %s: add one", desired.ClusterFile, runtime.GOARCH)
	}
	path := s.Program(wanted.Version)
	if have, err := sumOf(path); err == nil && have == sum {
		return path, nil
	}
	directory := filepath.Dir(path)
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return "", fmt.Errorf("create the file for version %s: %w", wanted.Version, err)
	}
	file, err := os.CreateTemp(directory, programName+".*")
	if err != nil {
		return "", fmt.Errorf("create the file for version %s: %w", wanted.Version, err)
	}
	defer os.Remove(file.Name()) // no-op after a successful rename
	err = errors.Join(from.download(ctx, wanted, sum, file), file.Chmod(0o700), s.disk.SyncFile(file), file.Close())
	if err != nil {
		return "", err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return "", fmt.Errorf("store version %s: %w", wanted.Version, err)
	}
	// Make the binary durable now. Otherwise the Choice, which is written later, could refer to a
	// missing file after a power loss.
	for _, path := range []string{directory, s.directory} {
		if err := s.disk.SyncDirectory(path); err != nil {
			return "", fmt.Errorf("store version %s: %w", wanted.Version, err)
		}
	}
	return path, nil
}

func (d Downloader) download(ctx context.Context, wanted *desired.Upgrade, sum string, to io.Writer) error {
	url := strings.ReplaceAll(wanted.URL, desired.ArchMark, runtime.GOARCH)
	ctx, cancel := context.WithTimeoutCause(ctx, d.Timeout, fmt.Errorf("timed out after %s", d.Timeout))
	defer cancel()
	fail := func(err error) error {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return fmt.Errorf("download %s: %w", url, err)
	}
	client := http.Client{Transport: d.Transport, CheckRedirect: func(next *http.Request, before []*http.Request) error {
		if len(before) >= maxRedirects {
			return fmt.Errorf("more than %d redirects", maxRedirects)
		}
		return desired.CheckEndpoint(next.URL.String(), wanted.Insecure)
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return fail(err)
	}
	response, err := client.Do(request)
	if err != nil {
		return fail(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fail(fmt.Errorf("the server responded with %s", response.Status))
	}
	digest := sha256.New()
	size, err := io.Copy(io.MultiWriter(to, digest), io.LimitReader(response.Body, d.MaxSize+1))
	switch {
	case err != nil:
		return fail(err)
	case size > d.MaxSize:
		return fail(fmt.Errorf("the file exceeds the limit of %d bytes", d.MaxSize))
	}
	if have := hex.EncodeToString(digest.Sum(nil)); have != sum {
		return fail(fmt.Errorf("the file's SHA-256 is %s, but %s expects %s: correct upgrade.sha256.%s, or find out why the file changed",
			have, desired.ClusterFile, sum, runtime.GOARCH))
	}
	return nil
}

// sumOf returns the hex SHA-256 of a file.
func sumOf(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	digest := sha256.New()
	if _, err := io.Copy(digest, file); err != nil {
		return "", err
	}
	return hex.EncodeToString(digest.Sum(nil)), nil
}
