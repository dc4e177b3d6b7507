package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"
)

// firewalld drops and rejects packets in its own nftables table, so an accept in another table has
// no effect. Only the zone of an interface matters. The engine puts its bridges in the zone
// "docker" if it started after firewalld. The mesh interface is in no zone, so the default zone
// applies and rejects traffic for containers. This file therefore adds JACO's interfaces to the
// zone "trusted" unless they already have a zone. mesh/firewall decides what may really pass.

// trustedZone is a built-in firewalld zone that accepts all traffic.
const trustedZone = "trusted"

// errNoZones is returned when firewalld is not running.
var errNoZones = errors.New("firewalld is not running")

// zones accesses the runtime configuration of firewalld's zones. Changes are lost when firewalld
// reloads.
type zones interface {
	// list returns the zone of each interface that has one.
	list(ctx context.Context) (map[string]string, error)
	add(ctx context.Context, zone, name string) error
	remove(ctx context.Context, zone, name string) error
	// watch calls changed whenever firewalld starts, stops or reloads, until ctx is done.
	watch(ctx context.Context, changed func()) error
}

// addToTrustedZone adds JACO's interfaces to the trusted zone if they are in no zone. It returns a
// line for each interface that it added.
func (p *pass) addToTrustedZone(ctx context.Context) (missing []string, err error) {
	zoned, err := p.zones.list(ctx)
	if errors.Is(err, errNoZones) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	names := []string{p.config.Mesh}
	for i := range p.config.Networks {
		names = append(names, p.config.Networks[i].Bridge)
	}
	for _, name := range names {
		if zoned[name] != "" {
			continue // keep a zone chosen by JACO, the engine or the operator
		}
		if err := p.zones.add(ctx, trustedZone, name); err != nil {
			return missing, err
		}
		missing = append(missing, fmt.Sprintf("interface %s was not in any firewalld zone", name))
	}
	return missing, nil
}

// removeFromTrustedZone removes JACO's interfaces from the trusted zone.
func (b *Bridges) removeFromTrustedZone(ctx context.Context) error {
	zoned, err := b.zones.list(ctx)
	if errors.Is(err, errNoZones) {
		return nil
	}
	for name, zone := range zoned {
		if zone == trustedZone && (name == b.mesh || strings.HasPrefix(name, interfacePrefix)) {
			err = errors.Join(err, b.zones.remove(ctx, zone, name))
		}
	}
	return err
}

// firewalldBus implements zones over the system D-Bus.
type firewalldBus struct{}

const (
	firewalldName  = "org.fedoraproject.FirewallD1"
	firewalldPath  = "/org/fedoraproject/FirewallD1"
	firewalldZones = firewalldName + ".zone"
	busName        = "org.freedesktop.DBus"
)

// busTimeout limits one call. firewalld does not respond while it reloads.
const busTimeout = 10 * time.Second

// connect connects to the system bus. It returns errNoZones if that fails.
func (firewalldBus) connect(ctx context.Context) (*dbus.Conn, error) {
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoZones, err)
	}
	return conn, nil
}

// call calls a method of firewalld. It never starts firewalld through D-Bus activation.
func (f firewalldBus) call(ctx context.Context, method string, result any, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, busTimeout)
	defer cancel()
	conn, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	call := conn.Object(firewalldName, firewalldPath).CallWithContext(ctx, firewalldZones+"."+method, dbus.FlagNoAutoStart, args...)
	switch refused, isRefused := errors.AsType[dbus.Error](call.Err); {
	case isRefused && slices.Contains([]string{busName + ".Error.ServiceUnknown", busName + ".Error.NameHasNoOwner"}, refused.Name):
		return errNoZones
	case call.Err == nil && result != nil:
		call.Err = call.Store(result)
	}
	if call.Err != nil {
		return fmt.Errorf("firewalld: %s %v: %w", method, args, call.Err)
	}
	return nil
}

func (f firewalldBus) list(ctx context.Context) (map[string]string, error) {
	var active map[string]map[string][]string // interfaces and sources, by zone
	if err := f.call(ctx, "getActiveZones", &active); err != nil {
		return nil, err
	}
	zoned := map[string]string{}
	for zone, has := range active {
		for _, name := range has["interfaces"] {
			zoned[name] = zone
		}
	}
	return zoned, nil
}

func (f firewalldBus) add(ctx context.Context, zone, name string) error {
	return f.call(ctx, "addInterface", nil, zone, name)
}

func (f firewalldBus) remove(ctx context.Context, zone, name string) error {
	return f.call(ctx, "removeInterface", nil, zone, name)
}

func (f firewalldBus) watch(ctx context.Context, changed func()) error {
	conn, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	signals := make(chan *dbus.Signal, 16)
	conn.Signal(signals)
	for _, match := range [][]dbus.MatchOption{
		{dbus.WithMatchInterface(firewalldName), dbus.WithMatchMember("Reloaded")},
		{dbus.WithMatchSender(busName), dbus.WithMatchMember("NameOwnerChanged"), dbus.WithMatchArg(0, firewalldName)},
	} {
		if err := conn.AddMatchSignalContext(ctx, match...); err != nil {
			return fmt.Errorf("subscribe to firewalld signals: %w", err)
		}
	}
	changed() // earlier changes are not signaled
	for {
		select {
		case <-ctx.Done():
			return nil
		case _, open := <-signals:
			if !open {
				return errors.New("lost the connection to D-Bus")
			}
			changed()
		}
	}
}
