package main

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// fullStatus returns the status of a converged cluster. It sets as many fields as possible, so that
// the golden file covers them.
func fullStatus() *status.Status {
	at := signedlog.Noon
	cpu, memory, disk, age, offset := 12.5, 40.25, 61.0, 0.4, -1.25
	index, lag := uint64(40), uint64(2)
	return &status.Status{
		Cluster: status.Cluster{
			ID: "0123456789abcdef", Name: "test", Version: "v1.2.3", Node: "node-1", Leader: "node-1", Term: 3, Index: 42, Quorum: true, Voters: 1,
			Nodes: 2, Ready: 1, Warnings: []string{},
		},
		Sync: status.Sync{
			Repo: "https://git.example.com/fleet.git", Branch: "main", State: cluster.SyncSynced, Head: commitB, Accepted: commitB,
			Claim: 7, Anchor: commitC, FetchedAt: &at, Signers: []string{"alice"}, Pending: []status.Pending{}, Refused: []status.Refusal{},
		},
		Deployments: []status.Deployment{
			{
				Name: "blog", Revision: commitB, Target: commitB, Signers: []string{"alice"}, Sync: status.AxisSynced, Health: status.HealthHealthy,
				Services: []status.Service{}, Ignored: []status.IgnoredField{},
			},
			{
				Name: "shop", Revision: commitB, Target: commitB, Signers: []string{"alice", "bob"}, Sync: status.AxisSynced, Health: status.HealthHealthy,
				Services: []status.Service{shopAPI(at), {Name: "db", Mode: "replicated", Image: "db:1", Replicas: []status.Replica{}}},
				Ignored:  []status.IgnoredField{},
			},
		},
		Nodes: []status.Node{
			{
				Name: "node-1", Address: "10.0.0.1:7000", Role: "voter", State: cluster.NodeReady, Availability: "drain", Drain: &status.Drain{Done: true, Stays: []status.StayingReplica{}},
				Labels: map[string]string{"ssd": "true", "zone": "a"}, Version: "v1.2.3", Replicas: 1, CPUPressure: &cpu, MemoryPressure: &memory, DiskUsed: &disk,
				Resources: liveness.Resources{
					CPU: &liveness.Amount[float64]{Used: 1.5, Total: 4}, Memory: &liveness.Amount[int64]{Used: 7 << 30, Total: 8 << 30}, Disk: &liveness.Amount[int64]{Used: 122 << 30, Total: 200 << 30},
				},
				Accepted: commitB, Index: &index, Lag: &lag, HeartbeatAge: &age, ClockOffset: &offset, WireGuard: "userspace", Firewall: &edgestate.FirewallStatus{Ready: true, Generation: 4},
				Peers: []edgestate.PeerStatus{{Node: "node-2", HandshakeAge: 1.5, RTT: 0.25, MTU: 1420, Mode: "userspace"}},
			},
			{
				Name: "node-2", Address: "10.0.0.2:7000", Role: "non-voter", State: cluster.NodeNotReady, Availability: "active",
				Labels: map[string]string{}, Peers: []edgestate.PeerStatus{}, Reason: "Docker Engine is not responding",
			},
		},
		Routes: []status.Route{{
			Domain: "shop.example.com", Path: "/", Listen: "443/tcp", Deployment: "shop", Service: "api", Port: 8080, TLS: "auto", Endpoints: 1, Ready: true,
			Protection: status.Protection{Allow: []string{"10.0.0.0/8"}, Auth: status.LoginBasic, RateLimit: "100/m"},
		}},
		Certificates: []status.Certificate{{Domain: "shop.example.com", Issuer: "ACME", NotAfter: &at, State: "valid"}},
		Volumes:      fullVolumes(at),
		HostPaths:    []status.HostPath{}, Jobs: []status.Job{},
		Backups: []status.Backup{},

		BackupRequests: []status.BackupRequest{},
		Tokens: []status.Token{
			{ID: "1f2e3d4c5b6a7988", Name: "read-1f2e3d4c", Kind: cluster.TokenRead, State: cluster.TokenActive, ExpiresAt: at.Add(time.Hour)},
			{
				ID: "6ae6783f4fbde91b", Name: "ci", Kind: cluster.TokenRead, Owner: "bob", State: cluster.TokenRevoked, Node: "node-1",
				IssuedAt: &at, ExpiresAt: at.Add(time.Hour), RevokedAt: &at, RevokeReason: "requested by uid:0@node-1",
			},
		},
	}
}

