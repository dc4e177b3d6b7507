package mesh

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// teardown adds a node to the cluster and removes it again. After `jacod edge cleanup`, the node's
// network configuration must be the same as before it joined.
func teardown(f *trial) {
	ctx := f.t.Context()
	var before map[string]string
	m := f.AddDaemonAfter(func(node *rig.Node) { before = facts(f, node) })
	f.Join(m)
	f.Deploy(shop(8)) // two replicas on each of the four nodes
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	joined := facts(f, m.Node)
	for fact, want := range map[string]string{"nft": "table inet jaco", "links": m.Node.WireGuard} {
		if strings.Contains(before[fact], want) || !strings.Contains(joined[fact], want) {
			f.t.Errorf("joining the mesh did not add %q; before:\n%s\nafter:\n%s", want, before[fact], joined[fact])
		}
	}

	f.Commit(map[string]string{"cluster.yaml": fmt.Sprintf("nodes:\n  %s: {availability: removed}\n", m.Name())})
	f.Push()
	others := slices.DeleteFunc(f.Running(), func(other stage.Member) bool { return other.Name() == m.Name() })
	others[0].Converge()
	f.Eventually(settleTime, m.Name()+" to be removed", func(st *status.Status) (bool, string) {
		return stage.Node(st, m.Name()) == nil && stage.Whole(stage.Deployment(st, "shop")), stage.Summary(st)
	}, others...)
	f.Check(m.Stop(ctx))
	f.Check(m.StopEdge(ctx))
	for _, container := range m.Containers() {
		f.Check(m.Node.Engine.Remove(ctx, container.ID))
	}
	said, err := m.CleanUpEdge(ctx)
	if err != nil {
		f.t.Fatalf("jacod edge cleanup: %v", err)
	}
	f.t.Logf("jacod edge cleanup:\n%s", said)
	if diff := cmp.Diff(before, facts(f, m.Node)); diff != "" {
		f.t.Errorf("cleanup did not restore the node's original state (-before +after):\n%s", diff)
	}
	if said, err := m.CleanUpEdge(ctx); err != nil {
		f.t.Errorf("second cleanup: %v\n%s", err, said)
	}
	f.Check(m.Node.PowerOff(ctx))
}

// facts returns a snapshot of all network settings on node that the mesh could change. It omits
// values that depend on time or creation order.
func facts(f *trial, node *rig.Node) map[string]string {
	f.t.Helper()
	ctx := f.t.Context()
	found := map[string]string{}
	run := func(name string, args ...string) string {
		out, err := node.Run(ctx, name, args...)
		f.Check(err)
		return out
	}
	// A new IPv6 address is tentative for a second or two, and has no routes until then.
	rig.Eventually(f.t, settleTime, "no tentative address", func(context.Context) (bool, string) {
		out := run("ip", "-6", "-o", "addr", "show", "tentative")
		return out == "", out
	})
	for name, args := range map[string]string{
		"links": "-d -j link", "addresses": "-j addr", "rules": "-j rule", "rules6": "-6 -j rule",
		"routes": "-j route show table all", "routes6": "-6 -j route show table all", "neighbours proxied": "-j neigh show proxy",
	} {
		found[name] = lasting(f, run("ip", strings.Fields(args)...))
	}
	// Some settings are unreadable, and newer versions of sysctl then exit with an error.
	found["sysctls"] = lines(run("sh", "-c", "sysctl -a 2>/dev/null || true"), func(line string) bool {
		name, _, _ := strings.Cut(line, " ")
		return strings.HasPrefix(name, "net.") && !slices.Contains(kernelSysctls, name)
	})
	if !strings.Contains(found["sysctls"], "net.ipv4.ip_forward") {
		f.t.Fatalf("sysctl -a did not list the network settings:\n%s", found["sysctls"])
	}
	found["nft"] = strings.ReplaceAll(withoutCounters(run("nft", "-s", "list", "ruleset")), " # progname nft", "")
	for _, name := range []string{"iptables-save", "iptables-legacy-save", "ip6tables-save", "ip6tables-legacy-save"} {
		found[name] = lines(withoutCounters(run(name)), func(line string) bool { return !strings.HasPrefix(line, "#") })
	}
	return found
}

// kernelSysctls lists the values that the kernel changes. Its WireGuard driver clears send_redirects
// whenever an interface goes up.
var kernelSysctls = []string{"net.netfilter.nf_conntrack_count", "net.ipv4.conf.all.send_redirects"}

// passing lists the volatile fields in iproute2's JSON output.
var passing = []string{
	"ifindex", "link_index", "valid_life_time", "preferred_life_time", "stats", "stats64", "txqlen", "hello_timer", "tcn_timer", "topology_change_timer",
	"gc_timer", "operstate", "expires", "root_path_cost", "topology_change", "topology_change_detected",
}

// lasting removes the volatile fields from iproute2's JSON output and sorts its entries.
func lasting(f *trial, out string) string {
	var list []map[string]any
	if out != "" {
		f.Check(json.Unmarshal([]byte(out), &list))
	}
	var all []string
	for _, entry := range list {
		if len(entry) == 0 {
			continue
		}
		strip(entry)
		data, err := json.MarshalIndent(entry, "", " ")
		f.Check(err)
		all = append(all, string(data))
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

func strip(value any) {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(key string, _ any) bool { return slices.Contains(passing, key) })
		for _, inner := range value {
			strip(inner)
		}
	case []any:
		for _, inner := range value {
			strip(inner)
		}
	}
}

// withoutCounters removes the counters, such as "[12:345]", that iptables-save prints.
func withoutCounters(rules string) string {
	return lines(rules, func(string) bool { return true })
}

func lines(text string, keep func(string) bool) string {
	var kept []string
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n ")
		if at := strings.LastIndex(line, " ["); at > 0 && strings.HasSuffix(line, "]") {
			line = line[:at]
		}
		if line != "" && keep(line) {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "\n")
}
