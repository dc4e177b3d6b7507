package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/bridge"
	"github.com/jaco-sh/jaco/mesh/firewall"
	"github.com/jaco-sh/jaco/mesh/vacant"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// hostSync holds the state that syncHost keeps between passes.
type hostSync struct {
	*Mesh
	planner     hostPlanner
	tried       *Plan             // the last plan that was passed to hostSync.apply
	done        bool              // the last plan was applied completely
	present     []firewall.Bridge // bridges that were created and not yet removed
	displaced   bool              // the last result of isDisplaced
	rulesLoaded bool              // the firewall rules were loaded at least once
}

// syncHost makes the kernel and the Docker Engine match the desired state. After each update of the
// state it debounces, builds a plan, and applies the plan if the plan has changed. Every
// resyncInterval, and after a failure, it applies the plan even if unchanged, to repair drift that
// no watch reported.
func (m *Mesh) syncHost(ctx context.Context) {
	f := &hostSync{Mesh: m}
	timer := time.NewTimer(resyncInterval)
	defer timer.Stop()
	pause := time.Duration(0) // current retry backoff; 0 if the last pass succeeded
	for {
		force := false
		select {
		case <-ctx.Done():
			return
		case <-m.newState:
			if f.skipUnchanged(m.state.Load()) {
				continue
			}
			if !m.debounce(ctx) {
				return
			}
		case <-m.repairResult:
			if m.anyFailed() {
				if pause == 0 {
					pause = minRetryBackoff
					timer.Reset(pause)
				}
				continue
			}
			force = true
		case <-timer.C:
			force = true
		}
		err := f.reconcile(ctx, force)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			pause = 0
			if f.displaced {
				timer.Reset(displacedRecheck)
			} else {
				timer.Reset(resyncInterval)
			}
			continue
		}
		pause = wait.Backoff{Min: minRetryBackoff, Max: maxRetryBackoff}.After(pause)
		m.deps.Logger.Warn("cannot apply the network configuration; retrying", "error", err, "after", pause)
		timer.Reset(pause)
	}
}

// debounce waits until state updates stop arriving, for at most maxDebounceDelay. It returns false
// if ctx is done first.
func (m *Mesh) debounce(ctx context.Context) bool {
	quiet, longest := time.NewTimer(debounceDelay), time.NewTimer(maxDebounceDelay)
	defer quiet.Stop()
	defer longest.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-m.newState:
			quiet.Reset(debounceDelay)
		case <-quiet.C:
			return true
		case <-longest.C:
			return true
		}
	}
}

// anyFailed reports whether WireGuard, the firewall or the bridges are in an error state.
func (m *Mesh) anyFailed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status.wireguardErr != "" || m.status.firewallErr != "" || m.status.bridgesErr != ""
}

// skipUnchanged reports whether a new state can be skipped, because it needs the same kernel and
// Docker configuration as the last plan. If the last plan succeeded, skipUnchanged also marks the
// new state as applied. If the last plan failed, the retry timer is already running.
func (f *hostSync) skipUnchanged(state *edgestate.State) bool {
	if f.tried == nil || f.displaced {
		return false
	}
	plan, err := f.planner.build(state, f.local())
	if err == nil {
		f.setDownNodes(plan.down)
	}
	if err != nil || !plan.sameHost(f.tried) || f.refusedReason() != "" {
		return false
	}
	f.tried = &plan // later plans share its lists, which makes sameHost fast
	if f.done {
		f.update(func(s *status) { s.hostIndex = state.Index })
	}
	return true
}

// SetKey replaces the private WireGuard key. The interface gets the key with the next Update.
func (m *Mesh) SetKey(key wireguard.Key) {
	m.update(func(s *status) { s.key, s.publicKey = key, key.Public() })
}

// local returns the result of Mesh.local, with Displaced and the current key.
func (f *hostSync) local() Local {
	local := f.Mesh.local()
	f.mu.Lock()
	defer f.mu.Unlock()
	local.Displaced, local.Key = f.displaced, f.status.key
	return local
}

// refusedReason returns why the latest state was refused, or "" if it was not.
func (m *Mesh) refusedReason() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status.refused
}

