package ingress

import (
	"io"
	"net"
	"syscall"
	"testing"
)

// starvedListener fails its first Accept calls with EMFILE.
type starvedListener struct {
	net.Listener
	failures int
}

func (l *starvedListener) Accept() (net.Conn, error) {
	if l.failures > 0 {
		l.failures--
		return nil, &net.OpError{Op: "accept", Net: "tcp", Err: syscall.EMFILE}
	}
	return l.Listener.Accept()
}

// A port keeps accepting after the process has temporarily run out of file descriptors.
func TestSocketSurvivesEMFILE(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	all := &sockets{open: map[uint16]*socket{}}
	s := &socket{
		all: all, listener: &starvedListener{listener, 2},
		quit: make(chan struct{}), ended: make(chan struct{}), switched: make(chan struct{}),
	}
	all.open[1] = s
	go s.accept()
	v := &socketView{socket: s, ready: make(chan net.Conn), closed: make(chan struct{})}
	s.next = v
	all.resume(true)
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := v.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	all.closeExcept(nil) // waits for the accept loop
	if _, err := v.Accept(); err == nil {
		t.Error("a released port accepts")
	}
}

// lateListener returns one connection at the moment when it is closed.
type lateListener struct {
	net.Listener
	conn   net.Conn
	closed chan struct{}
}

func (l *lateListener) Accept() (net.Conn, error) {
	<-l.closed
	if conn := l.conn; conn != nil {
		l.conn = nil
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l *lateListener) Close() error {
	close(l.closed)
	return nil
}

// A connection that arrives while its port is being released is closed.
func TestSocketReleasedWhileAccepting(t *testing.T) {
	client, conn := net.Pipe()
	defer client.Close()
	all := &sockets{open: map[uint16]*socket{}}
	s := &socket{
		all: all, listener: &lateListener{conn: conn, closed: make(chan struct{})},
		quit: make(chan struct{}), ended: make(chan struct{}), switched: make(chan struct{}),
	}
	all.open[1] = s
	go s.accept()
	all.closeExcept(nil)
	if _, err := client.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("read from a released port: %v, want EOF", err)
	}
	if ports := all.ports(); len(ports) > 0 {
		t.Errorf("ports %d are open", ports)
	}
}
