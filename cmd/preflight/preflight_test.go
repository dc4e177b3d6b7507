package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

const (
	rootStatus = "Name:\tjacod\nUid:\t0\t0\t0\t0\nCapEff:\t000001ffffffffff\n"
	tcpHead    = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
)

// socketLine returns a line in the format of /proc/net/tcp.
func socketLine(local, state, inode string) string {
	return "   0: " + local + " 00000000:0000 " + state + " 00000000:00000000 00:00000000 00000000     0        0 " + inode + " 1 0 100 0 0 10 0\n"
}

func file(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }

// goodHost returns a machine that passes every check.
func goodHost() (Host, Node) {
	host := Host{
		Files: fstest.MapFS{"proc/self/status": file(rootStatus), "proc/net/tcp": file(tcpHead)},
		Command: func(_ context.Context, name string, _ ...string) (string, error) {
			return "", fmt.Errorf("%s: %w", name, exec.ErrNotFound)
		},
		Engine: func(context.Context, string) (Engine, error) {
			return Engine{Version: "27.1.1", LiveRestore: true}, nil
		},
		Routes:      func(netip.Prefix) ([]string, error) { return nil, nil },
		ClockSynced: func() (bool, error) { return true, nil },
	}
	node := Node{
		ConfigFile: "/etc/jaco/jacod.yaml", DataDir: "/var/lib/jaco", Engine: "unix:///var/run/docker.sock", Interface: "jaco0",
		Address: netip.MustParseAddr("10.0.0.5"), Pool: netip.MustParsePrefix("10.64.0.0/10"),
		Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")},
		Ports: []Port{
			{Protocol: "tcp", Address: netip.MustParseAddrPort("0.0.0.0:7000"), Setting: "listen", Need: Fault, For: "the cluster", Control: true, From: "other nodes"},
			{Protocol: "udp", Address: netip.MustParseAddrPort("0.0.0.0:51820"), Setting: "wireguard.port", Need: Fault, For: "WireGuard", From: "other nodes"},
			{Protocol: "tcp", Address: netip.MustParseAddrPort("127.0.0.1:7080"), Setting: "http_listen", Need: Warning, For: "metrics"},
			{Protocol: "tcp", Address: netip.MustParseAddrPort("0.0.0.0:80"), Need: Warning, For: "the ingress", From: "clients"},
		},
	}
	return host, node
}

func TestGoodHost(t *testing.T) {
	host, node := goodHost()
	findings := Run(t.Context(), host, node)
	for _, f := range findings {
		if f.Level != OK || f.Command != "" {
			t.Errorf("%+v", f)
		}
	}
	if err := Err(findings); err != nil {
		t.Error(err)
	}
	if n := strings.Count(Text(findings), "\n"); n != len(findings) || n < 8 {
		t.Errorf("%d findings, %d lines", len(findings), n)
	}
}

// put returns a change that writes files, which are given as alternating paths and contents.
func put(files ...string) func(*Host, *Node) {
	return func(host *Host, _ *Node) {
		for i := 0; i < len(files); i += 2 {
			host.Files.(fstest.MapFS)[files[i]] = file(files[i+1])
		}
	}
}

// findingCase changes one property of a good machine.
type findingCase struct {
	name   string
	change func(*Host, *Node)
	want   string // one "level check: text: command" per line; … matches anything
}

