package desired

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var sumA, sumB = strings.Repeat("a", 64), strings.Repeat("0b", 32)

var clusterTests = []struct {
	name, text string
	want       *Cluster
	problems   string // the error, one problem per line
}{
	{name: "empty", want: &Cluster{}},
	{name: "comment only", text: "# nothing\n", want: &Cluster{}},
	{
		name: "everything",
		text: "nodes:\n  node-1: {labels: {zone: eu, ssd: true, rack: 5}}\n  node-2: {}\n" +
			"  node-3: {availability: removed}\n  node-4: {availability: active, labels: {a: b}}\n" +
			"  node-5: {availability: pause}\n  node-6: {availability: drain}\nsync: {interval: 1m}\n",
		want: &Cluster{
			SyncInterval: time.Minute,
			Nodes: map[string]NodeSettings{
				"node-1": {Labels: map[string]string{"zone": "eu", "ssd": "true", "rack": "5"}},
				"node-2": {},
				"node-3": {Availability: NodeRemoved},
				"node-4": {Availability: NodeActive, Labels: map[string]string{"a": "b"}},
				"node-5": {Availability: NodePause},
				"node-6": {Availability: NodeDrain},
			},
		},
	},
	{name: "prune", text: "prune: {max_deployments: 5}", want: &Cluster{MaxPrune: 5}},
	{name: "rebalance off", text: "rebalance: false", want: &Cluster{NoRebalance: true}},
	{name: "shared paths", text: "shared_paths: [/mnt/a, /mnt/b]", want: &Cluster{SharedPaths: []string{"/mnt/a", "/mnt/b"}}},
	{
		name: "a shared path is a pattern", text: "shared_paths: [/mnt/**]",
		problems: `cluster.yaml:1: shared_paths: "/mnt/**" is not a clean absolute path such as /mnt/shared; an entry includes all paths inside it`,
	},
	{name: "rebalance on", text: "rebalance: true", want: &Cluster{}},
	{
		name: "upgrade", text: "upgrade: {version: v1.5.0, url: \"https://example.com/v1.5.0/jacod-{arch}\", sha256: {amd64: " + sumA + ", arm64: " + sumB + "}}",
		want: &Cluster{Upgrade: &Upgrade{Version: "v1.5.0", URL: "https://example.com/v1.5.0/jacod-{arch}", SHA256: map[string]string{"amd64": sumA, "arm64": sumB}}},
	},
	{
		name: "upgrade over http", text: "upgrade: {version: v1.5.0, url: \"http://10.0.0.1/jacod\", insecure: true, sha256: {amd64: " + sumA + "}}",
		want: &Cluster{Upgrade: &Upgrade{Version: "v1.5.0", URL: "http://10.0.0.1/jacod", Insecure: true, SHA256: map[string]string{"amd64": sumA}}},
	},
	{
		name: "invalid upgrade",
		text: "upgrade:\n  version: ../v1\n  url: http://example.com/jacod\n  sha256:\n    amd64: abc\n    ARM: " + sumA + "\n    arm64: " + sumA + "\n    riscv64: " + sumB + "\n  when: now\n",
		problems: `cluster.yaml:2: upgrade.version: "../v1" is not a version such as v1.5.0
cluster.yaml:3: upgrade.url: must be https, because http is not encrypted; set insecure: true to allow http
cluster.yaml:3: upgrade.url: must have {arch} as a placeholder for the architecture, because sha256 lists several
cluster.yaml:5: upgrade.sha256.amd64: must be the binary's SHA-256, as 64 lower-case hexadecimal digits
cluster.yaml:6: upgrade.sha256.ARM: is not an architecture such as amd64
cluster.yaml:9: upgrade.when: unknown field`,
	},
	{name: "rebalance is not a boolean", text: "rebalance: 0", problems: "cluster.yaml:1: rebalance: must be true or false"},
	{name: "networks", text: "networks:\n  proxy:\n  back: {internal: true}", want: &Cluster{Networks: []SharedNetwork{{"back", true}, {"proxy", false}}}},
	{
		name: "invalid networks", text: "networks:\n  bridge: {}\n  jaco_shop_default: {}\n  a b: {}\n  c: {driver: x}",
		problems: `cluster.yaml:2: networks.bridge: the name is reserved by Docker or JACO; choose another name
cluster.yaml:3: networks.jaco_shop_default: the name is reserved by Docker or JACO; choose another name
cluster.yaml:4: networks.a b: invalid network name: use at most 200 letters, digits, . _ and -
cluster.yaml:5: networks.c.driver: unknown field`,
	},
	{name: "networks as a list", text: "networks: [proxy]", problems: "cluster.yaml:1: networks: must be a mapping of network names"},
	{name: "least interval", text: "sync: {interval: 5s}", want: &Cluster{SyncInterval: 5 * time.Second}},
	{name: "most interval", text: "sync: {interval: 1h}", want: &Cluster{SyncInterval: time.Hour}},
	{name: "interval too short", text: "sync: {interval: 4s}", problems: "cluster.yaml:1: sync.interval: 4s is not between 5s and 1h0m0s"},
	{name: "interval too long", text: "sync:\n  interval: 61m", problems: "cluster.yaml:2: sync.interval: 1h1m0s is not between 5s and 1h0m0s"},
	{name: "interval no duration", text: "sync: {interval: soon}", problems: `cluster.yaml:1: sync.interval: "soon" is not a duration such as 30s`},
	{name: "interval a number", text: "sync: {interval: 30}", problems: `cluster.yaml:1: sync.interval: "30" is not a duration such as 30s`},
	{
		name: "not yet",
		text: `
registries: {}
sync: {windows: []}
rollout: {}
placement: {}
# a comment
upgrade: {}
prune: {max_deployments: 0}
`,
		problems: `cluster.yaml:3: not supported yet: sync.windows
cluster.yaml:4: not supported yet: rollout
cluster.yaml:5: not supported yet: placement
cluster.yaml:7: upgrade.sha256: must be set
cluster.yaml:7: upgrade.url: must be set
cluster.yaml:7: upgrade.version: must be set
cluster.yaml:8: prune.max_deployments: must be a whole number from 1 to 10000`,
	},
	{
		name: "bad availability",
		text: "nodes:\n  n: {availability: gone}\n  m:\n    availability: [removed]\n  o: {availability: }\n  p: {availability: Removed}\n",
		problems: `cluster.yaml:2: nodes.n.availability: "gone" is not active, pause, drain or removed
cluster.yaml:4: nodes.m.availability: must be a non-empty string
cluster.yaml:5: nodes.o.availability: must be a non-empty string
cluster.yaml:6: nodes.p.availability: "Removed" is not active, pause, drain or removed`,
	},
	{
		name: "unknown fields",
		text: "nods: {}\nnodes:\n  n: {label: {}}\nsync: {intervall: 1s}\n",
		problems: `cluster.yaml:1: nods: unknown field
cluster.yaml:3: nodes.n.label: unknown field
cluster.yaml:4: sync.intervall: unknown field`,
	},
	{
		name: "wrong types",
		text: "nodes: [a]\nsync: 5\n",
		problems: `cluster.yaml:1: nodes: must be a mapping of node names
cluster.yaml:2: sync: must be a mapping`,
	},
	{
		name: "bad labels",
		text: "nodes:\n  n:\n    labels:\n      a b: x\n      empty: \"\"\n      none:\n      list: [x]\n      spaced: \"a b\"\n  \"bad name\": {}\n  m: {labels: 5}\n  o:\n",
		problems: `cluster.yaml:4: nodes.n.labels.a b: invalid label name: use at most 63 letters, digits, . _ / and -
cluster.yaml:5: nodes.n.labels.empty: a label's value must be a string of 1 to 255 characters without spaces
cluster.yaml:6: nodes.n.labels.none: a label's value must be a string of 1 to 255 characters without spaces
cluster.yaml:7: nodes.n.labels.list: a label's value must be a string of 1 to 255 characters without spaces
cluster.yaml:8: nodes.n.labels.spaced: a label's value must be a string of 1 to 255 characters without spaces
cluster.yaml:9: nodes.bad name: not a node name
cluster.yaml:10: nodes.m.labels: must be a mapping
cluster.yaml:11: nodes.o: must be a mapping`,
	},
	{name: "not YAML", text: "nodes: [", problems: "cluster.yaml:1: not readable as YAML: did not find expected node content"},
	{name: "two documents", text: "nodes: {}\n---\nnodes: {}\n", problems: "cluster.yaml:2: more than one YAML document in the file"},
	{name: "too deep", text: "nodes: " + strings.Repeat("[", 40) + strings.Repeat("]", 40), problems: "cluster.yaml:1: nested deeper than the limit of 32"},
}

func TestParseCluster(t *testing.T) {
	for _, test := range clusterTests {
		t.Run(test.name, func(t *testing.T) {
			got, err := ParseCluster([]byte(test.text))
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(test.problems, errText(err)); diff != "" {
				t.Errorf("error (-want +got):\n%s", diff)
			}
			if err != nil && !errors.As(err, new(Problems)) {
				t.Errorf("error of type %T", err)
			}
		})
	}
}
