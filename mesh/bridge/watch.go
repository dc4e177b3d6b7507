package bridge

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/linkwatch"
)

// The delay before reconnecting to the engine doubles from minReconnectBackoff to
// maxReconnectBackoff.
const (
	minReconnectBackoff = 100 * time.Millisecond
	maxReconnectBackoff = 2 * time.Second
)

// watchRetryDelay is the time before a watch of the host firewall is restarted.
const watchRetryDelay = 30 * time.Second

// Watch calls the callback whenever another Set may be needed, until ctx is done. That is the case
// when:
//
//   - a network of the last Set was removed, or its bridge was deleted, went down or lost its
//     address;
//   - an event may unblock a network that is not ready;
//   - the engine becomes reachable, which Watch waits for;
//   - the host firewall changed. iptables-legacy sends no events, so only Set checks its rules.
//
// The callback must not block, and may be called concurrently.
//
// Watch also installs the routes of containers on several networks as they start, without waiting
// for a running Set.
func (b *Bridges) Watch(ctx context.Context, changed func()) error {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR)
	if err != nil {
		return fmt.Errorf("watch the bridges: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer context.AfterFunc(ctx, socket.Close)()
	defer socket.Close()
	touched := make(chan linkEvents, 1)
	failed := make(chan error, 1)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer socket.Close()
	defer cancel()
	tasks.Go(func() { failed <- receive(socket, touched) })
	tasks.Go(func() { b.watchEngine(ctx, changed) })
	tasks.Go(func() { b.watchHostFirewall(ctx, "firewalld", b.zones.watch, changed) })
	if b.watchRules != nil {
		ours := func(ctx context.Context, changed func()) error {
			return b.watchRules(ctx, []string{chainInput, chainForward, chainUser}, changed)
		}
		tasks.Go(func() { b.watchHostFirewall(ctx, "iptables", ours, changed) })
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("watch the bridges: %w", err)
		case t := <-touched:
			if b.damaged(t) {
				changed()
			}
		}
	}
}

// linkEvents summarizes which interfaces netlink events referred to.
type linkEvents struct {
	all   bool            // events were lost, so any interface may have changed
	links map[int]bool    // interfaces that lost an address, by index
	names map[string]bool // bridges that changed, by name
}

func (t linkEvents) none() bool { return !t.all && len(t.links)+len(t.names) == 0 }

// receive reads netlink messages until the socket is closed, and sends a summary of the relevant
// messages to the channel. If the previous summary is still in the channel, the two summaries are
// merged.
func receive(socket *nl.NetlinkSocket, touched chan linkEvents) error {
	return linkwatch.Receive(socket, func(messages []syscall.NetlinkMessage, lost bool) {
		t := linkEvents{all: lost, links: map[int]bool{}, names: map[string]bool{}}
		for i := range messages {
			t.add(&messages[i])
		}
		if t.none() {
			return
		}
		select {
		case earlier := <-touched:
			t.merge(earlier)
		default:
		}
		touched <- t // cannot block, because this goroutine is the only sender
	})
}

func (t *linkEvents) merge(other linkEvents) {
	t.all = t.all || other.all
	for index := range other.links {
		t.links[index] = true
	}
	for name := range other.names {
		t.names[name] = true
	}
}

// add records a netlink message. Link messages are filtered by name, because every container
// creates and deletes interfaces. Address messages are recorded by interface index.
func (t *linkEvents) add(m *syscall.NetlinkMessage) {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		if len(m.Data) < unix.SizeofIfInfomsg {
			return
		}
		// Ignore the AF_BRIDGE messages that bridge ports send.
		if nl.DeserializeIfInfomsg(m.Data).Family != unix.AF_UNSPEC {
			return
		}
		if name := linkwatch.Attribute(m.Data[unix.SizeofIfInfomsg:], unix.IFLA_IFNAME); strings.HasPrefix(name, interfacePrefix) {
			t.names[strings.TrimSuffix(name, "\x00")] = true
		}
	case unix.RTM_DELADDR:
		if len(m.Data) >= unix.SizeofIfAddrmsg {
			t.links[int(nl.DeserializeIfAddrmsg(m.Data).Index)] = true
		}
	}
}

// damaged reports whether any bridge that the events refer to was ready and is now broken. It waits
// for a running Set to finish, so changes made by Set do not count as damage.
func (b *Bridges) damaged(t linkEvents) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.last.config.Networks {
		n := &b.last.config.Networks[i]
		before, ready := b.last.ports[n.Bridge]
		if !ready || !t.all && !t.names[n.Bridge] && !t.links[before.index] {
			continue
		}
		link, err := readLink(n)
		if err != nil || link.problem() != "" || link.index != before.index {
			return true
		}
	}
	return false
}

