package bridge

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// The live tests run against the engine at JACO_TEST_ENGINE ("unix:///path"), inside that engine's
// network namespace. The "engine" test suite starts such an engine with the FORWARD policy DROP.
// Each test uses its own cluster label, and removes only the objects that it created.

const testImage = "jaco-bridge-test:1"

// pool contains the subnets of the test networks. It avoids 10.192.0.0/10, from which the suite's
// engine assigns subnets automatically.
var pool = netip.MustParsePrefix("10.64.0.0/10")

// host is a test node with a real engine. A network namespace at the other end of a veth pair
// stands in for a second node on the mesh.
type host struct {
	*Bridges
	t      *testing.T
	id     string // cluster ID
	mesh   string
	remote netns.NsHandle
	log    *slog.Logger
}

// remoteAddress is the mesh address of the other node.
var remoteAddress = netip.MustParseAddr("10.127.0.1")

func live(t *testing.T) *host {
	t.Helper()
	engine := os.Getenv("JACO_TEST_ENGINE")
	if engine == "" {
		t.Skip("on purpose: the suite engine runs it")
	}
	var id [4]byte
	rand.Read(id[:])
	h := &host{t: t, id: hex.EncodeToString(id[:]), log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	h.mesh = "jm" + h.id
	h.Bridges = h.another()
	h.importImage()
	h.addRemote()
	t.Cleanup(h.cleanUp)
	return h
}

// another returns a fresh Bridges, as a restarted process would have.
func (h *host) another() *Bridges {
	b, err := New(Options{Host: os.Getenv("JACO_TEST_ENGINE"), Mesh: h.mesh, Logger: h.log})
	if err != nil {
		h.t.Fatal(err)
	}
	return b
}

var buildImage = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "idle")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "idle")
	build := exec.Command("go", "build", "-o", path, "./testdata/idle")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the test image's program: %w: %s", err, out)
	}
	body, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err = w.WriteHeader(&tar.Header{Name: "idle", Mode: 0o755, Size: int64(len(body))})
	_, err2 := w.Write(body)
	return archive.Bytes(), errors.Join(err, err2, w.Close())
})

func (h *host) importImage() {
	h.t.Helper()
	archive, err := buildImage()
	if err != nil {
		h.t.Fatal(err)
	}
	res, err := h.api.ImageImport(h.t.Context(), client.ImageImportSource{Source: bytes.NewReader(archive), SourceName: "-"},
		testImage, client.ImageImportOptions{Changes: []string{`CMD ["/idle"]`}})
	if err != nil {
		h.t.Fatal(err)
	}
	if _, err := new(bytes.Buffer).ReadFrom(res); err != nil {
		h.t.Fatal(err)
	}
}

// addRemote creates the other node.
func (h *host) addRemote() {
	h.t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := netns.Get()
	if err != nil {
		h.t.Fatal(err)
	}
	defer own.Close()
	if h.remote, err = netns.New(); err != nil {
		h.t.Fatal(err)
	}
	if err := netns.Set(own); err != nil {
		h.t.Fatal(err)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = h.mesh
	h.must(netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "mesh0", PeerNamespace: netlink.NsFd(h.remote)}))
	up := func(handle *netlink.Handle, name string, address string, route netip.Prefix, via string) {
		link, err := handle.LinkByName(name)
		h.must(err)
		h.must(handle.LinkSetUp(link))
		h.must(handle.AddrAdd(link, &netlink.Addr{IPNet: netOf(netip.MustParsePrefix(address))}))
		h.must(handle.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: netOf(route), Gw: net.ParseIP(via)}))
	}
	here, err := netlink.NewHandle()
	h.must(err)
	defer here.Close()
	there, err := netlink.NewHandleAt(h.remote)
	h.must(err)
	defer there.Close()
	up(here, h.mesh, "10.127.255.1/30", netip.PrefixFrom(remoteAddress, 32), "10.127.255.2")
	up(there, "mesh0", "10.127.255.2/30", pool, "10.127.255.1")
	lo, err := there.LinkByName("lo")
	h.must(err)
	h.must(there.LinkSetUp(lo))
	h.must(there.AddrAdd(lo, &netlink.Addr{IPNet: netOf(netip.PrefixFrom(remoteAddress, 32))}))
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// cleanUp removes all objects of this cluster that the test left behind.
func (h *host) cleanUp() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	listed, err := h.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", LabelCluster+"="+h.id)})
	if err != nil {
		h.t.Error(err)
	}
	for _, c := range listed.Items {
		if _, err := h.api.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{Force: true}); err != nil {
			h.t.Error(err)
		}
	}
	if err := h.CleanUp(ctx, h.id); err != nil {
		h.t.Error(err)
	}
	if link, err := netlink.LinkByName(h.mesh); err == nil {
		_ = netlink.LinkDel(link)
	}
	_ = h.remote.Close()
	_ = h.Close()
}

// network returns a test network with the nth /28 of this cluster's part of the pool.
func (h *host) network(name string, n int) Network {
	var seed [1]byte
	_, _ = hex.Decode(seed[:], []byte(h.id[:2]))
	start := netip.AddrFrom4([4]byte{10, 64 + seed[0]%32, seed[0], byte(16 * n)})
	full := "jaco_" + h.id + "_" + name
	return Network{
		Name: full, Bridge: Interface(full), Subnet: netip.PrefixFrom(start, 28), Gateway: start.Next(),
		Labels: map[string]string{LabelCluster: h.id, "sh.jaco.network": name},
	}
}

