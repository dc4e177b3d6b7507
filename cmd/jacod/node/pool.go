package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/gitsync"
)

// gitHostLookupTimeout limits the DNS lookup of the git host.
const gitHostLookupTimeout = 10 * time.Second

// conflictFinder describes the routes and remote hosts that a range of addresses would cut off.
type conflictFinder func(netip.Prefix) ([]string, error)

// withGitHost returns a finder that also reports the server of a repository. It ignores a failed
// lookup, which the first fetch reports.
func (find conflictFinder) withGitHost(ctx context.Context, repository string) conflictFinder {
	name := gitsync.Repository{URL: repository}.Host()
	if name == "" {
		return find
	}
	ctx, cancel := context.WithTimeout(ctx, gitHostLookupTimeout)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", name)
	return func(pool netip.Prefix) ([]string, error) {
		conflicts, err := find(pool)
		for _, address := range addresses {
			if pool.Contains(address.Unmap()) {
				conflicts = append(slices.Clip(conflicts), "the git host "+address.Unmap().String())
			}
		}
		return conflicts, err
	}
}

// requireFree returns an error if the range has a conflict. Either the existing destinations or the
// containers would become unreachable.
func (find conflictFinder) requireFree(pool netip.Prefix, advice string) error {
	conflicts, err := find(pool)
	if err != nil {
		return fmt.Errorf("list this host's routes: %w", err)
	}
	if len(conflicts) == 0 {
		return nil
	}
	return fmt.Errorf("the container address range %s overlaps addresses that this host uses: %s; %s", pool, strings.Join(conflicts, ", "), advice)
}

// explainUnreachable adds a conflict with the default pool to the error of a member that does not answer.
// A member drops packets from its reserved range, so the joining node cannot ask for the real pool.
func (find conflictFinder) explainUnreachable(err error) error {
	if !errors.Is(err, rpc.ErrUnreachable) {
		return err
	}
	// The error is not wrapped, because the CLI would print only "context deadline exceeded".
	text := strings.TrimSuffix(err.Error(), ": "+context.DeadlineExceeded.Error())
	if conflicts, _ := find(cluster.DefaultPool()); len(conflicts) > 0 {
		text += fmt.Sprintf("\nA guess: this host uses addresses in the default pool %s (%s), and nodes drop packets from the part of their pool "+
			"that is in use. If so, join over another network (docs/network/networking.md#choose-a-pool)", cluster.DefaultPool(), strings.Join(conflicts, ", "))
	}
	return errors.New(text)
}

// poolLines describes a new cluster's pool, and the addresses that its nodes can no longer reach.
func poolLines(pool netip.Prefix) []string {
	reserved := edgestate.ReservedRange(pool)
	lines := []string{
		fmt.Sprintf("Containers will use addresses in %s. This pool is set with init --pool.", pool),
		fmt.Sprintf("Other machines in %s become unreachable for the nodes and their containers.", reserved),
	}
	if reserved != pool {
		lines = append(lines, "That range grows within the pool if the cluster needs more addresses.")
	}
	return lines
}
