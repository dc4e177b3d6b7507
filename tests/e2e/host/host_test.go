package host

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestMain(m *testing.M) { rig.Main(m, "host") }

// wholeTime is how long the cluster may take to become healthy again after a machine was disrupted.
const wholeTime = 3 * time.Minute

// TestHost installs JACO on two machines as documented, puts them through restarts, firewall
// changes, reboots and power cuts, and uninstalls JACO from one of them.
func TestHost(t *testing.T) {
	packages(t)
	all := newMachines(t)
	h := &hosts{machines: all, one: all.add(), two: all.add()}
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"installed behind ufw", h.installed},
		{"a cluster of two", h.formed},
		{"the edge is restarted", h.edgeRestarted},
		{"ufw is turned on under containers", h.guarded},
		{"ufw denies outgoing connections", h.deniesOutgoing},
		{"another firewall", h.otherFirewall},
		{"reboot", h.rebooted},
		{"power cut", h.powerCut},
		{"a port is taken at the start", h.portTaken},
		{"no network at boot", h.noNetwork},
		{"uninstalled", h.uninstalled},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			all.t = t
			defer func() {
				if t.Failed() {
					for _, m := range []*machine{h.one, h.two} {
						log, _ := m.try("jaco status 2>&1; jaco status nodes 2>&1; journalctl -q -n 40 -u jacod -u jacod-edge --no-pager | cut -c1-300")
						t.Logf("%s:\n%s", m.name, log)
					}
				}
			}()
			step.run()
		})
		all.t = t
		if !passed {
			t.FailNow() // each step depends on the state that the previous step left
		}
	}
}

// packages builds this checkout's packages for the host's architecture.
func packages(t *testing.T) {
	t.Helper()
	run(t, nil, "make", "-C", "../../..", "packages", "ARCHES="+runtime.GOARCH)
}

// hosts is the pair of machines under test. The first holds the fleet repository.
type hosts struct {
	*machines
	one, two *machine
}

// finding is one entry in the output of `jaco bootstrap check -o json`.
type finding struct{ Check, Level, Text, Command string }

func (m *machine) findings() (all []finding) {
	m.t.Helper()
	out, _ := m.try("jaco bootstrap check -o json") // exits with status 1 if any finding is an error
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		m.t.Fatalf("%s: %v\n%s", m.name, err, out)
	}
	return slices.DeleteFunc(all, func(f finding) bool { return f.Level == "ok" })
}

// installed follows docs/start/install.md, and then runs the fixes that `jaco bootstrap check` suggests.
func (h *hosts) installed() {
	t := h.t
	for _, m := range []*machine{h.one, h.two} {
		m.run("ufw default deny incoming && ufw allow 22/tcp && ufw --force enable")
		run(t, nil, "cp", "-r", "../../../dist", filepath.Join(m.root, "root"))
		for _, command := range without(t, documented(t, "../../..", "docs/start/install.md", "## Install"), "make packages") {
			m.run("cd && " + command)
		}
		m.checkPackageVersion()
		m.checkNotices()
		for _, f := range m.findings() {
			// The test network has no time server, and init picks an address pool automatically.
			if f.Command != "" && f.Check != "clock" && f.Check != "pool" {
				m.run(f.Command)
			}
		}
		for _, f := range m.findings() {
			if f.Check != "clock" && f.Check != "pool" {
				t.Errorf("%s: after what the check said to do it says %+v", m.name, f)
			}
		}
		m.importImage()
	}
}

// importImage builds the image app:1 from the machine's busybox binary.
func (m *machine) importImage() {
	m.t.Helper()
	m.run(`d=$(mktemp -d) && mkdir -p $d/bin $d/www $d/data $d/tmp $d/etc && cp /bin/busybox $d/bin/
		for a in sh cat echo sleep httpd timeout wget; do ln -s busybox $d/bin/$a; done
		echo hello >$d/www/index.html
		tar -C $d -c . | docker import -c 'ENV PATH=/bin' -c 'CMD ["httpd","-f","-p","8080","-h","/www"]' - app:1 && rm -r $d`)
}

// fleet is a compose file with two services. web runs on every machine and joins two networks.
// counter appends a line to a file in its volume when it starts and when it receives its stop
// signal, which is SIGINT, as for PostgreSQL. Both ignore SIGTERM, because they run as PID 1
// without a handler for it.
//
// counter exits with status 0 when stopped, so its restart policy does not restart it. It must
// still start again after the machine was shut down.
const fleet = `services:
  web:
    image: app:1
    pull_policy: never
    deploy: {mode: global}
    stop_grace_period: 1s
    networks: [default, side]
    environment: {ROUND: "%d"}
  counter:
    image: app:1
    pull_policy: never
    restart: on-failure
    stop_signal: SIGINT
    command: [sh, -c, "trap 'echo ended >>/data/starts; exit 0' INT; echo started >>/data/starts; httpd -f -p 8080 -h /data & wait"]
    volumes: ["data:/data"]
    networks: [side]
volumes: {data: {}}
networks: {side: {}}
`

