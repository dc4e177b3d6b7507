package mesh

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// TestOrder records the order in which a node's network is created, changed and removed. A bridge
// has firewall rules for as long as it exists.
func TestOrder(t *testing.T) {
	inBubble(t, "order", Memory{}, func(tr *trial) {
		tr.step("nothing is known yet")
		tr.logReport()
		tr.step("the first state")
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("a replica is no longer ready: only DNS changes")
		s := at(41, shop())
		s.Services[1].Endpoints[0].Ready = false
		tr.mesh.Update(s)
		tr.logReport()
		tr.step("only the index changes")
		s = at(42, shop())
		s.Services[1].Endpoints[0].Ready = false
		tr.mesh.Update(s)
		tr.logReport()
		tr.step("another node's slice")
		s = withNetwork(at(43, shop()), 0, func(n *edgestate.Network) { n.Members = append(n.Members, prefix("10.64.32.32/28")) })
		tr.mesh.Update(s)
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("a network is removed")
		tr.mesh.Update(only(at(44, shop()), "front"))
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("front is removed, and its subnet is immediately given to a new network")
		s = shop()
		back := s.Networks[0]
		back.Name, back.Network, back.Internal = "jaco_shop_new", "new", false
		back.Slices = []edgestate.Slice{{Serial: 1, Prefix: prefix("10.64.16.16/28")}}
		back.Members = []netip.Prefix{prefix("10.64.16.16/28")}
		s.Networks = []edgestate.Network{back}
		tr.mesh.Update(at(45, s))
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("full pass after 30 s")
		tr.pass(30 * time.Second)
	})
}

// TestNoBlock covers a node that has joined and receives its addresses later.
func TestNoBlock(t *testing.T) {
	inBubble(t, "no-block", Memory{}, func(tr *trial) {
		s := shop()
		s.Nodes, s.Networks, s.Services = s.Nodes[1:], nil, nil
		tr.mesh.Update(s)
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.mesh.Update(at(41, shop()))
		tr.pass(900 * time.Millisecond)
		tr.logReport()
	})
}

// TestFirewallFails checks that no bridge is created and no slice is ready while the firewall
// cannot be loaded, but DNS keeps working. Loading is retried with backoff, and immediately after
// an external change.
func TestFirewallFails(t *testing.T) {
	inBubble(t, "firewall-fails", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) { h.firewallErr = errFake })
		tr.mesh.Update(shop())
		tr.pass(4 * time.Second)
		tr.logReport()
		tr.step("DNS is still updated")
		s := at(41, shop())
		s.Services[1].Endpoints[0].Ready = false
		tr.mesh.Update(s)
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("the firewall can be loaded again")
		tr.changeExternally("firewall", func(h *fakeHost) { h.firewallErr = nil })
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("it fails again, with everything running")
		tr.changeExternally("firewall", func(h *fakeHost) { h.firewallErr, h.drift = errFake, []string{"table is gone"} })
		tr.pass(100 * time.Millisecond)
		tr.logReport()
		tr.step("it recovers without a notification")
		tr.set(func(h *fakeHost) { h.firewallErr = nil })
		tr.pass(30 * time.Second)
		tr.logReport()
	})
}

// TestEngineFails covers an engine that is temporarily unreachable.
func TestEngineFails(t *testing.T) {
	inBubble(t, "engine-fails", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) { h.bridgesErr = errors.New("the Docker Engine does not respond") })
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("it is back")
		tr.changeExternally("bridges", func(h *fakeHost) { h.bridgesErr = nil })
		tr.pass(100 * time.Millisecond)
		tr.logReport()
		tr.step("one network cannot be created")
		tr.changeExternally("bridges", func(h *fakeHost) {
			h.refuse["jaco_shop_back"] = "10.64.16.32/28 is network lan's"
			h.bridgeDrift = []string{"network jaco_shop_back was gone"}
		})
		tr.pass(100 * time.Millisecond)
		tr.logReport()
	})
}

// TestWireGuardFails checks that no bridge is created without WireGuard, because the MTU is
// unknown.
func TestWireGuardFails(t *testing.T) {
	inBubble(t, "wireguard-fails", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) { h.wireguardErr = errFake })
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.set(func(h *fakeHost) { h.wireguardErr = nil })
		tr.pass(2 * time.Second)
		tr.logReport()
		tr.step("the interface is deleted and cannot be recreated")
		tr.changeExternally("wireguard", func(h *fakeHost) { h.wireguardErr = errFake })
		tr.pass(20 * time.Millisecond)
		tr.logReport()
	})
}