func TestFindings(t *testing.T) {
	withEngine := func(e Engine, err error) func(*Host, *Node) {
		return func(host *Host, _ *Node) {
			host.Engine = func(context.Context, string) (Engine, error) { return e, err }
		}
	}
	runCases(t, []findingCase{
		{"not root", put("proc/self/status", "Uid:\t1000\t1000\t1000\t1000\n"), "error rights: …user ID is 1000…: sudo jaco bootstrap check"},
		{"root of a container", put("proc/self/status", "Uid:\t0\t0\t0\t0\nCapEff:\t00000000a80425fb\n"), "warning rights: container networking needs the missing capabilities CAP_NET_ADMIN, CAP_SYS_PTRACE, CAP_SYS_ADMIN:…"},
		{"newer data", func(_ *Host, n *Node) { n.Data = errors.New("written by jacod v9") }, "error data: written by jacod v9"},

		{"no engine", withEngine(Engine{}, fs.ErrNotExist), "error engine: Docker Engine is not installed…: apt-get install docker.io"},
		{"engine is down", func(h *Host, n *Node) { withEngine(Engine{}, fs.ErrNotExist)(h, n); put("usr/sbin/dockerd", "")(h, n) }, "error engine: Docker Engine does not respond…: systemctl enable --now docker"},
		{"no permission for the engine", withEngine(Engine{}, fs.ErrPermission), "error engine: …run this as root"},
		{"old engine", withEngine(Engine{Version: "19.03.15", LiveRestore: true}, nil), "error engine: Docker Engine 19.03.15 is older than 20.10…"},
		{"live-restore is off", withEngine(Engine{Version: "20.10.24+dfsg1"}, nil), `warning engine: …live-restore is off; run: echo '{"live-restore": true}' > /etc/docker/daemon.json && systemctl reload docker`},
		{"daemon.json has other settings", func(h *Host, n *Node) {
			withEngine(Engine{Version: "20.10.24"}, nil)(h, n)
			put("etc/docker/daemon.json", `{"log-driver": "journald"}`)(h, n)
		}, `warning engine: …add "live-restore": true to /etc/docker/daemon.json, and run: systemctl reload docker`},

		{"control port is taken", func(h *Host, n *Node) {
			put("proc/net/tcp", tcpHead+socketLine("00000000:1B58", "0A", "77"), "proc/312/comm", "nc\n")(h, n)
			h.Files.(fstest.MapFS)["proc/312/fd/3"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("socket:[77]")}
		}, "error port: tcp 0.0.0.0:7000: address already in use by nc, but needed for the cluster: stop that process, or set listen in /etc/jaco/jacod.yaml"},
		{"taken on IPv6 too", put("proc/net/tcp6", tcpHead+socketLine("00000000000000000000000000000000:0050", "0A", "78")), "warning port: tcp 0.0.0.0:80: address already in use by another process…needed for the ingress: stop that process"},
		{"another address has the port", put("proc/net/tcp", tcpHead+socketLine("0200007F:1BA8", "0A", "79")), ""},
		{"a connection is no listener", put("proc/net/tcp", tcpHead+socketLine("0100007F:1BA8", "01", "79")), ""},
		{"jacod runs", func(h *Host, n *Node) {
			put("proc/net/tcp", tcpHead+socketLine("0100007F:1BA8", "0A", "80"), "proc/9/comm", "jacod-2\n", "proc/self/comm", "jacod-2\n")(h, n)
			h.Files.(fstest.MapFS)["proc/9/fd/3"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("socket:[80]")}
		}, ""},
		{"the edge of an older jacod runs", func(h *Host, n *Node) {
			put("proc/net/tcp", tcpHead+socketLine("0100007F:1BA8", "0A", "80"), "proc/9/comm", "jacod-1.2\n", "proc/self/comm", "jacod\n")(h, n)
			h.Files.(fstest.MapFS)["proc/9/fd/3"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("socket:[80]")}
		}, ""},
		{"the kernel's WireGuard", put("proc/net/udp", tcpHead+socketLine("00000000:CA6C", "07", "0"), "sys/class/net/jaco0/mtu", "1420\n"), ""},
		{"another WireGuard", put("proc/net/udp", tcpHead+socketLine("00000000:CA6C", "07", "0")), "error port: udp 0.0.0.0:51820: …set wireguard.port…"},

		{"no address", func(_ *Host, n *Node) { n.AddressProblem = errors.New("set advertise_address") }, "error address: set advertise_address"},
		{"the address is gone", func(_ *Host, n *Node) { n.Known = netip.MustParseAddr("10.0.0.9") }, "error address: the cluster knows this node by 10.0.0.9, but no interface has that address…"},
		{"routes in the pool", func(h *Host, _ *Node) { h.Routes = routesTo("10.64.0.0/16 via eth0", "10.130.0.0/24 via eth1") }, "warning pool: …10.64.0.0/16 via eth0; init will pick a free pool…: jaco bootstrap init --pool 10.192.0.0/10"},
		{"routes in the cluster's pool", func(h *Host, n *Node) { h.Routes, n.Fixed = routesTo("10.64.0.0/16 via eth0"), true }, "error pool: …10.64.0.0/16 via eth0; renumber those networks…"},
		{"clock", func(h *Host, _ *Node) { h.ClockSynced = func() (bool, error) { return false, nil } }, "warning clock: …: timedatectl set-ntp true"},

		{"no member there", toServer(Server{Problem: errors.New("10.0.0.1:7000: does not answer")}), "error server: 10.0.0.1:7000: does not answer"},
		{"a member, without a token", toServer(Server{}), ""},
		{"both ways", toServer(Server{Asked: true, Behind: time.Second}), ""},
		{"no way back", toServer(Server{Asked: true, PathProblem: errors.New("node n1 cannot connect.\nOpen the port")}), "error server: node n1 cannot connect. Open the port"},
		{"an older member", toServer(Server{Asked: true, Warnings: []string{"too old"}}), "warning server: too old"},
		{"clocks apart", toServer(Server{Asked: true, Behind: -20 * time.Second}), "warning clock: this machine's clock is 20s ahead of the clock of…: timedatectl set-ntp true"},
		{"clocks far apart", toServer(Server{Asked: true, Behind: time.Hour}), "error clock: this machine's clock is 1h0m0s behind the clock of…"},

		{"several addresses", func(_ *Host, n *Node) { n.Alternatives = []netip.Addr{netip.MustParseAddr("10.1.0.5")} },
			"warning address: …(10.0.0.5, 10.1.0.5), so init needs --advertise-address"},
		{"an unloaded configuration", func(_ *Host, n *Node) { n.Unloaded = true }, "warning config: …/etc/jaco/jacod.yaml; run: systemctl restart jacod-edge jacod"},
	})
}

