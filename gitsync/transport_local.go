package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
)

// localDialer runs a git service as a subprocess. It is used only for pushes, so that the
// repository's permissions, locks and hooks apply. Reading a local repository does not need git.
type localDialer struct{ path string }

var _ dialer = localDialer{}

// dial implements dialer.
func (d localDialer) dial(ctx context.Context, service string) (session, error) {
	c := &localSession{cmd: exec.CommandContext(ctx, service, d.path)}
	c.cmd.Stderr = &c.stderr
	var err error
	if c.stdin, err = c.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("run %s: %w", service, err)
	}
	if c.stdout, err = c.cmd.StdoutPipe(); err != nil {
		return nil, fmt.Errorf("run %s: %w", service, err)
	}
	if err := c.cmd.Start(); errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("%w: git is needed to push to a repository on this machine; install it", ErrUnreachable)
	} else if err != nil {
		return nil, fmt.Errorf("run %s: %w", service, err)
	}
	return c, nil
}

// localSession is a running git service subprocess.
type localSession struct {
	cmd       *exec.Cmd
	stdin     io.WriteCloser
	stdout    io.Reader
	stderr    tailBuffer
	requested bool
}

func (c *localSession) advertisement() io.Reader { return c.stdout }

func (c *localSession) request(request []byte) (io.Reader, error) {
	c.requested = true
	if _, err := c.stdin.Write(request); err != nil {
		return nil, c.explain(fmt.Errorf("send request: %w", err))
	}
	return c.stdout, nil
}

func (c *localSession) explain(err error) error {
	if isLocalError(err) {
		return err
	}
	_ = c.Close() // wait until stderr is complete
	if messages := c.stderr.String(); messages != "" {
		return fmt.Errorf("%w: git says: %s", ErrUnreachable, messages)
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// Close implements session.
func (c *localSession) Close() error {
	if !c.requested {
		_, _ = io.WriteString(c.stdin, "0000")
	}
	return errors.Join(c.stdin.Close(), c.cmd.Wait())
}
