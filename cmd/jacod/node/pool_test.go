package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

func TestPoolAvoidsGitHost(t *testing.T) {
	d := &Node{}
	d.machine.Routes = func(netip.Prefix) ([]string, error) { return nil, nil }
	for repository, want := range map[string][]string{
		"":                         {"addresses in 10.64.0.0/10", "Other machines in 10.64.0.0/16 become unreachable"},
		"git@10.100.0.5:fleet.git": {"addresses in 10.128.0.0/10", "Other machines in 10.128.0.0/16 become unreachable", "the git host 10.100.0.5"},
	} {
		_, lines, err := d.choosePool(t.Context(), netip.Prefix{}, repository) // sends nothing to the address
		check(t, err)
		for _, part := range want {
			if !strings.Contains(strings.Join(lines, "\n"), part) {
				t.Errorf("repository %q: %q lacks %q", repository, lines, part)
			}
		}
	}
}

func TestJoinTimeoutNamesPoolConflict(t *testing.T) {
	timeout := fmt.Errorf("n1:7000: %w in time: %w", rpc.ErrUnreachable, context.DeadlineExceeded)
	for _, conflicts := range [][]string{nil, {"10.64.7.0/24 via eth1"}} {
		err := conflictFinder(func(netip.Prefix) ([]string, error) { return conflicts, nil }).explainUnreachable(timeout)
		guesses := strings.Contains(err.Error(), "A guess: this host uses addresses in the default pool "+cluster.DefaultPool().String())
		if errors.Is(err, context.DeadlineExceeded) || !strings.HasPrefix(err.Error(), "n1:7000") || guesses != (conflicts != nil) {
			t.Errorf("with the conflicts %q: %v", conflicts, err)
		}
	}
}