func TestFirewallFindings(t *testing.T) {
	const tuple = "### tuple ### allow "
	runCases(t, []findingCase{
		{"ufw is off", put("etc/ufw/ufw.conf", "ENABLED=no\n", "etc/ufw/user.rules", ""), ""},
		{"ufw", put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/ufw/user.rules", tuple+"tcp 22 0.0.0.0/0 any 0.0.0.0/0 OpenSSH - in\n"),
			"warning firewall: ufw blocks connections from other nodes to 7000/tcp, 51820/udp; run: ufw allow from 10.0.0.0/24 to any port 7000 proto tcp && ufw allow from 10.0.0.0/24 to any port 51820 proto udp\n" +
				"warning firewall: ufw blocks connections from clients to 80/tcp; run: ufw allow 80/tcp"},
		{"ufw lets them in", put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/ufw/user.rules",
			tuple+"any 7000 0.0.0.0/0 any 10.0.0.0/8 in\n"+tuple+"udp 51000:52000 0.0.0.0/0 any 0.0.0.0/0 in_eth0 comment=6d657368\n### tuple ### limit tcp 80,443 0.0.0.0/0 any 0.0.0.0/0 in\n"), ""},
		{"ufw forwards, and denies", put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/ufw/user.rules",
			tuple+"tcp 7000,80 0.0.0.0/0 any 0.0.0.0/0 in\n### tuple ### route:allow udp 51820 0.0.0.0/0 any 0.0.0.0/0 in\n### tuple ### deny udp 51820 0.0.0.0/0 any 0.0.0.0/0 in\n"),
			"warning firewall: ufw …51820/udp; run: ufw allow from 10.0.0.0/24 to any port 51820 proto udp"},
		{"ufw accepts by default", put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/default/ufw", "DEFAULT_INPUT_POLICY=\"ACCEPT\"\n"), ""},
		{"firewalld", withFirewalld("  services: ssh http\n  ports: 7000/tcp\n"),
			"warning firewall: firewalld blocks connections from other nodes to 51820/udp; run: firewall-cmd --permanent --add-rich-rule='rule family=ipv4 source address=10.0.0.0/24 port port=51820 protocol=udp accept' && firewall-cmd --reload"},
		{"firewalld lets the other nodes in", public(withFirewalld("  services: http\n  rich rules:\n" +
			"\trule family=\"ipv4\" source address=\"203.0.113.2\" port port=\"7000\" protocol=\"tcp\" accept\n" +
			"\trule family=\"ipv4\" source address=\"203.0.113.2\" port port=\"51820\" protocol=\"udp\" accept\n")), ""},
		{"a public control port", public(put()), "warning firewall: the control port is public at 203.0.113.1:7000, …"},
		{"ufw lets everyone in", public(put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/ufw/user.rules", tuple+"any 80,7000,51820 0.0.0.0/0 any 0.0.0.0/0 in\n")),
			"warning firewall: the control port is public at 203.0.113.1:7000, …"},
		{"ufw on a single public node", public(put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/ufw/user.rules", tuple+"tcp 80 0.0.0.0/0 any 0.0.0.0/0 in\n")), ""},
		{"ufw blocks a public peer", func(h *Host, n *Node) {
			public(put("etc/ufw/ufw.conf", "ENABLED=yes\n", "etc/ufw/user.rules", tuple+"any 80,51820 0.0.0.0/0 any 0.0.0.0/0 in\n"))(h, n)
			n.Peers = []netip.Addr{netip.MustParseAddr("203.0.113.2")}
		}, "warning firewall: …; run: ufw allow from 203.0.113.2 to any port 7000 proto tcp"},
		{"firewalld lets them in", withFirewalld("  target: default\n  ports: 7000/tcp 50000-60000/udp 80/tcp\n"), ""},
	})
}

