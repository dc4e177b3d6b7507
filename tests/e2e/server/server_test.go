package server

import (
	"encoding/json"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/manual"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

//rig:program leak ./tests/e2e/server/leak

func TestMain(m *testing.M) { rig.Main(m, "server") }

// steps run in order, and each depends on the state that the previous step left.
var steps = []struct {
	name string
	run  func(*guest)
}{
	{"kernel WireGuard", testKernelWireGuard},
	{"install", testInstall},
	{"routes", testRoutes},
	{"update", testUpdate},
	{"preview", testPreview},
	{"ufw denies outgoing connections", testDenyOutgoing},
	{"full memory", testFullMemory},
	{"reboot", testReboot},
	{"purge", testPurge},
}

func TestServer(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("on purpose: the guest needs an amd64 machine")
	}
	rig.Tool(t, "qemu-system-x86_64")
	onHost(t, "make", "-C", checkout, "packages", "ARCHES=amd64")
	const dist = checkout + "/dist/"
	leak := rig.Must[string](t)(rig.Bin("leak"))
	g := newGuest(t, dist+"jaco_amd64.deb", dist+"install.sh", dist+"SHA256SUMS", leak, buildWireGuardTests(t))
	for _, step := range steps {
		passed := t.Run(step.name, func(t *testing.T) {
			g.t = t
			defer g.logIfFailed()
			step.run(g)
		})
		if !passed {
			t.FailNow()
		}
	}
}

func (g *guest) logIfFailed() {
	if g.t.Failed() {
		out, _ := g.try("jaco status || true; journalctl -q -n 60 -u jacod -u jacod-edge") // errors are in the output
		g.t.Logf("%s\n%s", out, g.qemu.Tail(20))
	}
}

// shopCompose is production's compose file. Its argument is the page that the service web serves.
//
// The service api needs 3 seconds to stop, and records each start and each clean stop in its volume.
const shopCompose = `services:
  web:
    image: app:1
    pull_policy: never
    init: true
    command: [sh, -c, "echo %s >/www/index.html; exec httpd -f -p 8080 -h /www"]
    x-jaco-healthcheck: {path: /, port: 8080, interval: 5s}
    mem_limit: 32m
    cpus: 0.5
    deploy: {replicas: 2}
  api:
    image: app:1
    pull_policy: never
    command:
      - sh
      - -c
      - |
        trap 'sleep 3; echo stopped >>/data/history; exit' TERM
        echo started >>/data/history
        echo api >/www/index.html
        httpd -f -p 8080 -h /www & wait
    volumes: ["data:/data"]
    stop_grace_period: 1m
volumes: {data: {}}
`

const shopRoutes = `routes:
  - {domain: shop.test, service: web, port: 8080, tls: internal}
  - {domain: api.test, service: api, port: 8080, tls: "off"}
`

const leakCompose = `services:
  app: {image: "app:1", pull_policy: never, command: [leak]}
`

// deploy signs and pushes the changes in the clone, and waits until the deployment runs them.
func (g *guest) deploy(deployment string) {
	g.t.Helper()
	g.run("cd fleet; git add -A; git commit -q -S -m 'Change the fleet'; git push -q")
	g.run("jaco status --wait --timeout 10m " + deployment)
}

// container returns the ID of a running container of a service.
func (g *guest) container(deployment, service string) string {
	g.t.Helper()
	const list = "docker ps -q -f label=sh.jaco.deployment=%s -f label=sh.jaco.service=%s"
	ids := strings.Fields(g.run(fmt.Sprintf(list, deployment, service)))
	if len(ids) == 0 {
		g.t.Fatalf("the service %s of %s has no running container", service, deployment)
	}
	return ids[0]
}

// awaitHealthy waits until status reports no fault, and both routes respond.
func (g *guest) awaitHealthy(page string) {
	g.t.Helper()
	g.awaitPage(shopURL, page)
	g.awaitPage(apiURL, "api")
	g.eventually("a healthy status", func() (bool, string) {
		out, err := g.try("jaco status --exit-code")
		return err == nil, out
	})
}

// finding is one entry in the output of `jaco bootstrap check -o json`.
type finding struct{ Check, Level, Text, Command string }

// findings returns the warnings and errors of `jaco bootstrap check`. It omits those about the clock and the address
// pool, because the LAN has no time server, and init picks a pool automatically.
func (g *guest) findings() (all []finding) {
	g.t.Helper()
	out, _ := g.try("jaco bootstrap check -o json") // exits with status 1 if any finding is an error
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		g.t.Fatalf("parse the output of jaco bootstrap check: %v\n%s", err, out)
	}
	return slices.DeleteFunc(all, func(f finding) bool {
		return f.Level == "ok" || f.Check == "clock" || f.Check == "pool"
	})
}

