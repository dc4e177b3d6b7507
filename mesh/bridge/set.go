package bridge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// Set creates, repairs and removes networks to match config. It also maintains the host firewall
// rules for their traffic, and the routes inside containers that are on several networks. It is
// idempotent. It checks everything on each call, but queries the engine only if something may have
// changed.
//
// An error means that config is invalid or the engine did not respond, so the state of all networks
// is unknown. Problems with individual networks are reported in the Result.
func (b *Bridges) Set(ctx context.Context, config Config) (Result, error) {
	if err := config.validate(); err != nil {
		return Result{}, err
	}
	// Update the routes of known containers first, without waiting for the engine.
	b.routes.setNetworks(&config)
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &pass{
		Bridges: b, config: &config,
		result: Result{Ready: make(map[string]string, len(config.Networks))},
		next:   appliedState{set: true, config: config, ids: map[string]string{}, ports: map[string]port{}},
	}
	asked, err := p.run(ctx)
	switch {
	case err != nil:
	case !asked:
		b.last = p.next
		b.routes.syncKnown()
	default:
		b.last = p.next
		if err := b.routes.syncAll(ctx, b.api); err != nil {
			b.dirty.Store(true) // makes the next Set query the engine again
			b.logger.Warn("cannot check the routes of containers", "error", err)
		}
	}
	p.result.Repaired = append(p.result.Repaired, b.routes.takeLost()...)
	if err != nil {
		return Result{Repaired: p.result.Repaired, Changed: p.result.Changed}, err
	}
	return p.result, nil
}

// pass holds the state of one call to Set.
type pass struct {
	*Bridges
	config  *Config
	present []network.Network // all networks in the engine, including foreign ones
	result  Result
	next    appliedState
}

// run updates the networks and the host firewall. It reports whether it queried the engine.
func (p *pass) run(ctx context.Context) (asked bool, err error) {
	if asked, err = p.syncNetworks(ctx); err != nil {
		return asked, err
	}
	if err := p.openHostFirewall(ctx); err != nil {
		if ctx.Err() != nil {
			return asked, err
		}
		p.next.unsettled = true
		for name, reason := range p.result.Ready {
			if reason == "" {
				p.result.Ready[name] = err.Error()
			}
		}
	}
	return asked, nil
}

// observe reads the engine's version and networks.
func (p *pass) observe(ctx context.Context) error {
	// Reuse the engine's version while the event stream stays open, because the engine cannot have
	// been replaced in that time. The version request is slow, since the engine runs two other
	// programs to answer it, and containers are waiting for their network.
	p.next.version = p.last.version
	if p.next.stream == 0 || p.next.stream != p.last.stream {
		said, err := p.api.ServerVersion(ctx, client.ServerVersionOptions{})
		if err != nil {
			return fmt.Errorf("the Docker Engine does not respond: %w", err)
		}
		p.next.version = parseVersion(said.Version)
	}
	listed, err := p.api.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return fmt.Errorf("list Docker networks: %w", err)
	}
	for i := range listed.Items {
		p.present = append(p.present, listed.Items[i].Network)
	}
	return nil
}

// ours reports whether a network belongs to this cluster.
func (p *pass) ours(n *network.Network) bool { return n.Labels[LabelCluster] == p.config.Cluster }

// removeUnwanted removes this cluster's networks that are no longer configured. It runs first,
// because their addresses may be reused. A network that is in use is left for a later pass.
func (p *pass) removeUnwanted(ctx context.Context) error {
	wanted := map[string]bool{}
	for i := range p.config.Networks {
		wanted[p.config.Networks[i].Name] = true
	}
	for _, n := range slices.Clone(p.present) {
		if wanted[n.Name] || !p.ours(&n) {
			continue
		}
		users, err := p.remove(ctx, &n)
		switch {
		case fatal(ctx, err):
			return fmt.Errorf("remove network %s: %w", n.Name, err)
		case err != nil:
			p.next.unsettled = true
			p.logger.Warn("cannot remove an obsolete network", "network", n.Name, "error", err)
		case users != "":
			p.next.unsettled = true
			p.logger.Debug("an obsolete network is still in use", "network", n.Name, "containers", users)
		}
	}
	return nil
}