func (h *host) config(networks ...Network) Config {
	return Config{Cluster: h.id, Mesh: h.mesh, MTU: 1420, Networks: networks}
}

// set calls Set and fails the test unless every network is ready.
func (h *host) set(c Config) Result {
	h.t.Helper()
	result, err := h.Set(h.t.Context(), c)
	h.must(err)
	for name, reason := range result.Ready {
		if reason != "" {
			h.t.Fatalf("network %s: %s", name, reason)
		}
	}
	if len(result.Ready) != len(c.Networks) {
		h.t.Fatalf("ready is %v, of %d networks", result.Ready, len(c.Networks))
	}
	return result
}

// refused calls Set and checks that the named network is not ready, for a reason that contains
// words.
func (h *host) refused(c Config, name string, words ...string) {
	h.t.Helper()
	result, err := h.Set(h.t.Context(), c)
	h.must(err)
	for _, word := range words {
		if !strings.Contains(result.Ready[name], word) {
			h.t.Errorf("network %s: %q lacks %q", name, result.Ready[name], word)
		}
	}
}

// box is a container.
type box struct {
	*host
	id      string
	name    string
	address netip.Addr
	space   netns.NsHandle
}

// run starts a container on a network.
func (h *host) run(name, network string) *box {
	h.t.Helper()
	full := "jaco_" + h.id + "_" + name
	made, err := h.api.ContainerCreate(h.t.Context(), client.ContainerCreateOptions{
		Name: full, Config: &container.Config{Image: testImage, Labels: map[string]string{LabelCluster: h.id}},
		HostConfig: &container.HostConfig{NetworkMode: container.NetworkMode(network)},
	})
	h.must(err)
	_, err = h.api.ContainerStart(h.t.Context(), made.ID, client.ContainerStartOptions{})
	h.must(err)
	seen, err := h.api.ContainerInspect(h.t.Context(), made.ID, client.ContainerInspectOptions{})
	h.must(err)
	b := &box{host: h, id: made.ID, name: full, address: seen.Container.NetworkSettings.Networks[network].IPAddress}
	b.space, err = netns.GetFromPid(seen.Container.State.Pid)
	h.must(err)
	h.t.Cleanup(func() { _ = b.space.Close() })
	return b
}

func (b *box) stop() {
	b.t.Helper()
	_, err := b.api.ContainerRemove(b.t.Context(), b.id, client.ContainerRemoveOptions{Force: true})
	b.must(err)
}

// in runs f in a network namespace. f must open its sockets on the calling goroutine.
func in(space netns.NsHandle, f func() error) error {
	runtime.LockOSThread()
	own, err := netns.Get()
	if err != nil {
		return err
	}
	defer own.Close()
	if err := netns.Set(space); err != nil {
		return err
	}
	failed := f()
	if err := netns.Set(own); err != nil {
		return errors.Join(failed, err) // the thread stays locked, so it exits with its goroutine
	}
	runtime.UnlockOSThread()
	return failed
}

// tablesRun runs the iptables program that the engine uses.
func (h *host) tablesRun(args ...string) string {
	h.t.Helper()
	out, err := exec.CommandContext(h.t.Context(), "iptables", append([]string{"-w", "10"}, args...)...).CombinedOutput()
	if err != nil {
		h.t.Fatalf("iptables %v: %v: %s", args, err, out)
	}
	return string(out)
}

func (h *host) ip(args ...string) {
	h.t.Helper()
	if out, err := exec.CommandContext(h.t.Context(), "ip", args...).CombinedOutput(); err != nil {
		h.t.Fatalf("ip %v: %v: %s", args, err, out)
	}
}

// find returns the engine's network with the given name, or nil.
func (h *host) find(name string) *network.Network {
	h.t.Helper()
	listed, err := h.api.NetworkList(h.t.Context(), client.NetworkListOptions{})
	h.must(err)
	at := slices.IndexFunc(listed.Items, func(n network.Summary) bool { return n.Name == name })
	if at < 0 {
		return nil
	}
	return &listed.Items[at].Network
}

// make creates a network directly through the engine, as another program would.
func (h *host) make(name string, options client.NetworkCreateOptions) string {
	h.t.Helper()
	made, err := h.api.NetworkCreate(h.t.Context(), name, options)
	h.must(err)
	h.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, _ = h.api.NetworkRemove(ctx, made.ID, client.NetworkRemoveOptions{})
	})
	return made.ID
}

// watch runs Watch and returns a channel that is signaled on each call to changed.
func (h *host) watch() <-chan struct{} {
	h.t.Helper()
	changed := make(chan struct{}, 64)
	ctx, cancel := context.WithCancel(h.t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- h.Watch(ctx, func() {
			select {
			case changed <- struct{}{}:
			default:
			}
		})
	}()
	h.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			h.t.Error(err)
		}
	})
	h.await(changed) // the first call means that the event stream is open
	return changed
}

func (h *host) await(changed <-chan struct{}) {
	h.t.Helper()
	select {
	case <-changed:
	case <-time.After(5 * time.Second):
		h.t.Fatal("Watch did not call changed")
	}
}
