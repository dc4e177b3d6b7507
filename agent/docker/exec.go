package docker

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/desired"
)

// Check implements engine.Engine. It runs the healthcheck command as the engine would, with the
// container's user and environment. A CMD-SHELL check runs in the container's configured shell.
func (e *Engine) Check(ctx context.Context, id string) (bool, error) {
	in, err := e.api().ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return false, translate(err)
	}
	command := checkCommand(in.Container.Config)
	if command == nil {
		return false, nil
	}
	status, err := e.exec(ctx, id, client.ExecCreateOptions{Cmd: command, AttachStdout: true, AttachStderr: true}, nil, io.Discard)
	if err != nil {
		return false, fmt.Errorf("run the healthcheck: %w", err)
	}
	return status == 0, nil
}

// maxHookOutput is the number of bytes of a hook's output that are kept.
const maxHookOutput = 4096

// Exec implements engine.Engine.
func (e *Engine) Exec(ctx context.Context, id string, h desired.Hook, privileges []string) (status int, output string, err error) {
	kept := &headWriter{left: maxHookOutput}
	// A TTY merges stdout and stderr into one unframed stream.
	status, err = e.exec(ctx, id, client.ExecCreateOptions{
		Cmd: h.Command, User: h.User, WorkingDir: h.WorkingDir, Env: request.Environment(h.Environment), Privileged: h.Privileged,
		AttachStdout: true, AttachStderr: true, TTY: true,
	}, privileges, kept)
	return status, kept.String(), err
}

// headWriter is an io.Writer that keeps only the first bytes written to it.
type headWriter struct {
	strings.Builder
	left int
}

func (h *headWriter) Write(p []byte) (int, error) {
	n := min(len(p), h.left)
	h.left -= n
	_, _ = h.Builder.Write(p[:n])
	return len(p), nil
}

// exec runs a command in a container and waits for it to exit.
func (e *Engine) exec(ctx context.Context, id string, options client.ExecCreateOptions, privileges []string, output io.Writer) (status int, err error) {
	execID, err := e.createExec(ctx, id, options, privileges)
	if err != nil {
		return 0, err
	}
	attached, err := e.api().ExecAttach(ctx, execID, client.ExecAttachOptions{TTY: options.TTY})
	if err != nil {
		return 0, translate(err)
	}
	defer attached.Close()
	// The hijacked connection does not observe ctx.
	defer context.AfterFunc(ctx, attached.Close)()
	if _, err := io.Copy(output, attached.Reader); err != nil || ctx.Err() != nil {
		return 0, cmp.Or(ctx.Err(), translate(err))
	}
	ran, err := e.api().ExecInspect(ctx, execID, client.ExecInspectOptions{})
	if err != nil {
		return 0, translate(err)
	}
	if ran.Running {
		return 0, fmt.Errorf("the command closed its output but is still running")
	}
	return ran.ExitCode, nil
}

// checkCommand returns the command of a container's healthcheck, or nil if it has none. It
// understands the forms of Healthcheck.Test in the image specification.
func checkCommand(config *container.Config) []string {
	if config == nil || config.Healthcheck == nil || len(config.Healthcheck.Test) < 2 {
		return nil
	}
	test := config.Healthcheck.Test
	switch test[0] {
	case "CMD":
		return test[1:]
	case "CMD-SHELL":
		shell := config.Shell
		if len(shell) == 0 {
			shell = []string{"/bin/sh", "-c"}
		}
		return append(shell[:len(shell):len(shell)], test[1])
	}
	return nil
}