// applyRemedies runs the commands that `jaco bootstrap check` prints, and checks that no finding remains.
func (g *guest) applyRemedies(findings []finding) {
	g.t.Helper()
	for _, f := range findings {
		g.t.Logf("%s: %s", f.Text, f.Command)
		g.run(f.Command)
	}
	if left := g.findings(); len(left) > 0 {
		g.t.Errorf("after its remedies, jaco bootstrap check reports %+v", left)
	}
}

// expectNoLoggedFault checks that JACO's services have logged no warning or error. The filter holds further
// arguments of journalctl.
func (g *guest) expectNoLoggedFault(filter string) {
	g.t.Helper()
	g.expect("journalctl -q -o cat -p warning -u jacod -u jacod-edge "+filter, "")
}

func testInstall(g *guest) {
	g.expect("stat -f -c %T /sys/fs/cgroup", "cgroup2fs")
	g.run("ufw default deny incoming; ufw allow 22/tcp; ufw --force enable")
	g.run("sh install.sh")
	g.run(`mkdir -p image/{bin,www,data}
		cp /usr/bin/busybox leak image/bin/
		for name in sh sleep httpd wget; do ln -s busybox image/bin/$name; done
		tar -C image -c . | docker import -c 'ENV PATH=/bin' - app:1`)
	g.run(`ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
		git config --global user.name you
		git config --global user.email you@example.com
		git config --global gpg.format ssh
		git config --global user.signingkey ~/.ssh/id_ed25519.pub
		jaco bootstrap init --signer you=$HOME/.ssh/id_ed25519.pub
		git clone -q -b main /var/lib/jaco/repo.git fleet`)
	g.run("jaco status --wait --timeout 10m")
	g.expectNoLoggedFault("")
	if log := g.run("jaco audit"); strings.Contains(log, "NotReady") {
		g.t.Errorf("the audit log of a new node reports a fault:\n%s", log)
	}
}

func testRoutes(g *guest) {
	g.write("fleet/deployments/shop/compose.yaml", fmt.Sprintf(shopCompose, "one"))
	g.write("fleet/deployments/shop/jaco.yaml", shopRoutes)
	g.deploy("shop")
	g.applyRemedies(g.findings()) // opens ports 80 and 443
	g.awaitHealthy("one")
	web := g.container("shop", "web")
	g.expect("docker exec "+web+" wget -q -O - http://api:8080/", "api")
	g.expect("ip -brief link show type wireguard | cut -d ' ' -f 1", "jaco0")
	g.expect("cat "+g.procDirectory(web)+"/attr/current", "docker-default (enforce)")
	cgroup := g.cgroupDirectory(web)
	g.expect("cat "+cgroup+"/memory.max", strconv.Itoa(32<<20))
	g.expect("cat "+cgroup+"/cpu.max", "50000 100000")
}

// procDirectory returns the directory below /proc of a container's main process.
func (g *guest) procDirectory(container string) string {
	g.t.Helper()
	return "/proc/" + g.run("docker inspect -f '{{.State.Pid}}' "+container)
}

func (g *guest) cgroupDirectory(container string) string {
	g.t.Helper()
	return "/sys/fs/cgroup" + g.run("cut -d : -f 3 "+g.procDirectory(container)+"/cgroup")
}

func testUpdate(g *guest) {
	stop := g.startRequests(shopURL)
	g.write("fleet/deployments/shop/compose.yaml", fmt.Sprintf(shopCompose, "two"))
	g.deploy("shop")
	g.awaitHealthy("two")
	outcomes := stop()
	g.t.Logf("responses: %v", outcomes)
	servedBothPages := outcomes["one"] > 0 && outcomes["two"] > 0
	if !servedBothPages || len(outcomes) > 2 {
		g.t.Errorf("the requests during the update returned %v, want the pages one and two and no error", outcomes)
	}
}

// testPreview checks that the kernel gives a preview a lower priority and a lower process limit than production.
func testPreview(g *guest) {
	const folder = "fleet/deployments/shop/env/amber/"
	g.run("jaco bootstrap environment add shop amber --preview --repo fleet --sign --yes")
	g.run("sed -i /pids_limit/d " + folder + "override.yaml") // the node's default applies
	g.write(folder+"images.env", "JACO_PREVIEW=1-1\n")
	g.deploy("shop@amber")
	preview := g.container("shop--amber", "web")
	production := g.container("shop", "api")
	g.expect("cat "+g.procDirectory(preview)+"/oom_score_adj", "1000")
	g.expect("cat "+g.procDirectory(production)+"/oom_score_adj", "0")
	previewGroup := g.cgroupDirectory(preview)
	productionGroup := g.cgroupDirectory(production)
	g.expect("cat "+previewGroup+"/cpu.weight", "3")
	g.expect("cat "+productionGroup+"/cpu.weight", "100")
	previewPids := rig.Must[int](g.t)(strconv.Atoi(g.run("cat " + previewGroup + "/pids.max")))
	productionPids := rig.Must[int](g.t)(strconv.Atoi(g.run("cat " + productionGroup + "/pids.max")))
	if previewPids >= productionPids {
		g.t.Errorf("a preview may have %d processes, and production only %d", previewPids, productionPids)
	}
}

