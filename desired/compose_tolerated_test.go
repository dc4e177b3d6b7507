package desired

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestToleratedFields checks that common settings with little or no effect in JACO are accepted,
// with a note where the behaviour differs from Docker Compose.
func TestToleratedFields(t *testing.T) {
	const head = "services:\n  web:\n    image: web:1\n    "
	for name, test := range map[string]struct {
		lines, note string
		is          func(d *Deployment, c *Container) bool
	}{
		"static address": {"networks: {n: {ipv4_address: 172.20.0.5}}\nnetworks: {n: {ipam: {config: [{subnet: 172.20.0.0/24}]}}}", "services.web.networks.n.ipv4_address: ignored: the cluster assigns addresses", nil},
		"the container's own resolver": {"dns: [127.0.0.1, '::1', 192.0.2.1]", "services.web.dns[0]: ignored: 127.0.0.1 is the container's loopback address",
			func(_ *Deployment, c *Container) bool { return len(c.DNS) == 1 }},
		"a variable twice": {"environment: [A=1, B=1, A=1, A=2]", "services.web.environment[0]: ignored: line 4 redefines this entry", func(_ *Deployment, c *Container) bool { return c.Environment["A"] == "2" && len(c.Environment) == 2 }},
		"a mount twice":    {"volumes: ['one:/a', 'two:/a']\nvolumes: {one: , two: }", "services.web.volumes[0]: ignored: line 4", func(_ *Deployment, c *Container) bool { return len(c.Mounts) == 1 && c.Mounts[0].Volume == "two" }},
		"a port twice":     {"ports: ['80:80', '80:80/tcp', '80:80']", "", func(_ *Deployment, c *Container) bool { return len(c.Ports) == 1 }},
		"docker's bridge":  {"network_mode: bridge", "services.web.network_mode: treated as the deployment's default network", func(_ *Deployment, c *Container) bool { return c.Networks[0].Network == "default" }},
		"ports with the host network": {"network_mode: host\n    ports: ['8080:80']", "services.web.ports: ignored: a service with network_mode: host",
			func(_ *Deployment, c *Container) bool { return len(c.Ports) == 0 }},
		"start-first with a host port": {"ports: ['8080:80']\n    deploy: {update_config: {order: start-first}}", "services.web.deploy.update_config.order: treated as stop-first",
			func(d *Deployment, _ *Container) bool { return d.Services[0].Update.Order == StopFirst }},
		"Swarm node roles": {"deploy: {placement: {constraints: [node.role == manager, node.platform.os == linux, node.labels.a == b]}}", "constraints[1]: ignored: all nodes have the same role",
			func(d *Deployment, _ *Container) bool { return len(d.Services[0].Placement.Constraints) == 1 }},
		"engine labels": {"deploy: {placement: {preferences: [{spread: engine.labels.a}, {spread: node.labels.b}]}}", "preferences[0]: ignored: replicas can only be spread over node.labels.NAME",
			func(d *Deployment, _ *Container) bool {
				return slices.Equal(d.Services[0].Placement.Preferences, []string{"b"})
			}},
		"spread on every node": {"deploy: {mode: global, placement: {preferences: [{spread: node.labels.b}]}}", "placement.preferences: ignored: one replica runs on each node",
			func(d *Deployment, _ *Container) bool { return d.Services[0].Placement.Preferences == nil }},
		"a network of swarm": {"networks: [n]\nnetworks: {n: {driver: overlay, attachable: true, driver_opts: {com.docker.network.driver.mtu: 1400}}}", "networks.n.driver_opts.com.docker.network.driver.mtu: ignored", nil},
		"external.name": {"networks: [n]\nnetworks: {n: {external: {name: proxy}}}", "", func(d *Deployment, _ *Container) bool {
			return d.Networks[0].External && d.Networks[0].Engine == "proxy"
		}},
		"pulled each day": {"pull_policy: daily", "services.web.pull_policy: treated as always", func(_ *Deployment, c *Container) bool { return c.PullPolicy == PullAlways }},
		"two slashes":     {"volumes: ['//var/run//docker.sock:/var/run/docker.sock']", "", func(_ *Deployment, c *Container) bool { return c.Mounts[0].Source == "/var/run/docker.sock" }},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := CompileWith(files("compose.yaml", head+test.lines+"\n"), "shop", "shop", Options{Ungated: true})
			if err != nil {
				t.Fatal(err)
			}
			if test.is != nil && !test.is(d, &d.Services[0].Container) {
				t.Errorf("unexpected service: %+v", d.Services[0])
			}
			if test.note != "" && !slices.ContainsFunc(d.Ignored, func(n Note) bool { return strings.Contains(n.Field+": "+n.Message, test.note) }) {
				t.Errorf("notes %v, want %q", d.Ignored, test.note)
			}
			if test.note == "" && len(d.Ignored) > 0 {
				t.Errorf("notes %v", d.Ignored)
			}
		})
	}
}

