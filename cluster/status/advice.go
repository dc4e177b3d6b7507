package status

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/signing"
)

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_,./-]+$`)

// ShellQuote quotes text for a POSIX shell, if it needs quoting. Unlike syntax.Quote, it accepts line
// breaks, and quotes "!", which an interactive shell expands.
func ShellQuote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// ShellName returns a name such as shop@prod as one word of a command line.
func ShellName(name string) string {
	folder, environment := signing.SplitQualifiedName(name)
	if environment != "" {
		environment = ShellQuote(environment)
	}
	return signing.QualifiedName(ShellQuote(folder), environment)
}

// PatchCommand returns the command that applies the fix for a deployment in a clone. The name is "" for the trust policy.
func PatchCommand(name string) string {
	if name == "" {
		return "jaco status trust --patch | git apply"
	}
	return "jaco status " + ShellName(name) + " --patch | git apply"
}

// UnlimitedReach starts the warning about previews without `reach`. Their names follow it.
const UnlimitedReach = "`preview: true` lets unreviewed code reach the nodes and your LAN from"

// ReachAdvice returns the ways to end that warning for the deployment in a folder of the repository.
func ReachAdvice(folder string) string {
	return "To keep that access, write `preview: {reach: [0.0.0.0/0]}`.\n" +
		"To allow only public addresses, run: jaco status plan " + folder + " --patch | git apply"
}

// endCopyWait makes a copy and the leader forget that the original has answered. The leader needs the pause.
const endCopyWait = "systemctl stop jacod && sleep 40 && systemctl start jacod"

const migrationGuide = "docs/operate/machines.md#migrate-a-machine"

// copyLoss accompanies the advice that replaces an original with a copy that was made while the original ran.
const copyLoss = "If the copy takes over, everything that the original wrote after its disks were copied is lost. " +
	"To keep those writes, copy the disks again while both machines are off. See " + migrationGuide + "."

// copyWarning accompanies the advice that lets a machine take over a node.
const copyWarning = "Do not continue on a copy whose original will run again."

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
