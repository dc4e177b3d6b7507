package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// sshDialer runs git services on an SSH server. It uses no SSH configuration or agent, and never
// accepts an unknown host key.
type sshDialer struct {
	where  endpoint
	signer ssh.Signer
	hosts  []byte
}

var _ dialer = (*sshDialer)(nil)

func newSSHDialer(where endpoint, c Credentials) (*sshDialer, error) {
	signer, err := parseSSHKey(c.SSHKey)
	if err != nil {
		return nil, err
	}
	return &sshDialer{where: where, signer: signer, hosts: c.KnownHosts}, nil
}

// checkKnownHosts checks the syntax of known_hosts data.
func checkKnownHosts(data []byte) error {
	rest := data
	for {
		_, _, _, _, next, err := ssh.ParseKnownHosts(rest)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			line := bytes.Count(data[:len(data)-len(rest)], []byte("\n")) + 1
			return fmt.Errorf("known hosts, at or after line %d: %w", line, err)
		}
		rest = next
	}
}

// hostKeys returns the host key callback, and the algorithms of the host's pinned keys. Without
// that list, a server with several keys might present a key that is not pinned.
func (d *sshDialer) hostKeys() (ssh.HostKeyCallback, []string, error) {
	// The knownhosts package can only read files.
	file, err := os.CreateTemp("", "jaco-known-hosts-")
	if err != nil {
		return nil, nil, fmt.Errorf("read known hosts: %w", err)
	}
	defer os.Remove(file.Name())
	_, err = file.Write(d.hosts)
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, nil, fmt.Errorf("read known hosts: %w", err)
	}
	check, err := knownhosts.New(file.Name())
	if err != nil {
		return nil, nil, fmt.Errorf("read known hosts: %w", err)
	}
	err = check(d.where.address(), &net.TCPAddr{IP: net.IPv4zero, Port: d.where.port}, d.signer.PublicKey())
	mismatch, found := errors.AsType[*knownhosts.KeyError](err)
	if !found {
		// The check above passes the client's key only to provoke a mismatch error, which lists the
		// host's pinned keys. No mismatch means that the client's key is revoked or was pinned by
		// mistake, so no list is available.
		return check, nil, nil
	}
	var algorithms []string
	for _, known := range mismatch.Want {
		kind := known.Key.Type()
		if kind == ssh.KeyAlgoRSA {
			algorithms = append(algorithms, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else if !slices.Contains(algorithms, kind) {
			algorithms = append(algorithms, kind)
		}
	}
	return check, algorithms, nil
}

// dial implements dialer.
func (d *sshDialer) dial(ctx context.Context, service string) (session, error) {
	check, algorithms, err := d.hostKeys()
	if err != nil {
		return nil, adviseDisk(os.TempDir(), err)
	}
	var hostErr error
	config := &ssh.ClientConfig{
		User: d.where.user, Auth: []ssh.AuthMethod{ssh.PublicKeys(d.signer)}, HostKeyAlgorithms: algorithms,
		HostKeyCallback: func(host string, remote net.Addr, key ssh.PublicKey) error {
			hostErr = d.explainHostKey(check(host, remote, key), key)
			return hostErr
		},
	}
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", d.where.address())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	watched := &idleConn{Conn: conn}
	transport, channels, requests, err := ssh.NewClientConn(watched, d.where.address(), config)
	if err != nil {
		stop()
		_ = conn.Close() // err is more informative
		if hostErr != nil {
			return nil, hostErr
		}
		return nil, d.explainHandshake(ctx, err)
	}
	c := &sshSession{client: ssh.NewClient(transport, channels, requests), stop: stop, cause: func() error { return context.Cause(ctx) }}
	if err := c.start(service, d.where.path); err != nil {
		return nil, errors.Join(c.explain(err), c.Close())
	}
	return c, nil
}

// explainHostKey converts a failed host key check to an error with advice.
func (d *sshDialer) explainHostKey(err error, key ssh.PublicKey) error {
	if err == nil {
		return nil
	}
	if mismatch, found := errors.AsType[*knownhosts.KeyError](err); found && len(mismatch.Want) == 0 {
		return fmt.Errorf("%w: %w: no key is pinned for host %s; %s", ErrUnreachable, ErrHostKey, d.where.host, d.where.keyscanAdvice())
	}
	return fmt.Errorf("%w: %w: host %s presented %s %s, which is not the pinned key; if the host has announced a new key, %s",
		ErrUnreachable, ErrHostKey, d.where.host, key.Type(), ssh.FingerprintSHA256(key), d.where.keyscanAdvice())
}

// explainHandshake distinguishes a rejected client key from a connection failure. It must match on
// the text, because the ssh package has no error type for a rejected key.
func (d *sshDialer) explainHandshake(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, cause)
	}
	if strings.Contains(err.Error(), "unable to authenticate") {
		return fmt.Errorf("%w: %w: %s refuses user %s with the key %s; add the public key as a deploy key, or replace the key in a running cluster with `jaco bootstrap repo --ssh-key FILE`",
			ErrUnreachable, ErrDenied, d.where.host, d.where.user, ssh.FingerprintSHA256(d.signer.PublicKey()))
	}
	return fmt.Errorf("%w: ssh to %s: %w", ErrUnreachable, d.where.address(), err)
}