// remove removes a network. If containers still use it, remove returns their names instead.
func (p *pass) remove(ctx context.Context, n *network.Network) (users string, err error) {
	_, err = p.api.NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{})
	switch {
	case err == nil || cerrdefs.IsNotFound(err):
		p.present = slices.DeleteFunc(p.present, func(other network.Network) bool { return other.ID == n.ID })
		p.result.Changed = true
		p.logger.Info("network removed", "network", n.Name, "subnet", subnetsText(n))
		// Engine 20.10 finds its bridge by interface index, so it does not delete a bridge that was
		// recreated.
		if bridge := bridgeOf(n); strings.HasPrefix(bridge, interfacePrefix) {
			if err := removeOrphanBridge(bridge); err != nil {
				p.logger.Warn("cannot delete the bridge of a removed network", "network", n.Name, "error", err)
			}
		}
		return "", nil
	case cerrdefs.IsPermissionDenied(err), cerrdefs.IsConflict(err): // "has active endpoints"
		return p.users(ctx, n), nil
	}
	return "", err
}

// users returns the names of the containers on a network, for a message.
func (p *pass) users(ctx context.Context, n *network.Network) string {
	seen, err := p.api.NetworkInspect(ctx, n.ID, client.NetworkInspectOptions{})
	if err != nil || len(seen.Network.Containers) == 0 {
		return "containers"
	}
	var names []string
	for id, c := range seen.Network.Containers {
		if c.Name == "" {
			c.Name = id[:min(12, len(id))]
		}
		names = append(names, c.Name)
	}
	slices.Sort(names)
	const few = 3
	if more := len(names) - few; more > 0 {
		names = append(names[:few], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// fatal reports whether err means that the engine is unreachable or the context is done.
func fatal(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || client.IsErrConnectionFailed(err) || errors.Is(err, context.DeadlineExceeded))
}

// syncNetwork creates or repairs one network. It returns the reason why the network is not ready
// afterwards, or "".
func (p *pass) syncNetwork(ctx context.Context, n *Network) (reason string, err error) {
	found, reason, err := p.find(ctx, n)
	if reason != "" || err != nil {
		return reason, err
	}
	if found == nil {
		return p.create(ctx, n)
	}
	return p.repairBridge(ctx, n, found.ID), nil
}

// find returns the existing Docker network that matches a desired network, or nil if the network
// must be created. If a network of this cluster has the desired name but other settings, find tries
// to remove it. A non-empty reason explains why the desired network can be neither used nor
// created.
func (p *pass) find(ctx context.Context, n *Network) (found *network.Network, reason string, err error) {
	var named []network.Network
	for _, other := range p.present {
		if other.Name == n.Name {
			named = append(named, other)
		}
	}
	for i := range named {
		other := &named[i]
		if !p.ours(other) {
			return nil, "a Docker network with this name exists and does not belong to this cluster: remove it", nil
		}
		hard, soft := differences(p.next.version, p.config.MTU, n, other)
		if len(hard)+len(soft) == 0 && found == nil {
			found = other
			continue
		}
		if found != nil { // engines before 25 allow duplicate names
			hard = append(hard, "a duplicate name")
		}
		users, err := p.remove(ctx, other)
		switch {
		case fatal(ctx, err):
			return nil, "", fmt.Errorf("replace network %s: %w", n.Name, err)
		case err == nil && users == "":
			p.logger.Info("recreating network", "network", n.Name, "had", strings.Join(append(hard, soft...), ", "))
		case len(hard) == 0:
			found = other
			p.next.outdated = true
		case err != nil:
			return nil, fmt.Sprintf("the Docker network has %s and cannot be removed: %v", strings.Join(hard, ", "), engineMessage(err)), nil
		default:
			if hardOptions(p.next.version, n)[optionGatewayMode] != "" && other.Options[optionGatewayMode] == "" {
				p.result.Outdated = append(p.result.Outdated, n.Name)
			}
			return nil, fmt.Sprintf("the Docker network has %s and is in use by %s; it will be recreated once it is unused", strings.Join(hard, ", "), users), nil
		}
	}
	return found, "", nil
}

// create creates a network. It returns the reason for a failure, or "". The error is non-nil only
// if the engine is unreachable or ctx is done.
func (p *pass) create(ctx context.Context, n *Network) (reason string, err error) {
	if p.isPaused(PauseNetworks) {
		return PauseReason(PauseNetworks), nil
	}
	if reason := findConflict(n, p.present); reason != "" {
		return reason, nil
	}
	// A crashed engine may have left the bridge behind. The engine would adopt that bridge, but
	// would not delete it later together with the network.
	if err := removeOrphanBridge(n.Bridge); err != nil {
		return err.Error(), nil
	}
	options := createOptions(p.next.version, p.config.MTU, n)
	made, err := p.api.NetworkCreate(ctx, n.Name, options)
	if fatal(ctx, err) {
		return "", fmt.Errorf("create network %s: %w", n.Name, err)
	}
	if err != nil {
		return explainCreateError(err), nil
	}
	p.result.Changed = true
	if p.last.ids[n.Name] != "" && p.last.hasNetwork(n) {
		p.result.Repaired = append(p.result.Repaired, fmt.Sprintf("network %s was missing", n.Name))
	}
	p.logger.Info("network created", "network", n.Name, "bridge", n.Bridge, "subnet", n.Subnet.String())
	p.present = append(p.present, network.Network{
		ID: made.ID, Name: n.Name, Driver: options.Driver, Labels: maps.Clone(n.Labels), Options: options.Options, IPAM: *options.IPAM,
	})
	link, err := readLink(n)
	if err == nil && link.problem() != "" {
		err = fmt.Errorf("bridge %s is %s immediately after its network was created", n.Bridge, link.problem())
	}
	if err != nil {
		return err.Error(), nil
	}
	p.ready(n, made.ID, link.port)
	return "", nil
}

// hasNetwork reports whether the configuration of the last Set contained the same network.
func (m *appliedState) hasNetwork(n *Network) bool {
	return slices.ContainsFunc(m.config.Networks, func(other Network) bool {
		return other.Name == n.Name && other.Bridge == n.Bridge && other.Subnet == n.Subnet && other.Gateway == n.Gateway
	})
}

func (p *pass) ready(n *Network, id string, at port) {
	p.next.ids[n.Name], p.next.ports[n.Bridge] = id, at
}

// engineMessage returns the engine's error message without the client's prefix.
func engineMessage(err error) string {
	return strings.TrimPrefix(err.Error(), "Error response from daemon: ")
}

// CleanUp removes all networks of a cluster, and then its host firewall rules. If containers still
// use a network, that network and the rules stay, and the error names the containers. CleanUp fails
// if the engine does not respond.
func (b *Bridges) CleanUp(ctx context.Context, cluster string) error {
	if cluster == "" {
		return errors.New("clean up the engine's networks: no cluster id")
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &pass{Bridges: b, config: &Config{Cluster: cluster}}
	if err := p.observe(ctx); err != nil {
		return err
	}
	var errs []error
	for _, n := range slices.Clone(p.present) {
		if !p.ours(&n) {
			continue
		}
		users, err := p.remove(ctx, &n)
		if err == nil && users != "" {
			err = fmt.Errorf("in use by %s", users)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("network %s: %w", n.Name, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	b.last = appliedState{}
	return b.removeRules(ctx, cluster)
}

// syncNetworks makes the engine's networks match the configuration, and records the readiness of
// each. It reports whether it queried the engine. It skips the engine if nothing can have changed
// (see nothingNew), which keeps an idle node idle.
func (p *pass) syncNetworks(ctx context.Context) (asked bool, err error) {
	if p.nothingNew() {
		p.next = p.last
		for i := range p.config.Networks {
			p.result.Ready[p.config.Networks[i].Name] = ""
		}
		return false, nil
	}
	// Clear the dirty flag before querying the engine. An event that arrives from now on may be too
	// late for this pass, and must set the flag again.
	p.next.stream = p.listening.Load()
	p.dirty.Store(false)
	if err := p.observe(ctx); err != nil {
		return true, err
	}
	if p.result.IngressPaused = p.isPaused(PauseIngress); p.result.IngressPaused {
		p.next.unsettled = true
	}
	if err := p.removeUnwanted(ctx); err != nil {
		return true, err
	}
	for i := range p.config.Networks {
		n := &p.config.Networks[i]
		reason, err := p.syncNetwork(ctx, n)
		if err != nil {
			return true, err
		}
		p.result.Ready[n.Name] = reason
		p.next.unsettled = p.next.unsettled || reason != ""
	}
	return true, nil
}

// nothingNew reports whether querying the engine can be skipped. That requires all of the
// following:
//   - The last Set left no work pending.
//   - The event stream has stayed open since the last query, without a relevant event.
//   - The configuration is unchanged.
//   - The bridges are intact.
func (p *pass) nothingNew() bool {
	last := &p.last
	switch {
	case !last.set, last.unsettled, last.outdated: // work is pending
		return false
	case last.stream == 0, last.stream != p.listening.Load(), p.dirty.Load():
		return false
	case !reflect.DeepEqual(&last.config, p.config):
		return false
	}
	for i := range p.config.Networks {
		n := &p.config.Networks[i]
		link, err := readLink(n)
		if err != nil || link.problem() != "" || link.index != last.ports[n.Bridge].index {
			return false
		}
	}
	return true
}
