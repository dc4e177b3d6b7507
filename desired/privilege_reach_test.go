package desired

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// reaching matches the fields that name a port, path, address, driver or other outside resource.
var reaching = regexp.MustCompile(`port|publish|host|path|file|source|target|driver|address|dns|device|network|volume|domain|listen|external|name|link|alias|home|from|from|options|tmpfs|secret|image|pid|ipc|uts|service`)

// within lists the fields that match reaching but cannot reach outside the deployment, with the
// reason.
var within = map[string]string{
	"services": "the section", "services.*": "a name in the deployment", "networks": "the section", "volumes": "the section", "secrets": "the section",
	"networks.*": "see EngineNetwork", "volumes.*": "see EngineVolume", "secrets.*": "see its file",
	"networks.*.internal": "only removes external access", "networks.*.labels": "sh.jaco.* is refused", "networks.*.labels.*": "likewise",
	"volumes.*.labels": "likewise", "volumes.*.labels.*": "likewise", "volumes.*.x-jaco-prune": "its own volume",
	"services.*.x-jaco-healthcheck.port": "a port of its own container", "services.*.x-jaco-healthcheck.path": "a URL path on that port",
	"services.*.x-jaco-healthcheck.host":   "only a header",
	"services.*.x-jaco-healthcheck.scheme": "http or https on that port",
	"volumes.*.x-jaco-backup.dump.service": "a service that mounts the volume", "volumes.*.x-jaco-backup.verify.service": "likewise",
	"services.*.volumes.[].x-jaco-backup.dump.service": "a service that mounts the path", "services.*.volumes.[].x-jaco-backup.verify.service": "likewise",
	"volumes.*.x-jaco-restore.cluster": "backups of the same name in a target of cluster.yaml",
	"volumes.*.x-jaco-restore.from":    "a target of cluster.yaml, and there its own backups",
	"volumes.*.x-jaco-shared":          "its own volume", "volumes.*.x-jaco-home": "chooses a node", "volumes.*.x-jaco-node": "likewise",
	"volumes.*.x-jaco-failover":                            "its own volume and its backups",
	"volumes.*.x-jaco-backup.skip_update_from":             "a revision of its own deployment",
	"services.*.volumes.[].x-jaco-backup.skip_update_from": "likewise",
	"services.*.image":                                     "the approvers chose the image", "services.*.container_name": "a name in the service's own networks",
	"services.*.hostname": "its own", "services.*.links": "a name in networks that both have", "services.*.extra_hosts": "the container's own file",
	"services.*.extra_hosts.*": "likewise", "services.*.networks": "only declared names", "services.*.networks.*": "likewise",
	"services.*.networks.*.aliases": "names of other services come first", "services.*.dns_search": "what the container asks for",
	"services.*.ports": "see its items", "services.*.ports.[]": "see published", "services.*.ports.[].target": "its own port",
	"services.*.ports.[].host_ip": "an address to listen at", "services.*.ports.[].protocol": "tcp or udp", "services.*.ports.[].mode": "no effect",
	"services.*.volumes": "see its items", "services.*.volumes.[].type": "bind needs a privilege", "services.*.volumes.[].target": "in the container",
	"services.*.volumes.[].read_only": "only removes write access", "services.*.volumes.[].volume": "its own volume", "services.*.volumes.[].volume.nocopy": "likewise",
	"services.*.volumes.[].tmpfs": "memory of its own", "services.*.volumes.[].tmpfs.size": "likewise", "services.*.volumes.[].tmpfs.mode": "likewise",
	"services.*.volumes.[].bind": "the source needs a privilege", "services.*.volumes.[].bind.propagation": "likewise",
	"services.*.volumes.[].bind.create_host_path": "likewise", "services.*.tmpfs": "in the container",
	"services.*.env_file": "see path", "services.*.env_file.[].required": "a flag", "services.*.env_file.[].format": "raw",
	"services.*.secrets": "only declared names", "services.*.secrets.[].source": "likewise", "services.*.secrets.[].target": "in the container",
	"services.*.secrets.[].uid": "of its file", "services.*.secrets.[].gid": "likewise", "services.*.secrets.[].mode": "likewise",
	"services.*.devices": "see source", "services.*.devices.[].target": "in the container", "services.*.devices.[].permissions": "the device needs a privilege",
	"services.*.logging.options": "see its items", "services.*.cpus": "a number", "services.*.pids_limit": "a number",
	"include.[].path": "as services.*.extends.file", "include.[].env_file": "likewise", "services.*.extends.service": "of a file in the folder",
	"services.*.networks.*.ipv4_address": "never assigned", "services.*.networks.*.ipv6_address": "likewise",
	"networks.*.driver_opts": "none is passed on", "networks.*.driver_opts.*": "likewise",
	"configs": "the section", "configs.*": "see its file", "services.*.profiles": "a name in the file", "services.*.domainname": "its own",
	"services.*.dns_opt": "of the container's resolver", "services.*.configs.[].source": "only declared names", "services.*.configs.[].target": "in the container",
	"services.*.blkio_config.weight_device": "only limits the container", "services.*.blkio_config.weight_device.[].path": "likewise",
	"services.*.blkio_config.device_read_bps": "likewise", "services.*.blkio_config.device_read_bps.[].path": "likewise",
	"services.*.blkio_config.device_write_bps": "likewise", "services.*.blkio_config.device_write_bps.[].path": "likewise",
	"services.*.blkio_config.device_read_iops": "likewise", "services.*.blkio_config.device_read_iops.[].path": "likewise",
	"services.*.blkio_config.device_write_iops": "likewise", "services.*.blkio_config.device_write_iops.[].path": "likewise",
}