// fullVolumes returns volumes in several states. One has a path with control characters, as a
// malicious image could declare.
func fullVolumes(at time.Time) []status.Volume {
	size, more := int64(1536<<20), int64(512)
	return []status.Volume{
		{Node: "node-1", Engine: "jaco_shop_api.1_5bec", Deployment: "shop", Service: "api", Slot: 1, Path: "/data\x1b[2J\u202e", State: cluster.VolumePresent, Since: at, Size: &more, UsedAt: &at, UsedBy: []string{"shop/api.1"}},
		{Node: "node-1", Engine: "jaco_shop_data", Deployment: "shop", Name: "data", Service: "db", Slot: 1, State: cluster.VolumePlanned, Since: at, UsedBy: []string{}},
		{Node: "node-2", Engine: "jaco_shop_data", Deployment: "shop", Name: "data", Service: "db", Slot: 2, State: cluster.VolumeMissing, Since: at, Size: &size, UsedAt: &at, UsedBy: []string{}, Reason: "the volume is missing from its node: restore it there"},
		{Node: "node-2", Engine: "jaco_shop_old", Deployment: "shop", Name: "old", State: cluster.VolumePresent, GivenUp: commitC, Since: at, UsedBy: []string{}, Orphan: true, Reason: "given up by commit c3c3c3c3c3c3"},
		{Node: "node-2", Engine: "pgdata", State: cluster.VolumePresent, Since: at, UsedBy: []string{}, Orphan: true, Reason: "no accepted revision declares this volume"},
	}
}

func shopAPI(at time.Time) status.Service {
	return status.Service{
		Name: "api", Mode: "replicated", Image: "shop:2", Digest: "sha256:12", Desired: 1, Running: 1, Healthy: 1, Updated: 1, Rollout: cluster.RolloutDone,
		Replicas: []status.Replica{{
			ID: "r1abcdefghij", Slot: 1, Node: "node-1", Phase: cluster.Healthy, Revision: commitB, SpecHash: "5bec", Image: "shop:1@sha256:0123456789abcdef",
			ContainerID: "c0ffee0123456789", Address: "172.18.0.2", StartedAt: &at,
			Restarts: &status.Restarts{Count: 3, Since: at.Add(-time.Hour), Reason: "exit status 137", ExitCode: 137, OOMKills: 2},
		}},
	}
}