// TestDrift checks that external changes are repaired immediately and reported.
func TestDrift(t *testing.T) {
	inBubble(t, "drift", Memory{Next: 7, Generation: 100}, func(tr *trial) {
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.set(func(h *fakeHost) { h.lines = nil })
		tr.step("the table is flushed")
		tr.changeExternally("firewall", func(h *fakeHost) { h.drift = []string{"chain forward has no rules", "set members is empty"} })
		tr.pass(20 * time.Millisecond)
		tr.logReport()
		tr.step("the interface is deleted")
		tr.changeExternally("wireguard", func(h *fakeHost) { h.meshDrift = []string{"interface jaco0 was gone"} })
		tr.pass(20 * time.Millisecond)
		tr.step("a bridge is deleted and recreated; it is ready once the rules were read back")
		tr.changeExternally("bridges", func(h *fakeHost) { h.bridgeDrift = []string{"bridge of jaco_shop_back was gone"} })
		tr.pass(20 * time.Millisecond)
		tr.logReport()
		tr.step("jacod acknowledges the first two events")
		s := shop()
		s.EventsSeen = 8
		tr.mesh.Update(s)
		tr.logReport()
		tr.step("drift without a notification is found by the next full pass")
		tr.set(func(h *fakeHost) { h.drift = []string{"rule 3 of chain input differs"} })
		tr.pass(30 * time.Second)
		tr.logReport()
	})
}

// TestDriftWhileBusy checks that the firewall is repaired and DNS is updated while the engine is
// slow.
func TestDriftWhileBusy(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		block := make(chan struct{})
		tr.set(func(h *fakeHost) { h.block = block })
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.changeExternally("firewall", func(h *fakeHost) { h.drift = []string{"the table is gone"} })
		tr.pass(2 * repairDelay)
		if tr.drifted() != nil {
			t.Error("the firewall is not repaired while the engine is busy")
		}
		s := at(41, shop())
		s.Services[1].Endpoints = nil
		tr.mesh.Update(s)
		synctest.Wait()
		if len(tr.names().Services[1].Endpoints) != 0 {
			t.Error("DNS is not updated immediately while the engine is busy")
		}
		if r := tr.mesh.Report(); r.Applied != 0 {
			t.Errorf("state %d is reported as applied before any bridge exists", r.Applied)
		}
		close(block)
		tr.set(func(h *fakeHost) { h.block = nil })
		tr.pass(900 * time.Millisecond)
		if r := tr.mesh.Report(); r.Applied != 41 || !r.Networks[0].Ready {
			t.Errorf("once the engine has answered the report is %+v", r)
		}
	})
}

// TestSpuriousNotifications checks that a stream of notifications without drift is throttled, and
// that repairs are fast again after a quiet second.
func TestSpuriousNotifications(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		before := tr.firewallSets()
		for range 10_000 {
			tr.changeExternally("firewall", func(*fakeHost) {})
			tr.pass(time.Millisecond)
		}
		if looks := tr.firewallSets() - before; looks < 90 || looks > 130 {
			t.Errorf("10 s of spurious notifications caused %d passes, want about 100", looks)
		}
		tr.pass(2 * repairDelayResetInterval)
		tr.changeExternally("firewall", func(h *fakeHost) { h.drift = []string{"x"} })
		tr.pass(2 * repairDelay)
		if tr.drifted() != nil {
			t.Error("after the noise a change is not repaired at once")
		}
	})
}

// TestDebounce checks that states arriving in quick succession are applied together, and that none
// waits longer than maxDebounceDelay.
func TestDebounce(t *testing.T) {
	inBubble(t, "settle", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.set(func(h *fakeHost) { h.lines = nil })
		for i := range 60 {
			s := at(uint64(50+i), shop())
			s.Networks[1].Members = append(s.Networks[1].Members, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 64, 33, byte(16 * (i % 16))}), 28))
			tr.mesh.Update(s)
			tr.pass(4 * time.Millisecond)
		}
		tr.pass(900 * time.Millisecond)
		tr.logReport()
	})
}