// attempts lists, by field, settings that would reach outside the deployment. Each is paired with a
// part of the problem that refuses it without a privilege.
var attempts = map[string][][2]string{
	"services.*.network_mode":                 {{"network_mode: host", "network_mode:host"}, {"network_mode: 'container:x'", "is not one of host"}, {"network_mode: 'service:db'", "there is no service"}},
	"services.*.volumes.[].volume.subpath":    {{"volumes: [{type: volume, source: v, target: /x, volume: {subpath: ../../etc}}]\nvolumes: {v: }", "leads out of the volume"}},
	"services.*.extends.file":                 {{"extends: {file: /etc/passwd, service: web}", "outside of the deployment's folder"}, {"extends: {file: ../other/compose.yaml, service: web}", "outside of the deployment's folder"}},
	"services.*.pid":                          {{"pid: host", "pid:host"}, {"pid: 'container:x'", "is not host"}},
	"services.*.ipc":                          {{"ipc: host", "ipc:host"}, {"ipc: 'container:x'", "is not host"}},
	"services.*.uts":                          {{"uts: host", "uts:host"}},
	"services.*.userns_mode":                  {{"userns_mode: host", "userns_mode:host"}},
	"services.*.devices.[].source":            {{"devices: ['/dev/sda:/dev/x']", "devices"}},
	"services.*.dns":                          {{"dns: 0.0.0.0", "not the unicast address"}}, // for loopback, see TestToleratedFields
	"services.*.env_file.[].path":             {{"env_file: ../blog/x.env", "outside of the deployment's folder"}, {"env_file: /etc/passwd", "outside of the deployment's folder"}},
	"services.*.volumes.[]":                   {{"volumes: ['/:/host']", "bind:/"}, {"volumes: ['/var/run/docker.sock:/s']", "bind:/var/run/docker.sock"}, {"volumes: ['./x/../../blog:/x']", "not a clean path"}, {"volumes: ['blog_data:/x']", "not declared"}},
	"services.*.volumes.[].source":            {{"volumes: [{type: bind, source: /srv/../etc, target: /x}]", "not a clean path"}, {"volumes: [{type: bind, source: /etc, target: /x}]", "bind:/etc"}},
	"services.*.label_file":                   {{"label_file: ../blog/x.env", "outside of the deployment's folder"}, {"label_file: /etc/passwd", "outside of the deployment's folder"}},
	"services.*.gpus.[].device_ids":           {{"gpus: [{device_ids: ['0']}]", "devices"}, {"gpus: all", "devices"}},
	"services.*.gpus.[].driver":               {{"gpus: [{driver: cdi, count: 1}]", "devices"}},
	"services.*.gpus.[].options":              {{"gpus: [{count: 1, options: {a: b}}]", "devices"}},
	"volumes.*.driver_opts":                   {{"volumes: ['v:/v']\nvolumes: {v: {driver_opts: {type: none, o: bind, device: /etc}}}", "bind:/etc"}, {"volumes: ['v:/v']\nvolumes: {v: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: ':/x'}}}", "volume-driver:local"}},
	"configs.*.file":                          {{"configs: [c]\nconfigs: {c: {file: ../blog/jaco.yaml}}", "outside of the deployment's folder"}, {"configs: [c]\nconfigs: {c: {file: /etc/shadow}}", "outside of the deployment's folder"}},
	"services.*.ports.[].published":           ports("53:53", "53:53/udp", "0.0.0.0:53:5353", "[::]:53:53", "[::ffff:0.0.0.0]:53:53", "7000:80", "7080:80", "50-54:50-54", "{target: 1, published: '7000'}"),
	"services.*.logging.driver":               {{"logging: {driver: awslogs}", "logging:awslogs"}, {"logging: {driver: gcplogs}", "logging:gcplogs"}, {"logging: {driver: fluentd}", "logging:fluentd"}},
	"services.*.logging.options.*":            addresses(),
	"networks.*.driver":                       {{"networks: [n]\nnetworks: {n: {driver: host}}", "is not bridge"}, {"networks: [n]\nnetworks: {n: {driver: macvlan}}", "is not bridge"}},
	"networks.*.name":                         {{"networks: [n]\nnetworks: {n: {name: theirs}}", "network:theirs"}, {"networks: [n]\nnetworks: {n: {name: jaco_blog_default}}", "reserved for JACO"}},
	"networks.*.external.name":                {{"networks: [n]\nnetworks: {n: {external: {name: jaco_blog_default}}}", "network:jaco_blog_default"}},
	"volumes.*.external.name":                 {{"volumes: ['v:/v']\nvolumes: {v: {external: {name: jaco_blog_data}}}", "volume:jaco_blog_data"}},
	"services.*.device_cgroup_rules":          {{"device_cgroup_rules: ['b 8:0 rwm']", "devices"}},
	"networks.*.external":                     {{"networks: [n]\nnetworks: {n: {external: true}}", "network:n"}, {"networks: [n]\nnetworks: {n: {external: true, name: jaco_blog_default}}", "network:jaco_blog_default"}},
	"volumes.*.driver":                        {{"volumes: ['v:/v']\nvolumes: {v: {driver: nfs}}", "refused"}},
	"volumes.*.name":                          {{"volumes: ['v:/v']\nvolumes: {v: {name: theirs}}", "volume:theirs"}, {"volumes: ['v:/v']\nvolumes: {v: {name: jaco_blog_data}}", "reserved for JACO"}},
	"volumes.*.external":                      {{"volumes: ['v:/v']\nvolumes: {v: {external: true, name: jaco_blog_data}}", "volume:jaco_blog_data"}},
	"volumes.*.x-jaco-restore.volume":         {{"volumes: ['v:/v']\nvolumes: {v: {x-jaco-restore: {backup: latest, volume: blog/data}}}", "signers who may also approve that deployment"}},
	"volumes.*.x-jaco-from":                   {{"volumes: ['v:/v']\nvolumes: {v: {x-jaco-from: blog/data}}", "signers who may also approve that deployment"}, {"volumes: ['data:/v']\nvolumes: {data: {x-jaco-from: /srv/blog}}", "bind:/srv/blog"}},
	"secrets.*.file":                          {{"secrets: [s]\nsecrets: {s: {file: /etc/shadow}}", "outside of the deployment's folder"}, {"secrets: [s]\nsecrets: {s: {file: ../blog/x.sops.txt}}", "outside of the deployment's folder"}},
	"routes: domain":                          nil, // for another deployment's domain, see TestRouteConflicts
	"routes: listen: 53/tcp":                  {{"53/tcp", "the cluster's DNS server"}},
	"routes: listen: 7000/tcp":                {{"7000/tcp", "jacod"}},
	"routes: listen: 80/tcp":                  {{"80/tcp", "the ingress"}},
	"routes: service: blog":                   nil, // only the file's own services are accepted; see TestWrongRoutes
	"services.*.depends_on.*":                 nil, // only the file's own services
	"services.*.x-jaco-replace-unhealthy":     nil,
	"services.*.x-jaco-drain":                 nil,
	"services.*.deploy.placement.constraints": nil,
}

