package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func hostNetwork(s *desired.Service) {
	s.Container.Networks, s.Container.Isolation.Network = nil, desired.HostNetwork
}

// mostActive runs the scheduler to the end, and returns the highest number of replicas that were active at once.
func (m *rollbackSim) mostActive() (most int) {
	for m.step() {
		count := 0
		for _, r := range m.replicas {
			if active(r) {
				count++
			}
		}
		most = max(most, count)
	}
	return most
}

func TestExclusiveServiceStopsFirst(t *testing.T) {
	for name, isolation := range map[string]desired.Isolation{
		"host network": {Network: desired.HostNetwork},
		"device":       {Devices: []desired.Device{{Source: "/dev/ttyUSB0"}}},
		"device rule":  {DeviceRules: []string{"c 188:* rwm"}},
		"GPU":          {Accelerators: []desired.Accelerator{{Count: 1}}},
		"privileged":   {Privileged: true},
		"host IPC":     {HostIPC: true},
	} {
		for _, mode := range []desired.Mode{desired.Replicated, desired.Global} {
			for startFirstGiven, want := range map[bool]int{false: 1, true: 2} {
				set := func(s *desired.Service) {
					s.Container.Isolation, s.Mode, s.Update.OrderGiven = isolation, mode, startFirstGiven
				}
				m := newRollbackSim(t, "n1")
				m.commit("", svc("web", "v1", 1, set))
				m.run()
				m.commit("", svc("web", "v2", 1, set))
				if got := m.mostActive(); got != want || m.get(t, "shop", "web", 1).SpecHash != "v2-web" {
					t.Errorf("%s, %s, start-first given: %t: %d replicas at once, want %d\n%s", name, mode, startFirstGiven, got, want, tail(m.log.String()))
				}
			}
		}
	}
}

func TestExclusiveServiceStartsFirstOnAnotherNode(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2")
	m.commit("", svc("web", "v1", 1, hostNetwork))
	m.run()
	m.setAvailability(m.get(t, "shop", "web", 1).Node, desired.NodeDrain)
	if m.mostActive() != 2 {
		t.Errorf("the drain interrupted the service:\n%s", tail(m.log.String()))
	}
}