// sshSession is a git service running on an SSH server.
type sshSession struct {
	client    *ssh.Client
	session   *ssh.Session
	stdin     io.WriteCloser
	stdout    io.Reader
	stderr    tailBuffer
	stop      func() bool
	requested bool
	cause     func() error // returns the context's cause, or nil if it is not done
}

func (c *sshSession) start(service, path string) error {
	session, err := c.client.NewSession()
	if err != nil {
		return fmt.Errorf("open session: %w", err)
	}
	c.session = session
	session.Stderr = &c.stderr
	if c.stdin, err = session.StdinPipe(); err != nil {
		return fmt.Errorf("open session: %w", err)
	}
	if c.stdout, err = session.StdoutPipe(); err != nil {
		return fmt.Errorf("open session: %w", err)
	}
	command := service + " '" + strings.ReplaceAll(path, "'", `'\''`) + "'"
	if err := session.Start(command); err != nil {
		return fmt.Errorf("start %s: %w", service, err)
	}
	return nil
}

func (c *sshSession) advertisement() io.Reader { return c.stdout }

func (c *sshSession) request(request []byte) (io.Reader, error) {
	c.requested = true
	if _, err := c.stdin.Write(request); err != nil {
		return nil, c.explain(fmt.Errorf("send request: %w", err))
	}
	return c.stdout, nil
}

func (c *sshSession) explain(err error) error {
	if cause := c.cause(); cause != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, cause)
	}
	if isLocalError(err) {
		return err
	}
	if errors.Is(err, packp.ErrEmptyInput) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		// The remote command has exited. Wait until stderr is complete.
		_ = c.session.Wait()
	}
	messages := c.stderr.String()
	if messages == "" {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	lower := strings.ToLower(messages)
	for _, sign := range []string{"not appear to be a git repository", "not found", "does not exist", "no such"} {
		if strings.Contains(lower, sign) {
			return fmt.Errorf("%w: %w: the server says: %s", ErrUnreachable, ErrGone, messages)
		}
	}
	return fmt.Errorf("%w: %w; the server says: %s", ErrUnreachable, err, messages)
}

// Close implements session. If no request was sent, it first sends a flush packet so that the
// server exits cleanly.
func (c *sshSession) Close() error {
	if !c.requested && c.stdin != nil {
		_, _ = io.WriteString(c.stdin, "0000")
	}
	c.stop()
	if err := c.client.Close(); err != nil && !errors.Is(err, net.ErrClosed) && c.cause() == nil {
		return fmt.Errorf("close connection: %w", err)
	}
	return nil
}

// idleConn makes reads and writes fail after idleTimeout without progress.
type idleConn struct{ net.Conn }

func (c *idleConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *idleConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// tailBuffer keeps the last 4 KiB of a server's messages. It is safe for concurrent use.
type tailBuffer struct {
	mu   sync.Mutex // guards the field below
	data []byte
}

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	const most = 4096
	b.data = append(b.data, p...)
	b.data = b.data[max(0, len(b.data)-most):]
	return len(p), nil
}

func (b *tailBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return printable(b.data)
}