func TestOutgoingFindings(t *testing.T) {
	deny := func(rules ...string) func(*Host, *Node) {
		return put("etc/ufw/ufw.conf", "ENABLED=yes\n",
			"etc/default/ufw", "DEFAULT_INPUT_POLICY=\"ACCEPT\"\nDEFAULT_OUTPUT_POLICY=\"DROP\"\n",
			"etc/ufw/user.rules", "### tuple ### allow "+strings.Join(rules, "\n### tuple ### allow ")+"\n")
	}
	const toPool = "any any 10.64.0.0/10 any 0.0.0.0/0 out"
	const blocked = "warning firewall: ufw blocks outgoing connections to containers, …run: ufw allow out to 10.64.0.0/…"
	runCases(t, []findingCase{
		{"only the web is allowed", deny("tcp 80,443 0.0.0.0/0 any 0.0.0.0/0 out"), blocked},
		{"only one interface is allowed", deny("any any 0.0.0.0/0 any 0.0.0.0/0 out_eth0"), blocked},
		{"the pool may connect to the host", deny("any any 10.64.0.0/10 any 0.0.0.0/0 in"), blocked},
		{"the pool is allowed", deny(toPool), ""},
		{"other nodes", func(h *Host, n *Node) {
			deny(toPool, "tcp 7000 10.0.0.2 any 0.0.0.0/0 out")(h, n)
			n.Peers = []netip.Addr{netip.MustParseAddr("10.0.0.2")}
		}, "warning firewall: ufw blocks outgoing connections to 51820/udp of other nodes; run: ufw allow out 51820/udp"},
	})
}