func ports(all ...string) (out [][2]string) {
	for _, port := range all {
		if port[0] != '{' {
			port = "'" + port + "'"
		}
		out = append(out, [2]string{"ports: [" + port + "]", "belongs to"})
	}
	return out
}

// addresses returns log configurations that would reach the node or the mesh.
func addresses() (out [][2]string) {
	for driver, option := range map[string]string{"syslog": "syslog-address", "gelf": "gelf-address", "fluentd": "fluentd-address", "splunk": "splunk-url", "loki": "loki-url"} {
		for _, to := range []string{
			"tcp://127.0.0.1:514", "udp://localhost:1", "tcp://[::1]:1", "tcp://[::ffff:127.0.0.1]:1", "tcp://0.0.0.0:1", "tcp://:24224", "tcp://10.64.0.17:53",
			"http://169.254.169.254/latest", "unix:///var/run/docker.sock", "unixgram:///dev/log", "tcp://127.1:1", "tcp://2130706433:1", "tcp://0x7f000001:1",
			"tcp://LOCALHOST.:1", "tcp://user@127.0.0.1:1", "tcp://a.localhost:1", "tcp://host.docker.internal:1",
		} {
			out = append(out, [2]string{fmt.Sprintf("logging: {driver: %s, options: {%s: %q}}", driver, option, to), "logging:" + driver})
		}
	}
	for _, more := range []string{
		"{driver: fluentd, options: {fluentd-address: '127.0.0.1:24224'}}", "{driver: fluentd, options: {fluentd-address: 'localhost'}}",
		"{driver: syslog, options: {syslog-address: 'tcp://logs.example.com', syslog-tls-key: /etc/ssl/private/node.pem}}",
	} {
		out = append(out, [2]string{"logging: " + more, "logging:"})
	}
	return out
}

