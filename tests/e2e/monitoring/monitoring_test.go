package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

// shop has a service with metrics on an internal network, and a service that does not opt in.
const shop = `services:
  api:
    image: exporter:1
    command: [--web.listen-address=:8080, --web.telemetry-path=/stats, --collector.disable-defaults]
    labels: {prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/path: /stats}
    networks: [back]
    deploy: {replicas: 3}
  web: {image: "jaco-stage/web:1", deploy: {mode: global}}
networks:
  back: {internal: true}
`

// broken has a service that keeps crashing, and a volume whose dump command fails.
const broken = `services:
  crash: {image: "jaco-stage/web:1", restart: always, environment: {EXIT_AFTER: "8"}, deploy: {update_config: {monitor: 1s}}}
  db: {image: "jaco-stage/web:1", volumes: ["data:/data"]}
volumes:
  data:
    x-jaco-backup:
      schedule: "* * * * *"
      dump: {command: [/web, -probe, "http://127.0.0.1:1/"]}
      verify: {restore: [/web], check: [/web]}
`

// connectTimeout is how long a connection that the firewall must drop may try. The test first makes
// an allowed connection to the same address.
const connectTimeout = 2 * time.Second

// fleet is a cluster of three nodes that runs the example.
type fleet struct {
	*stage.Cluster
	prometheus prometheus
	example    map[string]string
	nodes      []string
	listeners  map[string]string // the address of each node's metrics listener
}

func TestMonitoring(t *testing.T) {
	stage.Full(t)
	f := deployExample(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"scraping", f.checkScraping},
		{"isolation", f.checkIsolation},
		{"grafana", f.checkGrafana},
		{"alerts", f.checkAlerts},
		{"withdrawn privilege", f.checkWithdrawal},
	} {
		if !t.Run(step.name, func(t *testing.T) { f.In(t); step.run(t) }) {
			return
		}
	}
}

// deployExample deploys the example's files unchanged. Only .env files select the local images.
func deployExample(t *testing.T) *fleet {
	f := &fleet{example: exampleFiles(t), listeners: map[string]string{}}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{
		programImage(t, "prometheus:1", "/usr/bin/prometheus"), programImage(t, "exporter:1", "/usr/bin/prometheus-node-exporter"), grafanaImage(t, "grafana:1"),
	}})
	for _, m := range f.Members() {
		f.nodes = append(f.nodes, m.Name())
		// Like ufw, this firewall denies connections from containers and the mesh by default.
		for _, from := range []string{"jb+", m.Node.WireGuard} {
			f.Check(m.Node.Engine.Tables(t.Context(), "iptables", "-A", "INPUT", "-i", from, "-p", "tcp", "--syn", "-j", "DROP").Run())
		}
	}
	f.Deploy(map[string]string{"trust.yaml": trustFile(2, f.example["allow.yaml"])})
	files := maps.Clone(f.example)
	maps.DeleteFunc(files, func(name, _ string) bool { return !strings.HasPrefix(name, "deployments/") })
	maps.Copy(files, map[string]string{
		"cluster.yaml":                   f.example["cluster.yaml"] + fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas")),
		"deployments/monitoring/.env":    "PROMETHEUS_IMAGE=prometheus:1\nGRAFANA_IMAGE=grafana:1\n",
		"deployments/node-exporter/.env": "NODE_EXPORTER_IMAGE=exporter:1\n",
		stage.Path("shop"):               shop,
	})
	f.Check(f.Repo.Write(files))
	f.Member(0).Jaco("status", "plan", f.Repo.Dir)
	f.Deploy(files)
	f.Settle(settleTime)
	f.prometheus = prometheus{f.Cluster, f.networkOf(t, f.running("monitoring", "prometheus")[0])}
	for _, m := range f.Members() {
		f.listeners[m.Name()] = meshAddress(t, m.Node) + ":7081"
	}
	return f
}

func meshAddress(t *testing.T, node *rig.Node) string {
	var addresses []net.Addr
	err := node.NetNS.Do(func() error {
		mesh, err := net.InterfaceByName(node.WireGuard)
		if err == nil {
			addresses, err = mesh.Addrs()
		}
		return err
	})
	if err != nil || len(addresses) == 0 {
		t.Fatalf("%s has no mesh address: %v", node.Name, err)
	}
	address, _, _ := strings.Cut(addresses[0].String(), "/")
	return address
}

// trustFile returns a policy that refuses unsigned commits, which one alert needs.
func trustFile(version int, allow string) string {
	return trustfile.Extend(trustfile.Legacy, version, "", allow)
}

// running returns the running containers of a service.
func (f *fleet) running(deployment, service string) []stage.Placed {
	var found []stage.Placed
	for _, c := range f.Containers() {
		if c.State == "running" && c.Labels["sh.jaco.deployment"] == deployment && c.Labels["sh.jaco.service"] == service {
			found = append(found, c)
		}
	}
	if len(found) == 0 {
		f.T.Fatal(deployment + "/" + service + " has no running container")
	}
	return found
}

func (f *fleet) inspect(t *testing.T, c stage.Placed) rig.Details {
	return rig.Must[rig.Details](t)(f.Named(c.Node).Node.Engine.Inspect(t.Context(), c.ID))
}

func (f *fleet) networkOf(t *testing.T, c stage.Placed) rig.NetNS {
	return rig.NetNSOf(f.inspect(t, c).State.Pid)
}

func connects(ctx context.Context, from rig.NetNS, address string, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := from.DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}

