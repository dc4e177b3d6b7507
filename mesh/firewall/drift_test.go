package firewall

import (
	"context"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// handle returns the handle of the first rule in chain whose text contains words.
func handle(t testing.TB, chain, words string) string {
	t.Helper()
	out, err := exec.Command("nft", "-a", "-s", "list", "chain", "inet", tableName, chain).Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		if m := regexp.MustCompile(`# handle (\d+)$`).FindStringSubmatch(strings.TrimSpace(line)); m != nil && strings.Contains(line, words) && !strings.Contains(line, "chain ") {
			return m[1]
		}
	}
	t.Fatalf("no rule of %s has %q:\n%s", chain, words, out)
	return ""
}

// manualChanges lists changes made with nft, and the text that the reported drift must contain. In
// a script, CHAIN/words/ is replaced by the handle of the matching rule.
var manualChanges = []struct {
	name, script string
	told         []string
}{
	{"table deleted", "delete table inet jaco", []string{"the table inet jaco is missing"}},
	{"table flushed", "flush table inet jaco", []string{"chain forward: all 8 rules are missing", "chain leave"}},
	{"everything flushed", "flush ruleset", []string{"the table inet jaco is missing"}},
	{"table dormant", "add table inet jaco { flags dormant; }", []string{"has flags 0x1"}},
	{"first rule deleted", "delete rule inet jaco prerouting handle prerouting/iifname \"lo\"/", []string{`chain prerouting: rule 1 is missing: iifname "lo" accept`}},
	{"middle rule deleted", "delete rule inet jaco forward_bridge handle forward_bridge/@ingress/", []string{"chain forward_bridge: rule 4 is missing", "@ingress"}},
	{"last rule deleted", "delete rule inet jaco input_bridge handle input_bridge/counter drop/", []string{"chain input_bridge: rule 10 is missing: counter drop"}},
	{"chain of nat flushed", "flush chain inet jaco postrouting", []string{"chain postrouting: all 2 rules are missing"}},
	{"chain flushed", "flush chain inet jaco forward_mesh", []string{"chain forward_mesh: all 5 rules are missing"}},
	{"accept inserted", "insert rule inet jaco forward accept", []string{"chain forward: rule 1 was added: accept"}},
	{"accept added", "add rule inet jaco input accept", []string{"chain input: rule 3 was added: accept"}},
	{"rule in the middle", "insert rule inet jaco forward_bridge position forward_bridge/@ingress/ tcp dport 22 accept", []string{"chain forward_bridge: rule 4 was added"}},
	{"rule doubled", "add rule inet jaco output_mesh counter drop", []string{"chain output_mesh: rule 9 was added: counter drop"}},
	{"rule that only counts", "insert rule inet jaco forward counter", []string{"chain forward: rule 1 was added: counter"}},
	{"rule with a limit", "insert rule inet jaco input_mesh limit rate 5/second accept", []string{"chain input_mesh: rule 1 was added"}},
	{"rule with a set of its own", "insert rule inet jaco input tcp dport { 22, 80 } accept", []string{"chain input: rule 1 was added", "set __set"}},
	{"rules swapped", "delete rule inet jaco prerouting handle prerouting/iifname \"lo\"/\nadd rule inet jaco prerouting iifname \"lo\" accept", []string{"chain prerouting: the rules were reordered"}},
	{"rule replaced", "replace rule inet jaco forward_mesh handle forward_mesh/counter drop/ counter accept", []string{"chain forward_mesh: rule 5 is missing: counter drop", "rule 5 was added: counter accept"}},
	{"set of a rule replaced", "replace rule inet jaco forward_mesh handle forward_mesh/@members accept/ oifname . ip saddr & 255.255.255.240 @local accept", []string{"@members accept", "was added"}},
	{"match inverted", "replace rule inet jaco forward_outside handle forward_outside/@internal/ oifname != @internal counter drop", []string{"rule 3 is missing: oifname @internal"}},
	{"prefix narrowed", "replace rule inet jaco output handle output/ip daddr/ oifname != \"lo\" ip daddr 10.64.0.0/11 counter drop", []string{"chain output: rule 4"}},
	{"policy changed", "add chain inet jaco forward { policy drop; }", []string{"chain forward has a different declaration", "policy=drop"}},
	{"policy of nat changed", "add chain inet jaco postrouting { policy drop; }", []string{"chain postrouting has a different declaration"}},
	{"chain added", "add chain inet jaco extra\nadd rule inet jaco extra accept", []string{"chain extra was added, with 1 rules"}},
	{"hooked chain added", "add chain inet jaco early { type filter hook forward priority -400; policy accept; }", []string{"chain early was added"}},
	{"chain removed", "delete chain inet jaco leave", []string{"chain leave is missing"}},
	{"priority changed", "delete chain inet jaco prerouting\nadd chain inet jaco prerouting { type filter hook prerouting priority -299; policy accept; }\nadd rule inet jaco prerouting iifname \"lo\" accept", []string{"chain prerouting has a different declaration", "hook.2="}},
	{"hook changed", "delete chain inet jaco leave\nadd chain inet jaco leave { type filter hook input priority 110; policy accept; }", []string{"chain leave has a different declaration"}},
	{"element removed", "delete element inet jaco members { \"jbA\" . 10.64.16.16 }", []string{`set members: "jbA" . 10.64.16.16/28 is missing`}},
	{"element added", "add element inet jaco members { \"jbA\" . 10.64.0.48 }", []string{`set members: "jbA" . 10.64.0.48/28 was added`}},
	{"element moved", "delete element inet jaco local { \"jbB\" . 10.64.0.48 }\nadd element inet jaco local { \"jbB\" . 10.64.0.49 }", []string{`"jbB" . 10.64.0.48/28 is missing`, `"jbB" . 10.64.0.49 was added`}},
	{"prefix added", "add element inet jaco members { \"jbA\" . 10.64.32.0, \"jbA\" . 10.64.32.16, \"jbA\" . 10.64.32.32 }", []string{`"jbA" . 10.64.32.0/27 was added`, `"jbA" . 10.64.32.32/28 was added`}},
	{"one address added", "add element inet jaco own { 192.0.2.7 }", []string{"set own: 192.0.2.7 was added"}},
	{"set of ranges", "flush table inet jaco\ndelete set inet jaco own\nadd set inet jaco own { type ipv4_addr; flags interval; elements = { 10.64.0.0/20 }; }", []string{"set own has a different declaration"}},
	{"bridge removed", "delete element inet jaco bridges { \"jbB\" }", []string{`set bridges: "jbB" is missing`}},
	{"bridge added", "add element inet jaco bridges { \"docker0\" }", []string{`set bridges: "docker0" was added`}},
	{"ingress added", "add element inet jaco ingress { 10.64.48.1 }", []string{"set ingress: 10.64.48.1 was added"}},
	{"gateway moved", "delete element inet jaco gateways { \"jbA\" . 10.64.0.17 }\nadd element inet jaco gateways { \"jbA\" . 10.64.0.18 }", []string{"10.64.0.17 is missing", "10.64.0.18 was added"}},
	{"set flushed", "flush set inet jaco members", []string{"set members: all 10 elements are missing"}},
	{"set of one flushed", "flush set inet jaco internal", []string{`set internal: "jbI" is missing`}},
	{"set added", "add set inet jaco spare { type ipv4_addr; }", []string{"set spare was added"}},
	{"map added", "add map inet jaco spare { type ipv4_addr : verdict; elements = { 192.0.2.1 : accept } }", []string{"set spare was added, with 1 elements"}},
	{"counter removed", "replace rule inet jaco forward_mesh handle forward_mesh/counter drop/ drop", []string{"rule 5 is missing: counter drop", "rule 5 was added: drop"}},
	{"goto elsewhere", "replace rule inet jaco input handle input/@bridges/ iifname @bridges goto output_bridge", []string{"rule 1 is missing", "rule 1 was added: meta"}},
	{"goto became jump", "replace rule inet jaco input handle input/@bridges/ iifname @bridges jump input_bridge", []string{"rule 1 is missing", "rule 1 was added: meta"}},
	{"states changed", "replace rule inet jaco forward_outside handle forward_outside/ct direction reply/ ct direction reply ct state established,related,new accept", []string{"chain forward_outside: rule 5"}},
	{"direction changed", "replace rule inet jaco input_bridge handle input_bridge/@members/ iifname . ip daddr & 255.255.255.240 @members ct direction original ct state established accept", []string{"chain input_bridge: rule 4"}},
	{"status changed", "replace rule inet jaco forward_outside handle forward_outside/dnat/ ct direction original ct status snat accept", []string{"chain forward_outside: rule 2"}},
	{"other port", "replace rule inet jaco input_bridge handle input_bridge/tcp dport 53/ iifname . ip daddr @gateways tcp dport 54 accept", []string{"chain input_bridge: rule 2"}},
	{"other side", "replace rule inet jaco forward_mesh handle forward_mesh/@members/ iifname . ip saddr & 255.255.255.240 @members accept", []string{"chain forward_mesh: rule 1"}},
	{"mask narrowed", "replace rule inet jaco forward_mesh handle forward_mesh/@members/ oifname . ip saddr & 255.255.255.0 @members accept", []string{"chain forward_mesh: rule 1 is missing", "rule 1 was added"}},
	{"rule that logs", "insert rule inet jaco leave log prefix \"seen\"", []string{"chain leave: rule 1 was added"}},
	{"masquerade at random", "replace rule inet jaco postrouting handle postrouting/!= 10.64.0.0/ ip saddr 10.64.0.0/10 oifname != @bridges oifname != \"jaco0\" ip daddr != 10.64.0.0/10 masquerade random", []string{"chain postrouting: rule 1"}},
	{"two rules swapped", "replace rule inet jaco prerouting_mesh handle prerouting_mesh/@own counter drop/ ip saddr 10.64.0.0/10 ip daddr & 255.255.255.240 @own accept\nreplace rule inet jaco prerouting_mesh handle prerouting_mesh/@own accept/ ip saddr & 255.255.255.240 @own counter drop", []string{"chain prerouting_mesh: the rules were reordered"}},
	{"chain renamed", "rename chain inet jaco leave gone", []string{"chain leave is missing", "chain gone was added"}},
	{"hook taken off", "delete chain inet jaco leave\nadd chain inet jaco leave", []string{"chain leave has a different declaration", "all 2 rules are missing"}},
	{"type changed", "delete chain inet jaco output\nadd chain inet jaco output { type route hook output priority 0; }", []string{"chain output has a different declaration"}},
	{"set that counts", "flush table inet jaco\ndelete set inet jaco peers\nadd set inet jaco peers { type ipv4_addr; counter; }", []string{"set peers has a different declaration"}},
	{"every address", "add element inet jaco ingress { * }", []string{"set ingress: "}},
	{"set of another shape", "flush table inet jaco\ndelete set inet jaco peers\nadd set inet jaco peers { type ipv4_addr; timeout 1h; }", []string{"set peers has a different declaration"}},
	{"set of a size", "flush table inet jaco\ndelete set inet jaco peers\nadd set inet jaco peers { type ipv4_addr; size 9; }", []string{"set peers has a different declaration"}},
	{"parts of a key swapped", "flush table inet jaco\ndelete set inet jaco local\nadd set inet jaco local { type ipv4_addr . ifname; }", []string{"set local has a different declaration"}},
	{"reset became an error", "replace rule inet jaco refuse handle refuse/tcp reset/ meta l4proto tcp reject", []string{"chain refuse: rule 1 is missing: meta l4proto tcp reject with tcp reset"}},
	{"another error", "replace rule inet jaco refuse handle refuse/\treject #/ reject with icmpx type no-route", []string{"chain refuse: rule 2 is missing: reject"}},
	{"node said to be gone", "add element inet jaco down { 10.64.16.0, 10.64.32.0, 10.64.48.0 }", []string{"set down: 10.64.16.0/20 was added", "set down: 10.64.32.0/19 was added"}},
	{"quota added", "add quota inet jaco much { over 1 mbytes; }", []string{"object much was added"}},
	{"counter object added", "add counter inet jaco hits", []string{"object hits was added"}},
}