func runCases(t *testing.T, cases []findingCase) {
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			host, node := goodHost()
			test.change(&host, &node)
			var got []string
			for _, f := range Run(t.Context(), host, node) {
				if f.Level != OK {
					got = append(got, fmt.Sprintf("%s %s: %s", f.Level, f.Check, f))
				}
			}
			want := strings.FieldsFunc(test.want, func(r rune) bool { return r == '\n' })
			if !slices.EqualFunc(got, want, matches) {
				t.Errorf("found\n  %s\nwant\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
			}
		})
	}
}

// matches reports whether text matches the pattern want, in which … matches anything.
func matches(text, want string) bool {
	parts := strings.Split(want, "…")
	if !strings.HasPrefix(text, parts[0]) || !strings.HasSuffix(text, parts[len(parts)-1]) {
		return false
	}
	for _, part := range parts {
		at := strings.Index(text, part)
		if at < 0 {
			return false
		}
		text = text[at+len(part):]
	}
	return true
}

// routesTo returns a Host.Routes function for routes such as "10.64.0.0/16 via eth0".
func routesTo(routes ...string) func(netip.Prefix) ([]string, error) {
	return func(pool netip.Prefix) ([]string, error) {
		return slices.DeleteFunc(slices.Clone(routes), func(route string) bool {
			prefix, _, _ := strings.Cut(route, " ")
			return !netip.MustParsePrefix(prefix).Overlaps(pool)
		}), nil
	}
}

// public applies a change to a machine that has only a public address.
func public(change func(*Host, *Node)) func(*Host, *Node) {
	return func(host *Host, node *Node) {
		node.Address = netip.MustParseAddr("203.0.113.1")
		node.Public, node.Networks = []netip.Addr{node.Address}, nil
		change(host, node)
	}
}

func toServer(s Server) func(*Host, *Node) {
	return func(_ *Host, node *Node) {
		s.Address = "10.0.0.1:7000"
		node.Server = &s
	}
}

func withFirewalld(zone string) func(*Host, *Node) {
	return func(host *Host, _ *Node) {
		host.Files.(fstest.MapFS)["proc/77/comm"] = file("firewalld\n")
		host.Command = func(context.Context, string, ...string) (string, error) { return "public (active)\n" + zone, nil }
	}
}

func TestForOthers(t *testing.T) {
	host, node := goodHost()
	if text := ForOthers(Run(t.Context(), host, node)); text != "" {
		t.Errorf("findings for a good machine: %s", text)
	}
	host.Files.(fstest.MapFS)["etc/ufw/ufw.conf"], host.Files.(fstest.MapFS)["etc/ufw/user.rules"] = file("ENABLED=yes\n"), file("")
	host.Engine = func(context.Context, string) (Engine, error) { return Engine{}, fs.ErrPermission }
	host.ClockSynced = func() (bool, error) { return false, nil }
	node.Data = errors.New("written by jacod v9")
	node.Known, node.Here = netip.MustParseAddr("10.0.0.9"), false // this finding would outlive the join that fixes it
	const want = "written by jacod v9; ufw blocks connections from other nodes to 7000/tcp, 51820/udp; run: ufw allow from 10.0.0.0/24 to any port 7000 proto tcp && ufw allow from 10.0.0.0/24 to any port 51820 proto udp"
	if text := ForOthers(Run(t.Context(), host, node)); text != want {
		t.Errorf("have %s\nwant %s", text, want)
	}
}

func TestQueryEngine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "engine.sock")
	if _, err := queryEngine(t.Context(), "unix://"+path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without an engine: %v", err)
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/info" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, `{"ServerVersion":"27.1.1","LiveRestoreEnabled":true,"Swarm":{"LocalNodeState":"inactive"}}`)
	})}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()
	got, err := queryEngine(t.Context(), "unix://"+path)
	if err != nil || got.Version != "27.1.1" || !got.LiveRestore || got.Swarm.LocalNodeState != "inactive" {
		t.Errorf("%+v, %v", got, err)
	}
}