// testDenyOutgoing checks that `jaco bootstrap check` prints a command that restores the routes. The policy stays in
// force for the remaining steps.
func testDenyOutgoing(g *guest) {
	g.run("ufw default deny outgoing")
	g.eventually("ufw to block the route", func() (bool, string) {
		page, err := g.get(g.t.Context(), apiURL)
		return err != nil, page
	})
	findings := g.findings()
	if len(findings) != 1 || !strings.Contains(findings[0].Text, "ufw blocks outgoing connections") {
		g.t.Fatalf("jaco bootstrap check reports %+v, want one warning about outgoing connections", findings)
	}
	g.applyRemedies(findings)
	g.awaitHealthy("two")
}

// testFullMemory lets a service without limits leak until the kernel kills it.
func testFullMemory(g *guest) {
	const listProduction = "docker ps -q -f label=sh.jaco.deployment=shop | sort"
	g.write("fleet/deployments/leak/compose.yaml", leakCompose)
	g.deploy("leak")
	production := g.run(listProduction)
	leak := g.container("leak", "app")
	g.eventually("the leaking service to handle its signal", func() (bool, string) {
		out := g.run("docker logs " + leak)
		return strings.Contains(out, "waiting for SIGUSR1"), out
	})
	// "docker kill" would record the signal as an event, and so offer another cause for the exit.
	pid := strings.TrimPrefix(g.procDirectory(leak), "/proc/")
	g.run(fmt.Sprintf("kill -USR1 %[1]s; tail --pid %[1]s -f /dev/null", pid))
	kills := g.run("dmesg | grep 'Out of memory: Killed process'")
	g.t.Log(kills)
	if !strings.Contains(kills, "Killed process "+pid+" (leak)") {
		g.t.Fatal("the leaking service exited, but the kernel did not kill it")
	}
	if first, _, _ := strings.Cut(kills, "\n"); !strings.Contains(first, "oom_score_adj:1000") {
		g.t.Errorf("the kernel's first victim is not the preview: %s", first)
	}
	restart := regexp.MustCompile(`(?m)^(app|web)\.1: \d+ restart.*$`)
	for _, deployment := range []string{"leak", "shop@amber"} {
		var line string
		g.eventually("a restart of "+deployment, func() (bool, string) {
			out, _ := g.try("jaco status " + deployment) // fails while the node has not recovered
			line = restart.FindString(out)
			return line != "", out
		})
		if !strings.Contains(line, "out of memory") {
			g.t.Errorf("the status of %s does not name the lack of memory: %s", deployment, line)
		}
	}
	g.awaitHealthy("two")
	// The length of the stall depends on the host's disk, and a short stall causes no warning.
	warning := regexp.MustCompile(`.*stalled on memory.*`).FindString(g.run("jaco status"))
	g.t.Logf("warning: %q", warning)
	if warning != "" && !strings.Contains(warning, "the machine's memory was almost used up") {
		g.t.Errorf("the warning does not name the full memory as the cause: %s", warning)
	}
	g.expect(listProduction, production)
}

func testReboot(g *guest) {
	began := g.run("date +%s")
	g.reboot()
	g.awaitHealthy("two")
	g.expect("cat $(docker volume inspect -f '{{.Mountpoint}}' jaco_shop_data)/history", "started\nstopped\nstarted")
	g.expectNoLoggedFault("--boot -1 --since @" + began) // the shutdown
}

// leftovers maps each kind of object that JACO creates on a machine to a script that lists those objects.
var leftovers = map[string]string{
	"containers": "docker ps -aq",
	"networks":   "docker network ls | sed -n /jaco/p",
	"interfaces": "ip -brief link | sed -En '/^(jaco|jb)/p'",
	"routes":     "ip route | sed -En '/jaco|jb|unreachable/p'",
	"iptables":   "iptables-save | sed -n /jaco/p",
	"nftables":   "nft list tables | sed -n /jaco/p",
}

// testPurge purges the package from a running node, and follows the advice that the package prints.
func testPurge(g *guest) {
	out := g.run("apt-get purge -y jaco")
	for _, advice := range []string{"install the package again", `"Uninstall" in docs/start/install.md`} {
		if !strings.Contains(out, advice) {
			g.t.Errorf("the purge does not print %q:\n%s", advice, out)
		}
	}
	for kind, script := range leftovers {
		if g.run(script) == "" {
			g.t.Errorf("the purge has removed the %s, which the running containers need", kind)
		}
	}
	g.run("sh install.sh")
	commands := rig.Must[[]string](g.t)(manual.ReadCommands(checkout+"/docs/start/install.md", "## Uninstall"))
	for _, command := range commands {
		g.run(strings.Replace(command, "apt-get remove", "apt-get purge -y", 1))
	}
	for _, script := range leftovers {
		g.expect(script, "")
	}
	g.expect("find /usr /etc -name '*jaco*'", "")
	g.run("test -d /var/lib/jaco/repo.git; docker volume inspect jaco_shop_data")
}
