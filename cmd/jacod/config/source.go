package config

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"os"
)

// Source identifies the file content from which a Config was loaded. It is zero if the Config was
// not loaded from a file.
type Source struct {
	File   string
	Digest string
}

// readSource hashes a file's lines, except blank lines and comment lines. A file that cannot be read
// counts as empty.
func readSource(file string) Source {
	data, _ := os.ReadFile(file)
	hash := sha256.New()
	for line := range bytes.Lines(data) {
		if text := bytes.TrimSpace(line); len(text) > 0 && text[0] != '#' {
			hash.Write(bytes.TrimRight(line, " \t\r\n"))
			hash.Write([]byte{'\n'})
		}
	}
	return Source{File: file, Digest: hex.EncodeToString(hash.Sum(nil))}
}

// Changed reports whether the file's settings have changed since they were loaded.
func (s Source) Changed() bool { return s.File != "" && readSource(s.File) != s }

// digestFile is the file in which a running daemon publishes its Source.Digest.
func (c Config) digestFile() string { return c.Socket + ".config" }

// Publish writes the configuration's digest next to the daemon's socket, for DaemonDiffers. The
// returned function removes it.
func (c Config) Publish() (remove func(), err error) {
	if c.Source.File == "" {
		return func() {}, nil
	}
	return func() { os.Remove(c.digestFile()) }, os.WriteFile(c.digestFile(), []byte(c.Source.Digest), 0o600)
}

// DaemonDiffers reports whether a daemon is running with other settings than c.
func (c Config) DaemonDiffers(ctx context.Context) bool {
	loaded, err := os.ReadFile(c.digestFile())
	if err != nil || string(loaded) == c.Source.Digest {
		return false
	}
	connection, err := new(net.Dialer).DialContext(ctx, "unix", c.Socket) // a crash leaves the file behind
	if err != nil {
		return false
	}
	connection.Close()
	return true
}
