package ingress

import (
	"io"
	"net"
	"os"
	"slices"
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

// TestInheritedPortAfterFailedPort checks that the failure to open one port does not affect a later
// port that the previous process handed over.
func TestInheritedPortAfterFailedPort(t *testing.T) {
	var ports []uint16
	var listeners []*net.TCPListener
	for range 2 {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports, listeners = append(ports, l.Addr().(*net.TCPAddr).AddrPort().Port()), append(listeners, l)
	}
	file, err := listeners[1].File()
	if err != nil {
		t.Fatal(err)
	}
	all := &sockets{host: "127.0.0.1", inherited: map[uint16]*os.File{ports[1]: file}, open: map[uint16]*socket{}}
	defer all.closeExcept(nil)
	lost, err := all.require(t.Context(), ports)
	if err == nil || !slices.Equal(lost, ports[:1]) || !slices.Equal(all.ports(), ports[1:]) {
		t.Errorf("require(%v) lost %v and opened %v, with error %v; want only the first port lost", ports, lost, all.ports(), err)
	}
}