func (f *fleet) checkScraping(t *testing.T) {
	f.prometheus.await(t, `up{job="jaco"} == 1`, "node", f.nodes...)
	f.prometheus.await(t, `jaco_info{exported_node=""}`, "instance", f.nodes...)
	var want []string
	for deployment, service := range map[string]string{"shop": "api", "monitoring": "prometheus", "node-exporter": "node-exporter"} {
		for _, c := range f.running(deployment, service) {
			want = append(want, strings.Join([]string{deployment, service, c.Labels["sh.jaco.slot"], c.Node}, " "))
		}
	}
	const labels = "deployment service slot node"
	f.prometheus.await(t, `up{job="replicas"} == 1`, labels, want...)
	f.prometheus.await(t, `up{job="replicas"}`, labels, want...)
	f.prometheus.await(t, `node_memory_MemTotal_bytes`, "node", f.nodes...)
	if out := f.Any().Jaco("audit", "--type", "mesh-repaired"); strings.Contains(out, "7081") {
		t.Errorf("opening the port was recorded as a repair:\n%s", out)
	}
}

func (f *fleet) checkIsolation(t *testing.T) {
	clients := map[string]rig.NetNS{}
	for _, c := range f.running("shop", "web") {
		clients["shop/web on "+c.Node] = f.networkOf(t, c)
	}
	for node, listener := range f.listeners {
		if !connects(t.Context(), f.prometheus.network, listener, settleTime) {
			t.Fatalf("Prometheus cannot connect to %s", node)
		}
		for name, network := range clients {
			if connects(t.Context(), network, listener, connectTimeout) {
				t.Errorf("%s connected to the listener of %s", name, node)
			}
		}
		if connects(t.Context(), f.Rig.LAN.NetNS, f.Named(node).Node.Address.String()+":7081", connectTimeout) {
			t.Errorf("the listener of %s is open to the LAN", node)
		}
	}
	for _, c := range f.running("shop", "api") {
		for _, network := range f.inspect(t, c).NetworkSettings.Networks {
			if connects(t.Context(), f.prometheus.network, network.IPAddress+":8080", connectTimeout) {
				t.Errorf("Prometheus connected directly to the replica on %s", c.Node)
			}
		}
	}
}

// checkGrafana checks the generated password, and runs the dashboard's queries.
func (f *fleet) checkGrafana(t *testing.T) {
	grafana := f.running("monitoring", "grafana")[0]
	out := rig.Must[string](t)(f.Named(grafana.Node).Node.Engine.Exec(t.Context(), grafana.ID, "/bin/cat", "/password", "/var/lib/grafana/admin-password"))
	if passwords := strings.Fields(out); len(passwords) != 2 || passwords[0] != passwords[1] || len(passwords[0]) != 24 {
		t.Errorf("the variable and the file hold %q, want the same 24 characters", passwords)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	f.Check(json.Unmarshal([]byte(f.example["deployments/monitoring/grafana/dashboards/jaco.json"]), &dashboard))
	variables := strings.NewReplacer("$deployment", ".*", "$__rate_interval", "1m")
	mayBeEmpty := regexp.MustCompile(`ALERTS|jaco_route_|jaco_certificate_|jaco_backup_saved_|node_filesystem_`)
	for _, panel := range dashboard.Panels {
		expression := variables.Replace(panel.Targets[0].Expr)
		rig.Eventually(t, settleTime, "data in the panel "+panel.Title, func(ctx context.Context) (bool, string) {
			series, err := f.prometheus.query(ctx, expression)
			return err == nil && (len(series) > 0 || mayBeEmpty.MatchString(expression)), fmt.Sprint(series, err)
		})
	}
}

func (f *fleet) checkAlerts(t *testing.T) {
	f.prometheus.await(t, `ALERTS{alertname=~"JacoCrashLoop|JacoBackupFailed|JacoCommitRefused"}`, "alertname")
	f.Commit(map[string]string{stage.Path("broken"): broken})
	f.Member(0).Jaco("status", "plan", f.Repo.Dir)
	f.Push()
	f.prometheus.await(t, `ALERTS{alertname="JacoCrashLoop", alertstate="firing"}`, "deployment service", "broken crash")
	f.prometheus.await(t, `ALERTS{alertname="JacoBackupFailed", alertstate="firing"}`, "deployment volume", "broken data")

	good := f.Head()
	f.CommitAs(nil, map[string]string{stage.Path("unsigned"): shop})
	f.Push()
	f.prometheus.await(t, `jaco_verification_head_refused == 1`, "node", f.nodes...)
	f.Check(f.Repo.Reset(t.Context(), good))
	f.Check(f.Repo.ForcePush(t.Context()))
	f.prometheus.await(t, `jaco_verification_head_refused == 0 and jaco_verification_refused > 0`, "node", f.nodes...)
}

func (f *fleet) checkWithdrawal(t *testing.T) {
	allow := strings.Replace(f.example["allow.yaml"], "  - {deployment: monitoring, privileges: [metrics]}\n", "", 1)
	head := f.Commit(map[string]string{"trust.yaml": trustFile(3, allow)})
	f.Push()
	f.Eventually(settleTime, "the new trust.yaml", func(st *status.Status) (bool, string) { return st.Sync.Accepted == head, stage.Summary(st) })
	f.prometheus.await(t, `up{job="jaco"} == 0`, "node", f.nodes...) // the same container, with its open connections
	for node, listener := range f.listeners {
		if connects(t.Context(), f.prometheus.network, listener, connectTimeout) {
			t.Errorf("Prometheus still connects to %s", node)
		}
	}
}