// watchEngine reads the engine's events until ctx is done. It reconnects with backoff.
func (b *Bridges) watchEngine(ctx context.Context, changed func()) {
	backoff := wait.Backoff{Min: minReconnectBackoff, Max: maxReconnectBackoff}
	for ctx.Err() == nil {
		if b.stream(ctx, changed) {
			backoff.Reset()
		}
		wait.Sleep(ctx, backoff.Next())
		b.resetClient()
	}
}

// watchHostFirewall runs the given watch function until ctx is done. It restarts the function
// whenever the function returns, because the watched firewall may be installed or started later.
func (b *Bridges) watchHostFirewall(ctx context.Context, of string, watch func(ctx context.Context, changed func()) error, changed func()) {
	for ctx.Err() == nil {
		if err := watch(ctx, changed); err != nil && !errors.Is(err, errNoZones) && ctx.Err() == nil {
			b.logger.Warn("cannot watch the host firewall; retrying", "of", of, "error", err, "after", watchRetryDelay)
		}
		wait.Sleep(ctx, watchRetryDelay)
	}
}

// eventFilters selects the engine events to read. Connects and disconnects are needed for the
// routes in containers, and for networks that wait to become unused.
func eventFilters() client.Filters {
	return client.Filters{}.
		Add("type", string(events.NetworkEventType), string(events.ContainerEventType)).
		Add("event", string(events.ActionCreate), string(events.ActionDestroy)).
		Add("event", string(events.ActionConnect), string(events.ActionDisconnect), string(events.ActionStart))
}

// backlog is the number of network events that can queue up while a Set is running. Any further
// event triggers another Set without being examined.
const backlog = 256

// stream reads engine events until the stream ends. It reports whether the stream was opened
// successfully.
func (b *Bridges) stream(ctx context.Context, changed func()) (answered bool) {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	b.mu.Lock()
	api := b.api
	b.mu.Unlock()
	if _, err := api.Ping(ctx, client.PingOptions{NegotiateAPIVersion: true}); err != nil {
		return false
	}
	stream := api.Events(ctx, client.EventsListOptions{Filters: eventFilters()})
	select {
	case err := <-stream.Err:
		b.logger.Debug("cannot open the engine's event stream", "error", err)
		return false
	default:
	}
	b.streams++ // only this goroutine uses b.streams
	b.listening.Store(b.streams)
	defer b.listening.Store(0)
	changed() // events before the stream was opened are lost
	ofNetworks := make(chan events.Message, backlog)
	tasks.Go(func() { b.filterNetworkEvents(ctx, ofNetworks, changed) })
	tasks.Go(func() { b.routes.run(ctx, api, changed) })
	tasks.Go(func() {
		if err := b.stopping(ctx, api); err == nil {
			cancel()
		}
	})
	for {
		select {
		case <-ctx.Done():
			return true
		case err := <-stream.Err:
			b.logger.Debug("the engine's event stream ended", "error", err)
			return true
		case m := <-stream.Messages:
			b.routes.handleEvent(&m)
			isOrdinaryCreate := m.Action == events.ActionCreate && !isPauseMarker(m.Actor.Attributes["name"])
			if m.Type != events.NetworkEventType || m.Action == events.ActionConnect || isOrdinaryCreate {
				continue
			}
			select {
			case ofNetworks <- m:
			default:
				b.dirty.Store(true)
				changed()
			}
		}
	}
}

// filterNetworkEvents calls the callback for each network event that needs another Set. Checking an
// event waits for a running Set, so this function has its own goroutine. Otherwise the wait would
// delay the routes of starting containers.
func (b *Bridges) filterNetworkEvents(ctx context.Context, ofNetworks <-chan events.Message, changed func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-ofNetworks:
			if b.needsSet(m) {
				b.dirty.Store(true)
				changed()
			}
		}
	}
}

// needsSet reports whether an engine event requires another Set. The destruction of a ready network
// does, and so does a pause marker. While some network is not ready or is waiting to be removed, every event does. needsSet
// waits for a running Set to finish.
func (b *Bridges) needsSet(m events.Message) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.last.unsettled || isPauseMarker(m.Actor.Attributes["name"]) {
		return true
	}
	for _, id := range b.last.ids {
		if m.Action == events.ActionDestroy && id == m.Actor.ID {
			return true
		}
	}
	return false
}
