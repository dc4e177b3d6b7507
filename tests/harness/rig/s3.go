package rig

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// S3 is an S3-compatible server with one bucket, backed by a directory. It does not use TLS.
type S3 struct {
	Addr                         string // host:port
	Bucket, AccessKey, SecretKey string
	// Data is the server's root directory. The objects are in its subdirectory Bucket.
	Data string

	proc *Proc
}

const s3Port = "7070"

// ServeS3 starts an S3 server in the space and waits until it listens. A space can have only one.
func ServeS3(ctx context.Context, s *Space) (*S3, error) {
	root, err := ModuleRoot()
	if err != nil {
		return nil, err
	}
	command := exec.CommandContext(ctx, "go", "tool", "-n", "-modfile=build/tools/s3/go.mod", "versitygw")
	command.Dir, command.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	program, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("build the S3 server: %w", err)
	}
	server := &S3{Addr: net.JoinHostPort(s.Address.String(), s3Port), Bucket: "backups", AccessKey: "rig", SecretKey: "rig-secret", Data: filepath.Join(s.Dir, "s3")}
	sidecar := filepath.Join(s.Dir, "sidecar") // holds metadata instead of extended attributes
	for _, directory := range []string{filepath.Join(server.Data, server.Bucket), sidecar} {
		if err := os.MkdirAll(directory, 0o755); err != nil {
			return nil, fmt.Errorf("create bucket: %w", err)
		}
	}
	server.proc, err = s.Start(ctx, ProcConfig{Name: "s3", Path: strings.TrimSpace(string(program)), Args: []string{
		"--access", server.AccessKey, "--secret", server.SecretKey, "--port", server.Addr, "--quiet", "posix", "--sidecar", sidecar, server.Data,
	}, Env: []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.Dir}})
	if err != nil {
		return nil, err
	}
	return server, server.proc.waitFor(ctx, "the S3 server to listen", func(ctx context.Context) error {
		return checkDial(ctx, s.NetNS, "tcp", server.Addr)
	})
}

// Tail returns the end of the server's log.
func (s *S3) Tail(lines int) string { return s.proc.Tail(lines) }

// Close stops the server. Its objects are removed with the rig's directory.
func (s *S3) Close(ctx context.Context) error { return s.proc.Stop(ctx, syscall.SIGTERM) }