// TestRefused checks that an inconsistent state changes nothing and makes all slices not ready.
// Drift from the previous configuration is still repaired.
func TestRefused(t *testing.T) {
	inBubble(t, "refused", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		bad := at(41, shop())
		bad.Networks[0].Members = append(bad.Networks[0].Members, prefix("10.64.32.16/28"))
		tr.step("two networks share an address")
		tr.mesh.Update(bad)
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.step("drift is still repaired")
		tr.changeExternally("firewall", func(h *fakeHost) { h.drift = []string{"the table is gone"} })
		tr.pass(20 * time.Millisecond)
		tr.step("the periodic pass still runs")
		tr.pass(30 * time.Second)
		tr.step("the state is valid again")
		tr.mesh.Update(at(42, shop()))
		tr.pass(900 * time.Millisecond)
		tr.logReport()
	})
}

// TestNotReadyWithoutDNS checks that a network is not ready while its DNS listener is not serving.
func TestNotReadyWithoutDNS(t *testing.T) {
	inBubble(t, "listeners", Memory{}, func(tr *trial) {
		gateway := netip.MustParseAddr("10.64.16.33")
		tr.set(func(h *fakeHost) { h.deaf[gateway] = "address in use by dnsmasq (12)" })
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		tr.set(func(h *fakeHost) { delete(h.deaf, gateway) })
		tr.pass(2 * time.Second)
		tr.logReport()
	})
}

// TestMovedSlice checks that a slice with a new subnet is not ready until its bridge has that
// subnet.
func TestMovedSlice(t *testing.T) {
	inBubble(t, "moved-slice", Memory{}, func(tr *trial) {
		tr.mesh.Update(only(shop(), "back"))
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		block := make(chan struct{})
		tr.set(func(h *fakeHost) { h.block = block })
		s := only(at(41, shop()), "back")
		s.Networks[0].Slices[0].Prefix = prefix("10.64.16.48/28")
		s.Networks[0].Members[0] = prefix("10.64.16.48/28")
		tr.mesh.Update(s)
		tr.pass(900 * time.Millisecond)
		tr.logReport()
		close(block)
		tr.pass(900 * time.Millisecond)
		tr.logReport()
	})
}

// TestReadBackAfterBridges covers a network that already exists, as after a restart of the edge. It
// must not be ready until its bridge was checked and the firewall was read back afterwards.
func TestReadBackAfterBridges(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		hold := make(chan struct{})
		tr.set(func(h *fakeHost) {
			h.bridges = []string{"back=10.64.16.32/28"}
			h.hold = map[uint64]chan struct{}{2: hold}
		})
		tr.mesh.Update(only(shop(), "back"))
		tr.pass(900 * time.Millisecond)
		if r := tr.mesh.Report(); r.Networks[0].Ready || r.Networks[0].Reason != "the firewall rules have not been verified yet" || r.Applied != 0 {
			t.Errorf("before the firewall is read back the report is %+v", r)
		}
		close(hold)
		synctest.Wait()
		if r := tr.mesh.Report(); !r.Networks[0].Ready || r.Applied != 40 {
			t.Errorf("after the read-back the report is %+v", r)
		}
	})
}

// TestWatchFails checks that a failed watch is restarted, and that changes missed in between are
// repaired.
func TestWatchFails(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		before := tr.firewallSets()
		tr.failWatch("firewall", errors.New("no buffer space available"))
		tr.set(func(h *fakeHost) { h.drift = []string{"changed while nobody looked"} })
		tr.pass(watchRetryDelay + 2*repairDelay)
		if tr.drifted() != nil || tr.firewallSets() != before+1 {
			t.Errorf("%d passes after a failed watch, drift %q; want one pass and no drift", tr.firewallSets()-before, tr.drifted())
		}
		tr.changeExternally("firewall", func(h *fakeHost) { h.drift = []string{"x"} })
		tr.pass(2 * repairDelay)
		if tr.drifted() != nil {
			t.Error("the watch was not restarted")
		}
	})
}