// TestStaticAddressReference checks that references to a service's ignored static address are
// refused.
func TestStaticAddressReference(t *testing.T) {
	const head = "services:\n  db: {image: 'db:1', networks: {n: {ipv4_address: 172.20.0.5}}}\n  web:\n    image: web:1\n    networks: [n]\n    "
	const tail = "\nnetworks: {n: }\n"
	const wrong = "172.20.0.5 is the static address of service \"db\", but JACO assigns addresses itself; use the name db instead"
	for lines, want := range map[string]string{
		"environment: {A: 1, DB: 'tcp://172.20.0.5:5432'}": "compose.yaml:6: services.web.environment.DB: " + wrong,
		"command: [--to, 172.20.0.5]":                      "compose.yaml:6: services.web.command: " + wrong,
		"extra_hosts: ['db.local:172.20.0.5']":             "services.web.extra_hosts",
		"dns: 172.20.0.5":                                  "services.web.dns: " + wrong,
		"volumes: ['./web.conf:/web.conf:ro']":             `compose.yaml:6: services.web.volumes: "web.conf": ` + wrong,
		"env_file: web.env":                                "services.web.environment.DB: " + wrong,
	} {
		_, err := CompileWith(files("compose.yaml", head+lines+tail, "web.conf", "db 172.20.0.5;", "web.env", "DB=172.20.0.5"), "shop", "shop", Options{Ungated: true})
		wantProblem(t, err, want)
	}
	for _, lines := range []string{"command: [172.20.0.55, 1172.20.0.5, 172.20.0.5.1]", "environment: {A: 10.172.20.0.5}"} {
		if _, err := CompileWith(files("compose.yaml", head+lines+tail), "shop", "shop", Options{Ungated: true}); err != nil {
			t.Errorf("%s: %v", lines, err)
		}
	}
}

func TestHooks(t *testing.T) {
	const head = "services:\n  web:\n    image: web:1\n    "
	d, err := compose(head + "post_start: [{command: warm the cache, user: root, environment: [A=1]}]\n    pre_stop: [{command: [drain], working_dir: /x}]\n")
	if err != nil {
		t.Fatal(err)
	}
	c := &d.Services[0].Container
	if diff := cmp.Diff([]Hook{{Command: []string{"warm", "the", "cache"}, User: "root", Environment: map[string]string{"A": "1"}}}, c.PostStart); diff != "" {
		t.Errorf("post_start (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]Hook{{Command: []string{"drain"}, WorkingDir: "/x"}}, c.PreStop); diff != "" {
		t.Errorf("pre_stop (-want +got):\n%s", diff)
	}
	_, err = compose(head + "post_start: [{command: [x], privileged: true}]\n")
	wantProblem(t, err, "services.web.post_start[0].privileged: refused: this setting weakens isolation")
}

// TestMentions checks that an address does not match inside a longer address.
func TestMentions(t *testing.T) {
	for text, want := range map[string]bool{
		"db:fd00::5": true, "tcp://[fd00::5]:5432": true, "fd00::5a fd00::5": true,
		"fd00::5a": false, "fd00::5:1": false, "afd00::5": false,
	} {
		if got := mentions(text, "fd00::5"); got != want {
			t.Errorf("%s: %t", text, got)
		}
	}
}
