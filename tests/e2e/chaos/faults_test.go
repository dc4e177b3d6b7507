package chaos

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// fault is one way to break a machine or the network.
type fault struct {
	name string
	// target chooses the node to break among the nodes that no other fault has broken.
	target func(c *cluster, free []stage.Member, random *rand.Rand) stage.Member
	// inject starts the fault, and returns a function that ends it.
	inject func(c *cluster, m stage.Member, random *rand.Rand) (end func(context.Context) error)
	// expect, if set, checks how the cluster handles the active fault.
	expect func(c *cluster, m stage.Member)
	// afterwards, if set, checks the result of the fault once the cluster has recovered.
	afterwards func(c *cluster)

	restartsAll    bool
	restartsLeader bool // even if that is the survivor
	network        bool
	needsLoop      bool
	// canBeSecond is true if another active fault cannot prevent the outcome that expect checks.
	canBeSecond bool
}

var faults = []*fault{
	{name: "power-cut-all", target: storeNode, inject: cutAllPower, restartsAll: true},
	{name: "boot-alone", target: storeNode, inject: bootAlone, expect: expectServingAlone, restartsAll: true},
	{name: "new-addresses", target: storeNode, inject: renumberAll, expect: expectJoinHelps, restartsAll: true},
	{name: "power-cut", target: restartableNode, inject: cutPower, canBeSecond: true},
	{name: "flipped-bit", target: restartableFollower, inject: flipBit, canBeSecond: true},
	{name: "clone", target: storeNode, inject: bootClone(false), expect: expectCloneIsolated},
	{name: "clone-follow", target: storeNode, inject: bootClone(true), expect: expectCloneIsolated},
	{name: "former-machine", target: storeNode, inject: bootFormerMachine, expect: expectCloneIsolated},
	{name: "full-disk", target: anyNode, inject: fillDisk, expect: expectFullDiskSurvived},
	{name: "hung-disk", target: anyNode, inject: freezeDisk, expect: expectCause("disk does not respond"), needsLoop: true},
	{name: "read-only-disk", target: restartableNode, inject: failDisk, expect: expectCause("read-only file system"), needsLoop: true},
	{name: "hung-dockerd", target: anyNode, inject: pauseEngine, expect: expectCause("Docker Engine")},
	{name: "paused-jacod", target: storeNode, inject: pauseDaemon, expect: expectStoreKeepsTraffic},
	{
		name: "failing-requests", target: storeNode, inject: failRequests, expect: expectFailureOutlastsLeader,
		afterwards: expectOneRecovery, restartsLeader: true,
	},
	{name: "blocked-udp", target: anyNode, inject: blockUDP, network: true, canBeSecond: true},
	{name: "one-way-partition", target: anyNode, inject: blockOneWay, network: true, canBeSecond: true},
	{name: "partition", target: anyNode, inject: partition, network: true, canBeSecond: true},
	{name: "crash-alone", target: storeNode, inject: partition, expect: expectCrashHealed, network: true},
}

func storeNode(c *cluster, _ []stage.Member, _ *rand.Rand) stage.Member { return c.Named(storeName) }

// anyNode chooses a random node. It prefers the leader, whose faults have more consequences.
func anyNode(c *cluster, free []stage.Member, random *rand.Rand) stage.Member {
	m, preferLeader := free[random.IntN(len(free))], random.IntN(3) == 0
	if i := slices.IndexFunc(free, c.isLeader); i >= 0 && preferLeader {
		return free[i]
	}
	return m
}

func restartableNode(c *cluster, free []stage.Member, random *rand.Rand) stage.Member {
	return anyNode(c, except(free, survivorName), random)
}

// restartableFollower chooses the leader only if another fault has left no other choice.
func restartableFollower(c *cluster, free []stage.Member, random *rand.Rand) stage.Member {
	if followers := slices.DeleteFunc(except(free, survivorName), c.isLeader); len(followers) > 0 {
		free = followers
	}
	return restartableNode(c, free, random)
}

// except returns the members other than the named node.
func except(members []stage.Member, name string) []stage.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m stage.Member) bool { return m.Name() == name })
}