// TestPeerProbes records how the results of probing peers are reported.
func TestPeerProbes(t *testing.T) {
	inBubble(t, "doctor", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) {
			h.handshakes = map[string]time.Time{"n2": time.Now()}
			h.probes = map[string]Probe{"n2": {Answered: true, RTT: 620 * time.Microsecond, MTU: 1420}}
		})
		tr.mesh.Update(shop())
		tr.pass(5 * time.Second)
		tr.logReport()
		tr.step("another member")
		s := at(41, shop())
		s.Nodes = append(s.Nodes, node(4))
		tr.mesh.Update(s)
		tr.pass(5 * time.Second)
		tr.step("30 s later")
		tr.pass(30 * time.Second)
		tr.set(func(h *fakeHost) {
			h.probes["n2"] = Probe{Answered: true, RTT: time.Millisecond, MTU: 548, Reason: "packets of 1420 bytes are lost; set wireguard.mtu"}
		})
		tr.pass(30 * time.Second)
		tr.logReport()
	})
}

// TestDown checks that connections to a Down node are rejected from when it stops replying to
// probes until it replies again or is no longer Down.
func TestDown(t *testing.T) {
	inBubble(t, "down", Memory{}, func(tr *trial) {
		answers := func(yes bool) {
			tr.set(func(h *fakeHost) {
				h.probes = map[string]Probe{"n2": {Answered: yes, MTU: 1420}, "n3": {Answered: true, MTU: 1420}}
			})
		}
		state := func(index uint64, down bool) {
			tr.mesh.Update(withNode(only(at(index, shop()), "back"), 1, func(n *edgestate.Node) { n.Down = down }))
		}
		answers(true)
		state(40, false)
		tr.pass(5 * time.Second)
		tr.step("its jacod has ended")
		state(41, true)
		tr.pass(5 * time.Second)
		tr.step("it loses power")
		answers(false)
		tr.pass(25 * time.Second)
		tr.step("it has power, but jacod has not started yet")
		answers(true)
		tr.pass(31 * time.Second)
		tr.step("jacod has started")
		state(42, false)
		tr.pass(5 * time.Second)
		tr.step("it loses power again")
		answers(false)
		state(43, true)
		tr.pass(time.Second)
		tr.step("and is back")
		state(44, false)
		tr.pass(time.Second)
	})
}

// TestDownAgain checks that probe results are discarded when a node comes back. If it is later Down
// again because only its jacod failed, connections to it must continue, even if probing fails. The
// result of a probe that started before the node came back must not count either.
func TestDownAgain(t *testing.T) {
	inBubble(t, "down-again", Memory{}, func(tr *trial) {
		state := func(index uint64, down bool) {
			tr.mesh.Update(withNode(only(at(index, shop()), "back"), 1, func(n *edgestate.Node) { n.Down = down }))
			tr.pass(time.Second)
		}
		state(40, false)
		tr.set(func(h *fakeHost) { h.probeErr = errFake }) // a silent peer would bring the next round forward
		tr.pass(4 * time.Second)                           // includes the first round of probes
		tr.set(func(h *fakeHost) { h.probeErr = nil })
		tr.step("it loses power")
		state(41, true)
		tr.step("it is back")
		state(42, false)
		tr.step("its jacod ends, and the probes fail")
		tr.set(func(h *fakeHost) { h.probeErr = errFake })
		state(43, true)
		tr.step("it is back, and loses power; the answer takes a while")
		state(44, false)
		answer := make(chan struct{})
		tr.set(func(h *fakeHost) { h.probeErr, h.probing = nil, answer })
		state(45, true)
		tr.step("meanwhile it is back, and its jacod ends")
		state(46, false)
		state(47, true)
		tr.set(func(h *fakeHost) { h.probeErr, h.probing = errFake, nil })
		close(answer)
		tr.pass(time.Second)
	})
}

// TestChanged checks that Changed signals every change of the report, and nothing else.
func TestChanged(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		tr.pass(900 * time.Millisecond)
		changed := tr.mesh.Changed()
		tr.mesh.Update(shop())
		tr.pass(45 * time.Second)
		select {
		case <-changed:
			// The report changed because of a round of probes, and because the fake firewall
			// increments its generation on every Set.
		default:
			t.Error("Changed was not signaled after a round of probes")
		}
		changed = tr.mesh.Changed()
		tr.mesh.Update(at(41, shop()))
		synctest.Wait()
		select {
		case <-changed:
		default:
			t.Error("Changed was not signaled after a newer state was applied")
		}
		changed = tr.mesh.Changed()
		tr.mesh.Update(at(41, shop()))
		tr.pass(10 * time.Millisecond)
		select {
		case <-changed:
			t.Error("Changed was signaled for an unchanged state")
		default:
		}
	})
}
