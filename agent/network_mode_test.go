package agent

import (
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestDiffJoined checks that a replica with network_mode: service starts after the container whose
// network it shares, and ends with it.
func TestDiffJoined(t *testing.T) {
	beside := func(s *scene) {
		d := shop("1", 1)
		web := &d.Services[0]
		web.Container.Networks, web.Container.Isolation.Network = nil, "service:vpn"
		d.Services = append([]desired.Service{{Name: "vpn", Mode: desired.Replicated, Replicas: 1, SpecHash: "hash-vpn", Container: desired.Container{Image: "vpn:1"}}}, d.Services...)
		s.view = accepted(rev1, d, nil)
	}
	vpn := replica("v", cluster.Running)
	vpn.Service, vpn.SpecHash, vpn.ContainerID, vpn.ImageDigest, vpn.StartedAt = "vpn", "hash-vpn", "c-v", "sha256:image", containerOf(vpn).StartedAt
	owner := containerOf(vpn)
	owner.Networks = nil
	web := recorded()
	web.Address, web.Addresses = "", ""
	joined := containerOf(web)
	joined.Networks, joined.Labels[engine.LabelJoins] = nil, "c-v"
	checkPlans(t, []diffCase{
		{"waits for the network's owner", func(s *scene) {
			beside(s)
			s.assign(replica("a", cluster.Assigned))
		}, `
			report a Preparing "waiting for a container of shop/vpn to run on this node, because network_mode shares its network"`},
		{"starts once the owner runs", func(s *scene) {
			beside(s)
			s.assign(replica("a", cluster.Assigned))
			s.assign(vpn)
			s.runs(owner)
		}, `
			start a`},
		{"both run", func(s *scene) {
			beside(s)
			s.assign(web)
			s.assign(vpn)
			s.runs(owner)
			s.runs(joined)
		}, ``},
		{"ends with the owner", func(s *scene) {
			beside(s)
			s.assign(web)
			s.runs(joined)
		}, `
			outcome a Failed "the container whose network this replica shared (network_mode) has stopped" event=
			report a Failed container=c-a exit=137 "the container whose network this replica shared (network_mode) has stopped"`},
	})
}