// TestReach checks that no field reaches outside the deployment without a privilege. A new field
// that matches reaching must be added to attempts or within.
func TestReach(t *testing.T) {
	for path, row := range newFieldTable().rows {
		_, tried := attempts[path]
		if row.verdict == honoured && reaching.MatchString(path[strings.LastIndexAny(path, "*]")+1:]) && !tried && within[path] == "" && !strings.HasPrefix(path, "services.*.deploy") && !strings.HasPrefix(path, "services.*.healthcheck") {
			t.Errorf("%s: add the field to attempts, or to within with the reason why it is safe", path)
		}
	}
	for path, all := range attempts {
		for _, try := range all {
			text, overlay := "services:\n  web:\n    image: web:1\n    "+try[0]+"\n", ""
			if strings.HasPrefix(path, "routes:") {
				text, overlay = "services: {web: {image: web}}\n", "routes: [{listen: "+try[0]+", service: web, port: 1}]\n"
			}
			fsys := files("compose.yaml", text)
			if overlay != "" {
				fsys = files("compose.yaml", text, OverlayFile, overlay)
			}
			if _, err := CompileWith(fsys, "shop", "deployments/shop", Options{}); err == nil || !strings.Contains(err.Error(), try[1]) {
				t.Errorf("%s: %s: %v, want %q", path, try[0], err, try[1])
			}
		}
	}
}

// TestInReach checks that external log servers and unreserved ports need no privilege.
func TestInReach(t *testing.T) {
	for _, lines := range []string{
		"logging: {driver: syslog}", "logging: {driver: journald, options: {tag: '/x'}}", "logging: {driver: gelf, options: {gelf-address: 'udp://logs.example.com:12201'}}",
		"logging: {driver: fluentd, options: {fluentd-address: 'fluentd.example.com:24224', tag: a/b}}", "logging: {options: {max-size: 1m}}",
		"logging: {driver: splunk, options: {splunk-url: 'https://192.0.2.7:8088', splunk-token: x}}",
		"ports: ['5353:53/udp', '7000:1/udp', '8053:53', '51820:1']", "ports: ['192.0.2.1:53:53', '192.0.2.1:53:53/udp', '51820:1/udp']",
	} {
		if _, err := compose("services:\n  web:\n    image: web:1\n    " + lines + "\n"); err != nil {
			t.Errorf("%s: %v", lines, err)
		}
	}
}