// reconcile applies the latest state. If force is true, it applies the plan even if the plan has
// not changed. After an error the caller retries with backoff.
//
// An inconsistent state is rejected without an error. The current configuration then stays in
// place, and is still repaired, until a valid state arrives.
func (f *hostSync) reconcile(ctx context.Context, force bool) error {
	state := f.state.Load()
	if state == nil {
		return nil
	}
	if displaced := f.isDisplaced(state); displaced != f.displaced {
		if f.displaced = displaced; displaced {
			f.deps.Logger.Warn("this machine does not have the node's address; it stays off the mesh until it does, or the cluster accepts a new address")
		}
	} else if displaced && f.done {
		force = false // only the address is checked this often
	}
	plan, err := f.planner.build(state, f.local())
	switch {
	case errors.Is(err, ErrNoBlock):
		f.update(func(s *status) { s.waiting, s.refused, s.hostIndex = err.Error(), "", state.Index })
		return f.reapplyAll(ctx, force)
	case err != nil:
		if f.refusedReason() != err.Error() {
			f.deps.Logger.Error("refusing an inconsistent state; the network is left unchanged", "index", state.Index, "error", err)
		}
		f.update(func(s *status) { s.waiting, s.refused = "", err.Error() })
		return f.reapplyAll(ctx, force)
	}
	f.update(func(s *status) { s.waiting, s.refused, s.slices = "", "", plan.slices })
	f.setProbeTargets(plan) // before applying the plan, because probes matter most when the plan fails
	f.setDownNodes(plan.down)
	if force || !f.done || !plan.sameHost(f.tried) {
		f.tried, f.done = &plan, false
		if err := f.apply(ctx, plan); err != nil {
			return err
		}
		f.done = true
	}
	f.update(func(s *status) { s.hostIndex = state.Index })
	return nil
}

// reapplyAll applies the previous configuration again, to repair drift while the latest state
// yields no plan. It does nothing unless force is true.
func (m *Mesh) reapplyAll(ctx context.Context, force bool) error {
	if !force {
		return nil
	}
	_, _, tunnel := m.wireguard.reapply(ctx)
	_, _, isolate := m.firewall.reapply(ctx)
	_, _, engine := m.bridges.reapply(ctx)
	return errors.Join(tunnel, isolate, engine)
}

// apply applies a plan in four steps, ordered so that neither the mesh interface nor a bridge ever
// exists without its firewall rules:
//
//   - the firewall, still including the bridges that are about to be removed;
//   - WireGuard, which determines the MTU of the bridges;
//   - the bridges;
//   - the firewall again, without the removed bridges. This also reads the rules back now that the
//     bridges exist.
//
// If rules were loaded before, a failure to update them does not hold up WireGuard, so the other
// nodes stay reachable.
func (f *hostSync) apply(ctx context.Context, plan Plan) error {
	rules := plan.Firewall
	rules.Bridges = append(slices.Clone(rules.Bridges), retired(f.present, &plan)...)
	err := f.firewall.apply(ctx, rules)
	if err != nil && !f.rulesLoaded {
		return err
	}
	f.rulesLoaded = true
	errs := []error{f.wireguard.apply(ctx, plan.WireGuard)}
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	f.present = rules.Bridges
	f.deps.Vacant.Set(vacantBridges(plan.Firewall))
	bridges := plan.Bridge
	if bridges.MTU = cmp.Or(bridges.MTU, f.currentMTU()); bridges.MTU == 0 {
		return errors.Join(errs...) // the MTU is unknown because WireGuard failed
	}
	if err := f.bridges.apply(ctx, bridges); err != nil {
		return errors.Join(append(errs, err)...)
	}
	if err := f.firewall.apply(ctx, plan.Firewall); err != nil {
		return errors.Join(append(errs, err)...)
	}
	f.present = plan.Firewall.Bridges
	reach := map[string]string{}
	for _, slice := range plan.slices {
		reach[slice.bridge] = slice.reach
	}
	f.update(func(s *status) {
		s.isolated = interfaces(plan.Firewall)
		s.verifiedReach = reach
	})
	return errors.Join(errs...)
}