// deploy writes the compose file for the given round, signs and pushes it, and waits until it runs.
func (h *hosts) deploy(round int) {
	h.t.Helper()
	h.one.write("root/fleet/deployments/shop/compose.yaml", fmt.Sprintf(fleet, round))
	h.push()
}

func (h *hosts) push() {
	h.t.Helper()
	h.one.push()
}

func (m *machine) push() {
	m.t.Helper()
	m.run("cd /root/fleet && git add -A && git commit -q -S -m 'Change the fleet' && git push -q && jaco status --wait --timeout 120s")
}

func (h *hosts) formed() {
	h.one.operator()
	for _, command := range documented(h.t, "../../..", "docs/start/install.md", "## The first cluster") {
		h.one.run(command)
	}
	h.one.run("git clone -q -b main /var/lib/jaco/repo.git /root/fleet")
	h.deploy(1)
	token := h.one.run("jaco bootstrap token 2>/dev/null")
	h.two.run(fmt.Sprintf("echo %s | jaco bootstrap join --server %s:7000 --token-file -", token, h.one.address))
	h.whole()
}

// operator gives the root user an SSH key and configures git to sign with it.
func (m *machine) operator() {
	m.t.Helper()
	m.run(`ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519
		git config --global user.name you && git config --global user.email you@example.com
		git config --global gpg.format ssh && git config --global user.signingkey ~/.ssh/id_ed25519.pub`)
}

// whole waits until the cluster is healthy, and the containers on each machine can resolve and
// reach both web replicas, over either network.
func (h *hosts) whole() {
	h.t.Helper()
	h.one.eventually(wholeTime, "everything to be whole", func() (bool, string) {
		out, err := h.one.try("jaco status --exit-code && jaco status nodes")
		return err == nil && strings.Count(out, " Ready") == 2, out
	})
	for _, m := range []*machine{h.one, h.two} {
		m.eventually(time.Minute, "both replicas to answer", func() (bool, string) {
			out, err := m.try(`for from in $(docker ps -q --filter label=sh.jaco.cluster); do
				for name in 1.web 2.web; do docker exec $from timeout 5 wget -q -O - http://$name:8080/; done; done`)
			return err == nil && strings.Count(out, "hello") >= 2 && strings.Trim(out, "helo\n") == "", out
		})
	}
}

// starts returns how often the counter service has started and received its stop signal, as
// recorded in its volume.
func (h *hosts) starts() (began, ended int) {
	h.t.Helper()
	for _, m := range []*machine{h.one, h.two} {
		if out, err := m.try("cat $(docker volume inspect -f '{{.Mountpoint}}' jaco_shop_data)/starts"); err == nil {
			return strings.Count(out, "started"), strings.Count(out, "ended")
		}
	}
	h.t.Fatal("the counter's volume is nowhere")
	return 0, 0
}

func (h *hosts) edgeRestarted() {
	h.one.run("systemctl restart jacod-edge")
	h.two.run("systemctl restart jacod-edge")
	h.deploy(2)
	h.whole()
}

// guarded disables ufw and enables it again while containers run.
func (h *hosts) guarded() {
	h.one.run("ufw --force disable")
	h.whole()
	h.one.run("ufw --force enable")
	h.whole()
}

// deniesOutgoing applies the commands that `jaco bootstrap check` prints for a host that denies outgoing connections.
func (h *hosts) deniesOutgoing() {
	outgoing := func() []finding {
		return slices.DeleteFunc(h.one.findings(), func(f finding) bool { return f.Check != "firewall" })
	}
	h.one.run("ufw default deny outgoing")
	found := outgoing()
	if len(found) != 1 {
		h.t.Fatalf("the check reports %+v, want one warning", found)
	}
	h.one.run(found[0].Command)
	if left := outgoing(); len(left) > 0 {
		h.t.Errorf("after %s, the check reports %+v", found[0].Command, left)
	}
	h.whole()
	h.one.run("ufw default allow outgoing")
}