const foreign = `table ip other {
	set people {
		type ipv4_addr
		elements = { 192.0.2.1 }
	}

	chain in {
		type filter hook input priority filter; policy accept;
		ip saddr @people tcp dport 1 accept
	}
}
`

// TestManualChanges checks that each change is detected, reported and repaired in one transaction,
// without touching other tables.
func TestManualChanges(t *testing.T) {
	if len(manualChanges) < 60 {
		t.Errorf("only %d changes", len(manualChanges))
	}
	newNamespace(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	want := listing(t)
	for _, test := range manualChanges {
		t.Log(test.name)
		nft(t, "add table ip other\ndelete table ip other\n"+foreign)
		nft(t, withHandles(t, test.script))
		drift, err := f.Check(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		before := f.Generation()
		result := mustSet(t, f, sample())
		if !result.Changed || result.Generation != before+1 || f.Generation() != result.Generation {
			t.Errorf("%s: %+v after generation %d", test.name, result, before)
		}
		if diff := cmp.Diff(drift, result.Drift); diff != "" {
			t.Errorf("%s: Check and Set differ:\n%s", test.name, diff)
		}
		for _, words := range test.told {
			if !strings.Contains(strings.Join(drift, "\n"), words) {
				t.Errorf("%s: the drift does not contain %q:\n%s", test.name, words, strings.Join(drift, "\n"))
			}
		}
		if diff := cmp.Diff(plain(want), plain(listing(t))); diff != "" {
			t.Errorf("%s: not repaired:\n%s", test.name, diff)
		}
		if other, err := exec.Command("nft", "list", "table", "ip", "other").Output(); test.name != "everything flushed" && (err != nil || string(other) != foreign) {
			t.Errorf("%s: another table is now\n%s%v", test.name, other, err)
		}
		if again := mustSet(t, f, sample()); again.Changed || len(again.Drift) > 0 {
			t.Errorf("%s: the next Set: %+v", test.name, again)
		}
	}
}

func withHandles(t testing.TB, script string) string {
	t.Helper()
	return regexp.MustCompile(`(handle|position) (\w+)/([^/]+)/`).ReplaceAllStringFunc(script, func(s string) string {
		m := regexp.MustCompile(`^(\w+) (\w+)/([^/]+)/$`).FindStringSubmatch(s)
		return m[1] + " " + handle(t, m[2], m[3])
	})
}

// TestFieldsOfAKey checks that a set is detected as different if nft lists the same key type for
// it, but the kernel has different field lengths.
func TestFieldsOfAKey(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	nft(t, "flush table inet jaco\ndelete set inet jaco local")
	conn, err := nftables.New()
	if err != nil {
		t.Fatal(err)
	}
	key, swapped := nftables.MustConcatSetType(nftables.TypeIFName, nftables.TypeIPAddr), nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeIFName)
	swapped.SetNFTMagic(key.GetNFTMagic())
	if err := conn.AddSet(&nftables.Set{Table: kernelTable(), Name: setLocal, KeyType: swapped, Concatenation: true}, nil); err != nil {
		t.Fatal(err)
	}
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	drift, err := f.Check(t.Context())
	if want := "set local has a different declaration"; err != nil || !strings.Contains(strings.Join(drift, "\n"), want) {
		t.Errorf("%q, %v; want %s", drift, err, want)
	}
}

// TestReadFlowtable uses a synthetic message, because not every kernel supports flowtables.
func TestReadFlowtable(t *testing.T) {
	s := &snapshot{exists: true}
	if err := s.readFlowtable([]netlink.Attribute{stringAttribute(1, tableName), stringAttribute(flowtableName, "fast")}); err != nil {
		t.Fatal(err)
	}
	if drift := compare(&Table{}, s).text(); !slices.Equal(drift, []string{"flowtable fast was added"}) {
		t.Errorf("%q", drift)
	}
}

// TestHarmless checks that counter values and comments do not count as drift.
func TestHarmless(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	if _, err := f.Check(t.Context()); !errors.Is(err, ErrNothingSet) {
		t.Error(err)
	}
	if first := mustSet(t, f, sample()); !first.Changed || first.Generation != 1 || first.Drift != nil {
		t.Errorf("first: %+v", first)
	}
	nft(t, `reset counters
delete element inet jaco bridges { "jbA" }
add element inet jaco bridges { "jbA" comment "the first" }
`)
	if second := mustSet(t, f, sample()); second.Changed || second.Generation != 1 || second.Drift != nil {
		t.Errorf("second: %+v", second)
	}
	// A new process finds nothing to change.
	if other := mustSet(t, newFirewall(t), sample()); other.Changed || other.Generation != 0 || other.Drift != nil {
		t.Errorf("a new Firewall: %+v", other)
	}
}

// TestNewConfigIsNoDrift checks that only external changes count as drift, even if the
// configuration changes at the same time.
func TestNewConfigIsNoDrift(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	grown := sample()
	grown.Bridges[2].Members = append(grown.Bridges[2].Members, prefix("10.64.48.16/28"))
	grown.Bridges = grown.Bridges[:3]
	result := mustSet(t, f, grown)
	if !result.Changed || result.Generation != 2 || result.Drift != nil {
		t.Errorf("%+v", result)
	}
	nft(t, `delete element inet jaco members { "jbA" . 10.64.16.16 }`)
	want := []string{`set members: "jbA" . 10.64.16.16/28 is missing`}
	if result := mustSet(t, f, sample()); !slices.Equal(result.Drift, want) {
		t.Errorf("%+v", result)
	}
	if drift, err := f.Check(t.Context()); err != nil || len(drift) > 0 {
		t.Error(drift, err)
	}
}

// TestElementChangeKeepsTable checks that changing only set elements does not replace the table.
func TestElementChangeKeepsTable(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	// A replaced table gets a new handle.
	number := func() string {
		first, _, _ := strings.Cut(run(t, "nft -a list table inet jaco"), "\n")
		return first
	}
	before := number()
	c := sample()
	c.Bridges = c.Bridges[:2]
	mustSet(t, f, c)
	mustSet(t, f, sample())
	if after := number(); after != before {
		t.Errorf("the table was replaced: %s became %s", before, after)
	}
	c.Mesh = "jaco1"
	mustSet(t, f, c)
	if drift, err := f.Check(t.Context()); err != nil || len(drift) > 0 {
		t.Error(drift, err)
	}
}

// TestReadBackNeverMatches checks that Set fails after a few attempts if the read-back never matches.
func TestReadBackNeverMatches(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	want := Render(sample())
	want.chains[0].rules[0].normal += "?"
	var result Result
	err := f.convergeLocked(t.Context(), &want, &result)
	if err == nil || !strings.Contains(err.Error(), "differs immediately after it was written") || f.Generation() != setAttempts {
		t.Errorf("%v, after %d changes", err, f.Generation())
	}
}

// TestOwnedTable checks that Set reports a table that another program owns, and succeeds after that
// program exits.
func TestOwnedTable(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	owner := exec.Command("nft", "-i")
	input, err := owner.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := owner.Start(); err != nil {
		t.Fatal(err)
	}
	defer owner.Wait()
	defer input.Close()
	if _, err := input.Write([]byte("delete table inet jaco\nadd table inet jaco { flags owner; }\n")); err != nil {
		t.Fatal(err)
	}
	await(t, "the owned table", func() bool {
		table := listing(t)
		return table != "" && !strings.Contains(table, chainForward)
	})
	result, err := f.Set(t.Context(), sample())
	if !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "belongs to another program") || result.Changed {
		t.Fatalf("%+v, %v", result, err)
	}
	if drift := strings.Join(result.Drift, "\n"); !strings.Contains(drift, "belongs to another program") || !strings.Contains(drift, "has flags 0x2") {
		t.Errorf("unexpected drift: %s", drift)
	}
	if err := f.CleanUp(t.Context()); !errors.Is(err, unix.EPERM) {
		t.Errorf("CleanUp: %v", err)
	}
	input.Close()
	await(t, "the owner's end", func() bool { return listing(t) == "" })
	mustSet(t, f, sample())
}

func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	deadline := time.NewTimer(10 * time.Second)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func TestInvalidConfig(t *testing.T) {
	newNamespace(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	before := listing(t)
	c := sample()
	c.Bridges[0].Members = nil
	if _, err := f.Set(t.Context(), c); err == nil || !strings.Contains(err.Error(), "bridge jbA") {
		t.Error(err)
	}
	if after := listing(t); after != before {
		t.Errorf("an invalid Config changed the table:\n%s", after)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := f.Set(ended, sample()); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	mustSet(t, f, sample())
}

// TestCleanUp checks that CleanUp restores the original ruleset.
func TestCleanUp(t *testing.T) {
	newNamespace(t)
	nft(t, foreign)
	before := run(t, "nft list ruleset")
	f := newFirewall(t)
	for range 2 {
		if err := f.CleanUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		mustSet(t, f, manyNetworks(50))
		if err := f.CleanUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if after := run(t, "nft list ruleset"); after != before {
			t.Errorf("ruleset after CleanUp:\n%s", after)
		}
	}
}
