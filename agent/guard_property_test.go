package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// serviceFields has, for each field of a service, the values to draw from. ROOT is a host
// directory.
var serviceFields = [][]string{
	{"privileged: true", "privileged: false"},
	{"cap_add: [CHOWN, cap_net_raw]", "cap_add: [sys_admin, CAP_NET_ADMIN]", "cap_add: [ALL]"},
	{"cap_drop: [ALL]", "read_only: true", "init: true", "tty: true", "stdin_open: true", "user: root", "group_add: [disk]"},
	{"security_opt: [no-new-privileges]", `security_opt: ["seccomp:unconfined", "label=disable"]`},
	{"devices: [/dev/fuse]", `device_cgroup_rules: ["c 1:3 r"]`, "gpus: all"},
	{"pid: host", "ipc: host", "ipc: shareable", "uts: host", "userns_mode: host"},
	{"network_mode: host", "network_mode: none", "network_mode: bridge", "networks: [own]", "networks: [own, shared]", "networks: [named, own]"},
	{"runtime: runc", "runtime: kata"},
	{"oom_score_adj: -1000", "oom_score_adj: 0", "oom_score_adj: 300"},
	{"ports: ['8080:80']", "dns: [192.0.2.1]", "dns_search: [example.com]", "dns_opt: [rotate]", "extra_hosts: ['node:host-gateway']", "hostname: h", "domainname: d"},
	{"cpus: 1", "cpu_shares: 2", "cpuset: '0'", "cpu_quota: 1000", "cpu_period: 1000", "mem_limit: 1g", "memswap_limit: -1", "mem_reservation: 1m", "pids_limit: 9"},
	{"ulimits: {nofile: 9}", "sysctls: {net.core.somaxconn: 9}", "shm_size: 1m", "storage_opt: {size: 1g}", "tmpfs: ['/t:noexec', '/u:size=1m']"},
	{"blkio_config: {weight: 10, device_read_bps: [{path: /dev/sda, rate: 1}]}", "healthcheck: {test: [CMD, x]}", "labels: {a: b}", "stop_signal: SIGINT"},
	{"post_start: [{command: x, user: root}]", "post_start: [{command: x, privileged: true}]", "pre_stop: [{command: x, privileged: true}]"},
}

var (
	annotationKeys = []string{
		"team", "bundle", "bundler", "com.example.team", "org.opencontainers.image.title", "org.opencontainers.runc.x", "org.systemd.property.X", "ORG.CRIU.config",
		"org.systemdx", "run.oci.x", "krun.cpus", "module.wasm.image/variant", "org.youki.x", "io.containerd.x", "containerd.io/x", "io.kubernetes.cri.x", "io.cri-o.x",
		"io.containers.x", "io.podman.x", "com.docker.x", "org.mobyproject.x", "io.katacontainers.x", "com.github.containers.x", "com.github.x", "dev.gvisor.x",
		"com.urunc.x", "io.microsoft.x", "com.nvidia.x", "nvidia.com/x", "io.nestybox.x", "cdi.k8s.io/x", "a.nri.io/x", "xnri.io/x", "a/nri.io", "noderesource.dev",
	}
	logDrivers = []string{"json-file", "syslog", "fluentd", "gelf", "awslogs", "gcplogs"}
	logOptions = []string{"tag", "max-file", "syslog-address", "fluentd-address", "loki-url", "syslog-tls-key", "splunk-capath", "api-key"}
	logValues  = []string{
		"", "3", "web", "/etc/x", "etc/x", "unix:///x", "tcp://logs.example.com:1", "logs.example.com:1", "udp://192.0.2.1:1", "udp://10.64.0.1:1",
		"udp://10.0.0.1:1", "localhost:1", "tcp://a.localhost.:1", "tcp://[::1]:1", "tcp://[fe80::1]:1", "tcp://0x7f000001", "tcp://:1", "http://u@host.docker.internal/x", "a://%zz",
	}
	bindSources = []string{"ROOT/a", "ROOT/a/b", "ROOT/a/b/c/", `ROOT/a\tb`, "ROOT/a:b", "ROOT/a" + strings.Repeat("/"+strings.Repeat("d", 100), 6), "/etc/localtime"}
	bindOptions = []string{"", ", read_only: true", ", bind: {propagation: rslave}", ", bind: {create_host_path: false}"}
	volumes     = []string{
		"{}", "{name: data}", "{external: true}", "{driver: rclone}", "{driver_opts: {type: nfs, device: ':/x'}}", "{x-jaco-from: old/data}",
		"{driver_opts: {type: none, o: 'bind,ro', device: ROOT/a}}", "{driver_opts: {type: none, o: rbind, device: ROOT/a}}",
	}
	otherMounts = []string{"data:/d", "{type: volume, source: data, target: /d, volume: {subpath: a, nocopy: true}}", "/anonymous", "{type: tmpfs, target: /d}", "./file:/f:ro"}
	patterns    = []string{"bind:ROOT/**", "bind:ROOT/a/**", "bind:ROOT/a/b/**"}
)

