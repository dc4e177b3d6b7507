package ingress

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// masked returns an empty masked frame, as a client would send it.
func masked(opcode byte) []byte { return []byte{0x80 | opcode, 0x80, 0, 0, 0, 0} }

// A client that sends data while its tunnel is closing still gets the close frame. The connection
// stays open until the client replies or closeReplyTimeout passes.
func TestTunnelCloseHandshake(t *testing.T) {
	for name, c := range map[string]struct {
		sends []byte
		wait  time.Duration
	}{
		"close frame":   {append(masked(1), masked(8)...), 0},
		"text frame":    {masked(1), closeReplyTimeout},
		"partial frame": {masked(1)[:3], closeReplyTimeout},
		"nothing":       {nil, closeReplyTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				front, replica := net.Pipe()
				defer replica.Close()
				tunnel := newTunnel(&backend{}, front, true, func() {})
				defer tunnel.Close()
				tunnel.end()
				if n, err := tunnel.Write(c.sends); n != len(c.sends) || err != nil {
					t.Errorf("the client could not send %x: %d, %v", c.sends, n, err)
				}
				frame := make([]byte, 64)
				n, err := tunnel.Read(frame)
				if err != nil || string(frame[:n]) != string(goingAway[:]) {
					t.Errorf("the client got % x, %v, want the close frame", frame[:n], err)
				}
				began := time.Now()
				if _, err := tunnel.Read(frame); !errors.Is(err, errEnded) || time.Since(began) != c.wait {
					t.Errorf("the tunnel ended with %v after %s, want %s", err, time.Since(began), c.wait)
				}
			})
		})
	}
}

// Closing a tunnel unblocks a Write that the replica is not reading, without an error.
func TestTunnelCloseDuringWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		front, replica := net.Pipe()
		defer replica.Close()
		tunnel := newTunnel(&backend{}, front, true, func() {})
		defer tunnel.Close()
		written := make(chan error, 1)
		go func() { _, err := tunnel.Write(masked(1)); written <- err }()
		synctest.Wait()
		tunnel.end()
		if err := <-written; err != nil {
			t.Errorf("the client's side ends with %v", err)
		}
	})
}

// If the replica closes the connection, Read and Write report it.
func TestTunnelClosedByReplica(t *testing.T) {
	front, replica := net.Pipe()
	tunnel := newTunnel(&backend{}, front, true, func() {})
	defer tunnel.Close()
	replica.Close()
	if _, err := tunnel.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read %v, want the end", err)
	}
	if _, err := tunnel.Write(masked(1)); err == nil {
		t.Error("Write succeeded after the replica closed the connection")
	}
}