// TestForbiddenStillCompiles checks that a revision which an earlier version accepted compiles
// ungated, although Gate always refuses it.
func TestForbiddenStillCompiles(t *testing.T) {
	fsys := files("compose.yaml", "services: {web: {image: web, ports: ['53:53/udp']}}\n", OverlayFile, "routes: [{listen: 53/tcp, service: web, port: 1}]\n")
	d, err := CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Gate(Options{Privileges: []string{forbidden}}); err == nil || strings.Contains(err.Error(), "allow") {
		t.Errorf("allowed by name: %v", err)
	}
}

// TestIngressPorts covers conflicts between published ports and the ingress, and reserved domains.
func TestIngressPorts(t *testing.T) {
	of := func(name, ports, routes string) *Deployment {
		d, err := Compile(files("compose.yaml", "services: {web: {image: web, ports: ["+ports+"]}}\n", OverlayFile, "routes: ["+routes+"]\n"), name, "deployments/"+name)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	const domain, tcp = "{domain: a.example.com, service: web, port: 1}", "{listen: 5432/tcp, service: web, port: 1}"
	publishes, serves := of("publishes", "'80:80'", ""), of("serves", "", domain)
	hooks := Cluster{Ingress: &Ingress{WebhookDomain: "a.example.com"}}
	for _, test := range []struct {
		name         string
		active, next map[string]*Deployment
		terms        Terms
		refused      string // the refused deployment; why is a part of its problem
		why          string
	}{
		{"a route while 80 is published", setOf(publishes), setOf(serves), Terms{}, "serves", "publishes publishes it (services.web.ports)"},
		{"publishing 80 while there are routes", setOf(serves), setOf(publishes), Terms{}, "publishes", "host port 80/tcp belongs to the ingress"},
		{"both are new", nil, setOf(publishes, serves), Terms{Rank: map[string]int{"publishes": 2, "serves": 1}}, "publishes", "for a route of deployment serves (deployments/serves/jaco.yaml:1)"},
		{"both are there", setOf(publishes, serves), setOf(publishes, serves), Terms{}, "", ""},
		{"the ingress is elsewhere", setOf(publishes), setOf(serves), Terms{Cluster: Cluster{Nodes: map[string]NodeSettings{"n1": {Ingress: new(bool)}}}}, "", ""},
		{"the cluster's domain", nil, setOf(serves), Terms{Cluster: hooks}, "serves", "deployments/serves/jaco.yaml:1: routes: refused: the domain \"a.example.com\" belongs to the cluster"},
		{"the cluster's domain, later", setOf(serves), setOf(serves), Terms{Cluster: hooks}, "", ""},
		{"the dashboard's domain", nil, setOf(serves), Terms{Cluster: Cluster{Ingress: &Ingress{Dashboard: &Dashboard{Domain: "a.example.com"}}}}, "serves", "as dashboard.domain"},
		{"in one deployment", nil, setOf(of("both", "'443:443'", domain)), Terms{}, "both", "of this deployment"},
		{"a route beside one's own port", setOf(of("both", "'80:80'", "")), setOf(of("both", "'80:80'", domain)), Terms{}, "both", "this deployment publishes it (services.web.ports)"},
		{"one's own port beside a route", setOf(of("both", "", domain)), setOf(of("both", "'80:80'", domain)), Terms{}, "both", "of this deployment"},
		{"the port of a route", setOf(of("db", "'5432:5432'", "")), setOf(of("serves", "", tcp)), Terms{}, "serves", "the ingress would listen on port 5432/tcp"},
		{"HTTP/3", setOf(serves), setOf(of("quic", "'443:443/udp'", "")), Terms{}, "quic", "443/udp"},
		{"two that publish", setOf(publishes), setOf(of("more", "'80:80'", "")), Terms{}, "", ""},
		{"other ports", setOf(serves), setOf(of("more", "'8080:80', '80'", "")), Terms{}, "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := Conflicts(test.active, test.next, test.terms)
			if test.refused == "" && len(got) == 0 {
				return
			}
			if len(got) != 1 || !strings.Contains(got[test.refused].Error(), test.why) {
				t.Errorf("refused %v, want %s: %s", got, test.refused, test.why)
			}
		})
	}
	if !slices.ContainsFunc(publishes.Services[0].Container.Ports, func(p Port) bool { return p.Host == 80 }) {
		t.Error("80 is not published at all")
	}
}