// retired returns the firewall entries for bridges that still exist but are no longer in the plan.
// Each entry allows only the bridge's own subnet, because the other subnets of its network may have
// been reassigned. If the bridge's own subnet was reassigned, the bridge gets no entry. That is
// safe, because the firewall drops cluster traffic on an unknown interface.
func retired(present []firewall.Bridge, plan *Plan) []firewall.Bridge {
	wanted := interfaces(plan.Firewall)
	var taken []netip.Prefix
	for _, b := range plan.Firewall.Bridges {
		taken = append(taken, b.Members...)
	}
	var out []firewall.Bridge
	for _, b := range present {
		overlaps := func(p netip.Prefix) bool { return p.Overlaps(b.Subnet) }
		if _, stays := wanted[b.Name]; stays || slices.ContainsFunc(taken, overlaps) {
			continue
		}
		b.Members = []netip.Prefix{b.Subnet}
		out = append(out, b)
	}
	return out
}

// vacantBridges converts the bridges in config for the package vacant.
func vacantBridges(config firewall.Config) []vacant.Bridge {
	out := make([]vacant.Bridge, len(config.Bridges))
	for i, b := range config.Bridges {
		out[i] = vacant.Bridge{Name: b.Name, Subnet: b.Subnet, Gateway: b.Gateway}
	}
	return out
}

// interfaces returns the subnet of each bridge in config, by interface name.
func interfaces(config firewall.Config) map[string]netip.Prefix {
	out := make(map[string]netip.Prefix, len(config.Bridges))
	for _, b := range config.Bridges {
		out[b.Name] = b.Subnet
	}
	return out
}

func (m *Mesh) currentMTU() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status.mtu
}

// setWireGuard applies config, records the result, and reports whether it repaired drift.
func (m *Mesh) setWireGuard(ctx context.Context, config wireguard.Config) (bool, error) {
	result, err := m.deps.WireGuard.Set(ctx, config)
	if err != nil {
		err = fmt.Errorf("wireguard: %w", err)
	}
	m.update(func(s *status) {
		s.wireguardErr = reason(err)
		s.mtu = cmp.Or(result.MTU, s.mtu)
		s.mode = cmp.Or(result.Mode, s.mode)
	})
	m.journal.recordDrift(cluster.EventMeshRepaired, result.Repaired, err == nil)
	return len(result.Repaired) > 0, err
}

// setFirewall applies config, records the result, and reports whether it repaired drift.
func (m *Mesh) setFirewall(ctx context.Context, config firewall.Config) (bool, error) {
	result, err := m.deps.Firewall.Set(ctx, config)
	generation := m.config.Memory.Generation + result.Generation
	m.update(func(s *status) {
		s.firewallErr = reason(err)
		s.generation = max(s.generation, generation)
	})
	m.journal.setGeneration(generation)
	m.journal.recordDrift(cluster.EventFirewallRepaired, result.Drift, err == nil)
	if err != nil {
		err = fmt.Errorf("firewall: %w", err)
	}
	return len(result.Drift) > 0, err
}

// setBridges applies the configuration of the bridges, records the result, and reports whether it
// repaired drift. Any change may have recreated a bridge, so setBridges verifies the firewall rules
// again before a bridge counts as ready.
func (m *Mesh) setBridges(ctx context.Context, config bridge.Config) (bool, error) {
	result, err := m.deps.Bridges.Set(ctx, config)
	if err != nil {
		err = fmt.Errorf("bridges: %w", err)
	}
	if result.Changed || len(result.Repaired) > 0 {
		if _, _, err := m.firewall.reapply(ctx); err != nil {
			m.deps.Logger.Warn("cannot verify the firewall after changing the bridges", "error", err)
		}
	}
	subnets := make(map[string]netip.Prefix, len(config.Networks))
	for _, n := range config.Networks {
		subnets[n.Name] = n.Subnet
	}
	m.update(func(s *status) {
		s.bridgesErr = reason(err)
		s.bridges, s.upgradeAdvice = result.Ready, result.UpgradeAdvice()
		s.subnets = subnets
	})
	if err == nil && m.deps.PauseIngress != nil {
		m.deps.PauseIngress(result.IngressPaused)
	}
	m.journal.recordDrift(cluster.EventMeshRepaired, result.Repaired, err == nil)
	return len(result.Repaired) > 0, err
}

func reason(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
