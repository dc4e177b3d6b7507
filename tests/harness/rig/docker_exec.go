package rig

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Exec runs a command in a container, like "docker exec", and returns its trimmed standard output.
// A non-zero exit status is returned as a *CommandError.
func (d *Docker) Exec(ctx context.Context, container string, command ...string) (string, error) {
	var made struct{ ID string }
	in := map[string]any{"AttachStdout": true, "AttachStderr": true, "Cmd": command}
	var err error
	repeatWhilePaused(ctx, func() bool {
		err = d.Do(ctx, http.MethodPost, "/containers/"+url.PathEscape(container)+"/exec", in, &made)
		return err != nil && strings.Contains(err.Error(), "is paused")
	})
	if err != nil {
		return "", err
	}
	data, err := d.send(ctx, http.MethodPost, "/exec/"+made.ID+"/start", "application/json", strings.NewReader(`{"Detach":false,"Tty":false}`))
	if err != nil {
		return "", fmt.Errorf("run %s in %.12s: %w", strings.Join(command, " "), container, err)
	}
	stdout, stderr := demultiplex(data)
	var ended struct{ ExitCode int }
	if err := d.Do(ctx, http.MethodGet, "/exec/"+made.ID+"/json", nil, &ended); err != nil {
		return stdout, err
	}
	if ended.ExitCode != 0 {
		return stdout, &CommandError{Args: command, Code: ended.ExitCode, Stderr: stderr, Err: fmt.Errorf("exit status %d", ended.ExitCode)}
	}
	return stdout, nil
}

// frameHeaderSize is the size of the header before each chunk of output: the stream number, three zero
// bytes and the length (API 1.41, "Stream format").
const frameHeaderSize = 8

// demultiplex splits the engine's multiplexed output into stdout and stderr.
func demultiplex(data []byte) (stdout, stderr string) {
	var streams [3]strings.Builder
	for len(data) >= frameHeaderSize {
		stream, size := data[0], int(binary.BigEndian.Uint32(data[4:frameHeaderSize]))
		data = data[frameHeaderSize:]
		size = min(size, len(data))
		if int(stream) < len(streams) {
			streams[stream].Write(data[:size])
		}
		data = data[size:]
	}
	return strings.TrimSpace(streams[1].String()), strings.TrimSpace(streams[2].String())
}

// SharedFiles returns the given programs of this machine and the shared libraries that they load,
// in the form of Image.Copies. Use it to build an image with the machine's C library.
func SharedFiles(ctx context.Context, programs ...string) (map[string]string, error) {
	files := map[string]string{}
	for _, program := range programs {
		files[program] = program
		out, err := output(NetNS("").Command(ctx, "ldd", program))
		if err != nil {
			return nil, fmt.Errorf("list shared libraries of %s: %w", program, err)
		}
		// ldd prints lines such as "libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x…)". The line
		// for the dynamic loader has no arrow.
		for line := range strings.Lines(out) {
			for field := range strings.FieldsSeq(line) {
				if strings.HasPrefix(field, "/") {
					files[field] = field
				}
			}
		}
	}
	return files, nil
}