// otherFirewall adds default-drop nftables rules next to ufw, like those in a typical
// /etc/nftables.conf. It checks that status reports their effect on containers, and stops reporting
// it once they are removed.
func (h *hosts) otherFirewall() {
	const chain = "{ type filter hook %s priority 0; policy drop; ct state established,related accept; %s accept; }"
	h.one.write("root/nft.conf", "table inet mine {\nchain input "+fmt.Sprintf(chain, "input", "iifname { lo, lan0 }")+
		"\nchain forward "+fmt.Sprintf(chain, "forward", "iifname lan0")+"\n}\n")
	h.one.run("nft -f /root/nft.conf")
	says := func(texts ...string) {
		h.t.Helper()
		h.one.eventually(2*time.Minute, fmt.Sprintf("status to say %q", texts), func() (bool, string) {
			out, err := h.one.try("jaco status nodes")
			return err == nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }), out
		})
	}
	says("DNS queries from containers", "but their containers cannot")
	h.one.run("nft delete table inet mine")
	h.one.eventually(2*time.Minute, "nothing to be wrong any more", func() (bool, string) {
		out, err := h.one.try("jaco status nodes")
		return err == nil && !strings.Contains(out, "another firewall"), out
	})
}

func (h *hosts) rebooted() {
	began, ended := h.starts()
	for _, m := range []*machine{h.one, h.two} {
		m.powerOff()
		m.boot()
		h.whole()
	}
	if b, e := h.starts(); b != began+1 || e != ended+1 {
		h.t.Errorf("the counter began %d times and was told to end %d times, and before one reboot of its machine %d and %d", b, e, began, ended)
	}
}

func (h *hosts) powerCut() {
	before, _ := h.starts()
	h.one.cutPower()
	h.two.cutPower()
	h.one.boot()
	h.two.boot()
	h.whole()
	if after, _ := h.starts(); after <= before {
		h.t.Errorf("the counter began %d times, and %d before the power went: its data are not what they were", after, before)
	}
	h.deploy(3)
}

// portTaken starts jacod while another program occupies both of its ports for ten seconds.
func (h *hosts) portTaken() {
	h.two.run(`systemctl stop jacod
		for p in 7000 7080; do timeout 10 nc -l 127.0.0.1 $p >/dev/null & done
		sleep 0.5; systemctl start jacod`)
	h.whole()
	h.two.eventually(time.Minute, "its own HTTP", func() (bool, string) {
		out, err := h.two.try("curl -sS --max-time 5 http://127.0.0.1:7080/healthz")
		return err == nil, out
	})
	if restarts := h.two.run("systemctl show -p NRestarts --value jacod"); restarts != "0" {
		h.t.Errorf("systemd had to start jacod %s times more", restarts)
	}
}

// noNetwork boots a machine with its link down for 20 s, and with systemd's wait for the network
// disabled.
func (h *hosts) noNetwork() {
	h.two.run("systemctl mask -q systemd-networkd-wait-online")
	h.two.powerOff()
	h.two.turnOn()
	ip(h.t, "-n "+h.prefix+"-lan link set "+h.two.port()+" down")
	h.two.eventually(bootTime, "jacod to run without a network", func() (bool, string) {
		out, err := h.two.try("systemctl is-active jacod jacod-edge")
		return err == nil, out
	})
	<-time.After(20 * time.Second)
	ip(h.t, "-n "+h.prefix+"-lan link set "+h.two.port()+" up")
	h.whole()
}

// uninstalled removes the second machine from the cluster and uninstalls JACO from it.
func (h *hosts) uninstalled() {
	t := h.t
	h.one.write("root/fleet/cluster.yaml", "nodes:\n  node-2: {availability: removed}\n")
	// The counter's data may be on the removed machine, so it starts again with an empty volume.
	emptyVolume := strings.NewReplacer("data:/data", "other:/data", "{data: {}}", "{other: {x-jaco-from: none}}")
	h.one.write("root/fleet/deployments/shop/compose.yaml", emptyVolume.Replace(fmt.Sprintf(fleet, 4)))
	h.push()
	for _, command := range documented(t, "../../..", "docs/start/install.md", "## Uninstall") {
		h.two.run(strings.Replace(command, "apt-get remove", "apt-get remove -y", 1))
	}
	for what, script := range map[string]string{
		"processes":  "pgrep -a jaco",
		"interfaces": "ip -br link | grep -E '^(jaco|jb)'",
		"routes":     "ip route | grep -E 'jaco|jb'",
		"nftables":   "nft list tables | grep jaco",
		"iptables":   "iptables-save | grep jaco",
		"containers": "docker ps -aq | grep .",
		"networks":   "docker network ls | grep jaco",
	} {
		if out, err := h.two.try(script); err == nil {
			t.Errorf("%s are left:\n%s", what, out)
		}
	}
	h.two.run("apt-get purge -y jaco")
	if out, err := h.two.try("find /usr /etc /run -name '*jaco*' | grep ."); err == nil {
		t.Errorf("files are left:\n%s", out)
	}
	if _, err := os.Stat(filepath.Join(h.two.root, "var/lib/jaco")); err != nil {
		t.Errorf("the keys and the repository went too: %v", err)
	}
}
