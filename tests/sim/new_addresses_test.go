package sim

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

var printedJoin = regexp.MustCompile(`jaco bootstrap join --server (\S+)`)

// renumber boots machines in another subnet.
func (p *player) renumber(subnet byte, machines ...*machine) {
	p.calm = time.Now()
	for _, m := range machines {
		unpowered(p, m, nil)
	}
	for _, m := range machines {
		m.address = netip.AddrFrom4([4]byte{10, subnet, 0, m.address.As4()[3]})
		m.engine.power(true)
		m.start()
	}
	p.pass(30 * time.Second)
}

// printedServer returns the argument of the join command in a machine's status.
func (p *player) printedServer(m *machine) string {
	warnings := strings.Join(m.node.Load().Status().Cluster.Warnings, "\n")
	found := printedJoin.FindStringSubmatch(warnings)
	if found == nil {
		p.fail("the status on %s prints no join command:\n%s", m.name, warnings)
		return ""
	}
	return found[1]
}

// rejoin runs `jaco bootstrap join` without a token.
func (m *machine) rejoin(server string) error {
	_, err := m.node.Load().JoinCluster(m.world.t.Context(), &rpc.JoinClusterRequest{Server: server})
	return err
}

func (p *player) mustRejoin(server string, machines ...*machine) {
	for _, m := range machines {
		if err := m.rejoin(server); err != nil {
			p.fail("join --server %s on %s: %v", server, m.name, err)
		}
		p.pass(2 * time.Second)
	}
}

// wantAddressesRecorded waits for the cluster to converge, and checks that it needs no command after the next boot.
func (p *player) wantAddressesRecorded() {
	p.pass(time.Minute)
	p.settle()
	p.calm = time.Now()
	for _, m := range p.machines {
		unpowered(p, m, nil)
	}
	p.settle()
	for _, m := range p.machines {
		p.wantInStatus(m, "", "has changed")
		for i, n := range m.node.Load().Status().Nodes {
			if want := p.machines[i].address.String() + ":7000"; n.Address != want {
				p.fail("%s knows %s at %s, want %s", m.name, n.Name, n.Address, want)
			}
		}
	}
}

func TestAllAddressesChange(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for _, test := range []struct {
		nodes  int
		follow bool
	}{{1, false}, {2, false}, {3, true}, {5, false}} {
		t.Run(fmt.Sprintf("%d nodes, follow_address %t", test.nodes, test.follow), func(t *testing.T) {
			playOnce(t, f, test.nodes, func(p *player) {
				for _, m := range p.machines {
					m.follow = test.follow
				}
				p.renumber(9, p.machines...)
				for _, m := range p.machines {
					p.printedServer(m)
					p.wantInStatus(m, "has changed", "Containers keep running")
					p.wantInStatus(m, "has changed", "bootstrap recover")
					st := m.node.Load().Status()
					for _, d := range st.Deployments {
						if !st.Cluster.Quorum && d.Health == status.HealthHealthy {
							p.fail("%s shows %s as Healthy, but runs no container", m.name, d.Name)
						}
					}
				}
				p.mustRejoin(p.printedServer(p.machines[test.nodes-1]), p.machines...)
				p.wantAddressesRecorded()
			})
		})
	}
}

func TestOneAddressChanges(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for _, follow := range []bool{false, true} {
		t.Run(fmt.Sprintf("follow_address %t", follow), func(t *testing.T) {
			playOnce(t, f, 3, func(p *player) {
				m := p.hostOf("shop/db")
				m.follow = follow
				if p.renumber(9, m); !follow {
					p.mustRejoin(p.printedServer(p.leader()), m)
				}
				p.wantAddressesRecorded()
			})
		})
	}
}

// TestNodeMissesTheNewAddresses boots a node after the other nodes have recorded their new addresses.
func TestNodeMissesTheNewAddresses(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), 3, func(p *player) {
		late, others := p.machines[0], p.machines[1:]
		p.calm = time.Now()
		unpowered(p, late, nil)
		p.renumber(9, others...)
		server := p.printedServer(others[0])
		p.mustRejoin(server, others...)
		p.pass(time.Minute)
		p.renumber(9, late)
		p.mustRejoin(server, late)
		p.wantAddressesRecorded()
	})
}

func TestCopyCannotRejoin(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), 3, func(p *player) {
		m := p.hostOf("shop/db")
		p.calm = time.Now()
		p.clone(m, false)
		p.pass(30 * time.Second)
		server := p.others(m)[0].address.String() + ":7000"
		if err := p.copy.rejoin(server); err == nil || !strings.Contains(err.Error(), "two machines") {
			p.fail("join on the copy of a running node: %v", err)
		}
		unpowered(p, m, nil)
		if err := p.copy.rejoin(server); err == nil || !strings.Contains(err.Error(), "may only be rebooting") {
			p.fail("join on the copy of a rebooting node: %v", err)
		}
		if err := p.others(m)[0].rejoin("10.9.9.9:7000"); err == nil || !strings.Contains(err.Error(), "cannot connect to 10.9.9.9:7000") {
			p.fail("join with a wrong server: %v", err)
		}
		p.pass(time.Minute)
		p.settle()
	})
}

// TestCopyOutOfReachCannotRejoin runs the command on a copy that cannot see its original, while the other nodes can.
func TestCopyOutOfReachCannotRejoin(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), 3, func(p *player) {
		m := p.hostOf("shop/db")
		p.cutLink(m, &machine{name: "the copy", address: netip.AddrFrom4([4]byte{10, 0, 0, 1 + copyIndex})})
		p.clone(m, false)
		p.pass(30 * time.Second)
		if err := p.copy.rejoin(p.others(m)[0].address.String() + ":7000"); err == nil || !strings.Contains(err.Error(), "another machine answers") {
			p.fail("join on the copy: %v", err)
		}
		p.pass(time.Minute)
		p.settle()
	})
}