// states holds the cluster states that scripts can select. Each modifies the result of fullStatus.
var states = map[string]func(*status.Status){
	"converged": func(*status.Status) {},
	"signed":    func(*status.Status) {},
	"empty": func(s *status.Status) {
		s.Deployments = []status.Deployment{}
	},
	"progressing": progress,
	"refused": func(s *status.Status) {
		s.Sync.State, s.Sync.Reason, s.Sync.Accepted = cluster.SyncStalled, "unsigned: commit b2b2b2b2b2b2: it has no signature", commitA
		s.Sync.Refused = []status.Refusal{
			{
				Revision: commitC, Reason: "it has no signature", At: signedlog.Noon, Head: commitB, Code: "unsigned",
				Advice: "drop the commit:\n  git rebase --onto c3c3c3c3c3c3^ c3c3c3c3c3c3",
			},
			{Revision: commitA, Reason: "long ago", At: signedlog.Noon.Add(-time.Hour), Head: commitC, Code: "tampered",
				Advice: "over"},
		}
	},
	"invalid": func(s *status.Status) {
		shop(s).Sync, shop(s).Reason = status.AxisInvalid, "deployments/shop/compose.yaml:3: services.api.privileged: refused, not planned\ndeployments/shop/compose.yaml:9: more"
	},
	"invalid-cluster": func(s *status.Status) {
		s.Sync.Invalid = &status.Invalid{Revision: commitB, Reason: "cluster.yaml:1: sync.interval: 1s is not between 5s and 1h0m0s"}
	},
	"forgotten-version": func(s *status.Status) {
		s.Sync.Pending = []status.Pending{{
			Deployment: "trust", Revision: commitB, Base: commitA, Reason: "version is 1, expected 2", Command: "git restore trust.yaml", Invalid: true, Patchable: true,
		}}
	},
	"paused": pause,
	"verifying": func(s *status.Status) {
		pause(s)
		s.Sync.Verifying = true
	},
	"awaiting": func(s *status.Status) {
		shop(s).Sync, shop(s).Reason = status.AxisAwaitingApproval, "needs one more of bob"
		s.Sync.Pending = []status.Pending{{
			Deployment: "shop", Revision: commitB, Have: []string{"alice"}, Need: 2, Eligible: []string{"bob", "carol"},
			Command: "git tag -s approve/shop/1 b2b2b2b2b2b2", Reason: "needs one more",
		}}
	},
	"removing": func(s *status.Status) { // shop is removed while its rollout is paused
		pause(s)
		shop(s).Target, shop(s).Reason = "", "api: is being removed"
	},
	"ignoring": func(s *status.Status) {
		for i, field := range []string{"services.api.build", "services.db.expose", "services.api.attach", "version"} {
			shop(s).Ignored = append(shop(s).Ignored, status.IgnoredField{File: "deployments/shop/compose.yaml", Line: i + 1, Field: field, Message: "no effect here"})
		}
	},
	"unreachable": func(s *status.Status) {
		s.Sync.State, s.Sync.Reason, s.Sync.FetchedAt = cluster.SyncUnreachable, "repository unreachable: connection refused", nil
	},
	"environments": func(s *status.Status) { // shop runs in a further environment
		s.Cluster.Environments = []string{"prod", "staging"}
		d := shop(s)
		d.Name, d.Folder, d.Environment = "shop--staging", "shop", "staging"
	},
	"undecryptable": func(*status.Status) {}, // see fakeMember.BackupKeys
	"no-volumes":    func(s *status.Status) { s.Volumes = nil },
	"lost-volumes":  lostVolumes,
	"unlisted-volumes": func(s *status.Status) {
		lostVolumes(s)
		s.Backups[0].Lost = &status.LostVolume{Advice: "JACO is reading the backup target"}
	},
	"leaderless": func(s *status.Status) {
		s.Cluster.Leader, s.Cluster.Quorum = "", false
		s.Cluster.Warnings = []string{"no leader: the cluster cannot make changes until 1 more of the voters node-2 is reachable"}
	},
	"fragile": func(s *status.Status) {
		s.Cluster.Warnings = []string{"the cluster has only 1 voter: losing node-1 would stop all changes to the cluster\nAdd one node to tolerate a failure.", "nodes went down at once"}
		offset, memory := 3600.0, 1.5
		n := &s.Nodes[1]
		n.State, n.Availability, n.Reason = cluster.NodeDown, "removed", "does not answer since 2026-11-23T11:58:00Z (confirmed by node n3); no replicas are left on it"
		n.ClockOffset, n.MemoryPressure = &offset, &memory
	},
	"broken": func(s *status.Status) { // a node has firewall and peer failures
		s.Nodes[1].WireGuard, s.Nodes[1].Firewall = "kernel", &edgestate.FirewallStatus{Reason: "table inet jaco: operation not permitted"}
		s.Nodes[1].Peers = []edgestate.PeerStatus{
			{Node: "node-1", HandshakeAge: 75, RTT: 1.5, MTU: 1280, Mode: "kernel", Reason: "packets of 1420 bytes are lost; set wireguard.mtu"},
			{Node: "node-3", HandshakeAge: -1, Mode: "kernel", Reason: "it does not answer"},
		}
	},
	"replicated-data": func(s *status.Status) {
		shop(s).Services[1].Desired, shop(s).Services[1].Note = 2, "each of the 2 replicas has separate data (volume data), on its own node"
	},
	"suspended": func(s *status.Status) { shop(s).Health = status.HealthSuspended },
	"run-pending": func(s *status.Status) {
		s.Sync.Tags = []status.Tag{{Tag: "run/shop/report/1", Deployment: "shop", State: status.TagPending, Reason: "the run has not started"}}
	},
	"run-failed": func(s *status.Status) {
		s.Sync.Tags = []status.Tag{{Tag: "run/shop/report/1", Deployment: "shop", State: status.TagFailed, Reason: "the run failed: exited with code 3"}}
	},
	"upgrading":     func(s *status.Status) { upgrade(s, liveness.UpgradeStatus{Version: "v1", Done: true}) },
	"upgrade-trial": func(s *status.Status) { upgrade(s, liveness.UpgradeStatus{Version: "v2", Trial: true}) },
	"upgrade-failed": func(s *status.Status) {
		upgrade(s, liveness.UpgradeStatus{Version: "v2", GivenUp: true, Reason: "it crashed"})
	},
	"upgraded":           func(s *status.Status) { upgrade(s, liveness.UpgradeStatus{Version: "v2", Done: true}) },
	"jobs":               withJobs,
	"backups":            withBackups,
	"unverified":         withFailedVerification,
	"deployment-jobs":    func(s *status.Status) { shop(s).Name = "jobs" },
	"deployment-volumes": func(s *status.Status) { shop(s).Name = "volumes" },
	"without-volumes":    func(s *status.Status) { s.Volumes = []status.Volume{} },
	"draining":           func(s *status.Status) { s.Nodes[0].Drain = &status.Drain{Moving: 2} },
	"drained": func(s *status.Status) {
		s.Nodes[0].Drain.Stays = []status.StayingReplica{{Replica: "gitea/db.1", Reason: "its path is here"}, {Replica: "shop/db.1", Reason: "its volume is here"}}
		s.Nodes[0].Reason = s.Nodes[0].Drain.TextWithReasons()
	},
	"down": func(s *status.Status) {
		s.Nodes[1].State, s.Nodes[1].HeartbeatAge, s.Nodes[1].Reason = cluster.NodeDown, new(90.5), "the whole reason"
		shop(s).Health = status.HealthMissing
		s.Backups = []status.Backup{{Deployment: "shop", Volume: "data", Node: "node-2", SavedAt: new(signedlog.Noon)}}
		s.Unprotected = []status.Unprotected{{Deployment: "shop", HostPath: "/srv/uploads", Nodes: []string{"node-2"}}}
	},
	"blocked": func(s *status.Status) {
		progress(s)
		shop(s).Problems = []status.Problem{{Summary: "revision b2b2b2b2b2b2 is held", Details: []string{"the host path is empty"}, Blocked: true}}
	},
	"behind": func(s *status.Status) { // the head is fetched but not verified yet
		s.Sync.Accepted, s.Sync.State = commitA, cluster.SyncFetching
	},
}

func shop(s *status.Status) *status.Deployment { return &s.Deployments[1] }

// upgrade requests version v2, which node-1 already runs, and sets the progress of node-2.
func upgrade(s *status.Status, second liveness.UpgradeStatus) {
	s.Cluster.Upgrade = "v2"
	s.Nodes[0].Upgrade, s.Nodes[1].Upgrade = &liveness.UpgradeStatus{Version: "v2", Done: true}, &second
}

func pause(s *status.Status) {
	progress(s)
	shop(s).Health, shop(s).Reason = status.HealthDegraded, "api: paused: exited with code 3"
	shop(s).Services[0].Rollout, shop(s).Services[0].Reason = cluster.RolloutPaused, "paused: exited with code 3\nlast line of the log"
	shop(s).Services[0].Replicas[0].Phase, shop(s).Services[0].Replicas[0].Reason = cluster.Failed, "exited with code 3\nlast line of the log"
}

func progress(s *status.Status) {
	shop(s).Sync, shop(s).Revision = status.AxisOutOfSync, commitA
	shop(s).Health, shop(s).Reason = status.HealthProgressing, "api: 0 of 1 healthy"
	shop(s).Services[0].Healthy, shop(s).Services[0].Rollout = 0, cluster.RolloutProgressing
}
