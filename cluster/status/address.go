package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/liveness"
)

// endCopyWait makes a copy and the leader forget that the original has answered. The leader needs the pause.
const endCopyWait = "systemctl stop jacod && sleep 40 && systemctl start jacod"

const migrationGuide = "docs/operate/machines.md#migrate-a-machine"

// copyLoss accompanies the advice that replaces an original with a copy that was made while the original ran.
const copyLoss = "If the copy takes over, everything that the original wrote after its disks were copied is lost. " +
	"To keep those writes, copy the disks again while both machines are off. See " + migrationGuide + "."

// copyWarning accompanies the advice that lets a machine take over a node.
const copyWarning = "Do not continue on a copy whose original will run again."

// addressWarnings returns a warning for each node whose address has changed.
func addressWarnings(in Input) []string {
	changes := map[string]liveness.AddressChange{}
	if in.Soft.FromLeader != nil {
		maps.Copy(changes, in.Soft.FromLeader.AddressChanges)
	}
	if own := in.Soft.AddressChange; own == nil {
		if !changes[in.Soft.Node].Cloned { // the report is not from this machine
			delete(changes, in.Soft.Node)
		}
	} else if _, known := changes[in.Soft.Node]; !known {
		changes[in.Soft.Node] = *own
	}
	var out []string
	for _, node := range slices.Sorted(maps.Keys(changes)) {
		out = append(out, DescribeAddressChange(node, changes[node]))
	}
	return out
}

// DescribeAddressChange returns a line that describes the change, and lines with the fix.
func DescribeAddressChange(node string, c liveness.AddressChange) string {
	if c.Superseded {
		return fmt.Sprintf("two machines run as node %s: the cluster uses %s, and the node's former machine is at %s\n"+
			"The former machine has outdated data. Switch it off, and make sure that it does not boot again. See %s.", node, c.Old, c.New, migrationGuide)
	}
	if c.Cloned {
		other := "another address"
		if c.New.IsValid() {
			other = c.New.String()
		}
		if c.OriginalSilent {
			return fmt.Sprintf("the original machine of node %s no longer answers at %s, and its copy at %s waits\n"+
				"%s\nThe original may only be rebooting. If it stays off for good, run this on the copy:\n%s", node, c.Old, other, copyLoss, endCopyWait)
		}
		return fmt.Sprintf("two machines run as node %s: the cluster uses %s, and a copy of that machine is at %s\n"+
			"The copy gets no traffic and no replicas. Switch the copy off, or the original to migrate.\n%s", node, c.Old, other, copyLoss)
	}
	if !c.New.IsValid() {
		return fmt.Sprintf("the address of node %s has changed: the cluster uses %s, but the node no longer has that address\n"+
			"Restore the address. Or remove any advertise_address from the node's jacod.yaml, restart jacod, and run this there with the new address:\n"+
			"jaco bootstrap join --server ANY-NODE:%d --advertise-address IP", node, c.Old, c.Old.Port())
	}
	text := fmt.Sprintf("the address of node %s has changed to %s, but the cluster still uses %s\n", node, c.New, c.Old)
	join := "jaco bootstrap join --server " + c.New.String()
	switch {
	case c.Problem != "":
		return text + fmt.Sprintf("The leader cannot switch to the new address: %s. Check advertise_address and the firewalls, or restore the old address.", c.Problem)
	case c.Follow:
		return text + "The cluster switches to the new address once the node reaches the leader. " +
			"If other nodes have new addresses too, run this same command on every node:\n" + join
	case c.CanAccept:
		return text + copyWarning + " Run this on that node. If several have new addresses, run the same command on every node:\n" + join
	}
	return text + fmt.Sprintf("Restore the old address, or set `advertise_address: %s` and `follow_address: true` in the node's jacod.yaml and restart jacod. %s",
		c.New.Addr(), copyWarning)
}