func drawCompose(t *rapid.T) string {
	pick := func(values []string) string { return rapid.SampledFrom(values).Draw(t, "value") }
	sometimes := func() bool { return rapid.IntRange(0, 3).Draw(t, "include") == 3 }
	var fields, mounts []string
	for _, values := range serviceFields {
		if sometimes() {
			fields = append(fields, pick(values))
		}
	}
	if sometimes() {
		fields = append(fields, fmt.Sprintf("annotations: {%q: x}", pick(annotationKeys)))
	}
	if sometimes() {
		fields = append(fields, fmt.Sprintf("logging: {driver: %s, options: {%s: %q}}", pick(logDrivers), pick(logOptions), pick(logValues)))
	}
	for i := range rapid.IntRange(0, 2).Draw(t, "binds") {
		mounts = append(mounts, fmt.Sprintf(`{type: bind, source: "%s", target: /b%d%s}`, pick(bindSources), i, pick(bindOptions)))
	}
	mounts = append(mounts, pick(otherMounts))
	text := "services:\n  web:\n    image: web:1\n    volumes: [" + strings.Join(mounts, ", ") + "]\n    " + strings.Join(fields, "\n    ") + "\n"
	// The compiler also gates definitions that no service uses, and the engine never sees those.
	if strings.Contains(text, "data") {
		text += "volumes: {data: " + pick(volumes) + "}\n"
	}
	networks := []string{"own: {}"}
	if strings.Contains(text, "shared]") {
		networks = append(networks, "shared: {external: true}")
	}
	if strings.Contains(text, "[named") {
		networks = append(networks, "named: {name: proxy}")
	}
	return text + "networks: {" + strings.Join(networks, ", ") + "}\n"
}

// agreeableEngine returns a Docker client whose server accepts every request.
func agreeableEngine(t *testing.T) *docker.Engine {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.45")
		if strings.HasSuffix(r.URL.Path, "/exec") {
			w.WriteHeader(http.StatusNotFound) // there is no stream to attach to
		}
		fmt.Fprint(w, `{"Id": "c"}`)
	})}}
	server.Start()
	t.Cleanup(server.Close)
	eng, err := docker.New("unix://"+socket, "c0ffee")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { eng.Close() })
	return eng
}

// deploy sends every request for a revision's service through the guard.
func deploy(ctx context.Context, eng *docker.Engine, d *desired.Deployment, privileges []string, roots map[string]string) error {
	a := &verified.Accepted{Name: d.Name, Desired: d, Privileges: slices.Concat(privileges, d.TakeOverGrants()), HostRoots: roots}
	service := &d.Services[0]
	specs, volumes := agent.EngineRequests("c0ffee", a, service)
	var errs []error
	for _, v := range volumes {
		errs = append(errs, eng.EnsureVolume(ctx, v))
	}
	for _, spec := range specs {
		spec.Files = map[string]string{"/f": "/var/lib/jaco/files/a/0"}
		_, err := eng.Create(ctx, spec)
		errs = append(errs, err)
	}
	for _, hook := range slices.Concat(service.Container.PostStart, service.Container.PreStop) {
		if _, _, err := eng.Exec(ctx, "c", hook, a.Privileges); !errors.Is(err, engine.ErrNotFound) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// TestGuardAgreesWithGate checks that the guard accepts a revision exactly if the gate does, and
// that it accepts every revision from a release that did not record privileges.
func TestGuardAgreesWithGate(t *testing.T) {
	eng, root, ctx := agreeableEngine(t), t.TempDir(), t.Context()
	rapid.Check(t, func(t *rapid.T) {
		text := strings.ReplaceAll(drawCompose(t), "ROOT", root)
		files := fstest.MapFS{"compose.yaml": {Data: []byte(text)}, "file": {Data: []byte("x")}}
		d, err := desired.CompileWith(files, "shop", "deployments/shop", desired.Options{Ungated: true})
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		needed, roots := d.AssumedGrants(nil)
		if err := deploy(ctx, eng, d, needed, roots); err != nil {
			t.Fatalf("accepted by an earlier release: %v\n%s", err, text)
		}
		for missing := -1; missing < len(needed); missing++ {
			var privileges []string
			for _, pattern := range rapid.SliceOfN(rapid.SampledFrom(patterns), 0, 2).Draw(t, "patterns") {
				privileges = append(privileges, strings.ReplaceAll(pattern, "ROOT", root))
			}
			for i, privilege := range needed {
				if i != missing {
					privileges = append(privileges, privilege)
				}
			}
			gate := d.Gate(desired.Options{Privileges: privileges, TakeOver: func(desired.Need) string { return "" }})
			err := deploy(ctx, eng, d, privileges, d.HostRoots(privileges))
			if gate == nil && err != nil || gate != nil && !errors.Is(err, guard.ErrRefused) {
				t.Fatalf("with %q\ngate: %v\nguard: %v\n%s", privileges, gate, err, text)
			}
		}
	})
}
