package desired

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestParseIngress(t *testing.T) {
	yes, no := true, false
	for _, test := range []struct {
		name, text string
		want       *Cluster
		problems   string
	}{
		{
			name: "everything",
			text: "nodes: {n: {ingress: true}, m: {ingress: false}, o: {}}\ningress:\n" +
				"  acme: {email: ops@example.com, ca: \"https://ca.example.com:14000/dir\", enabled: false,\n" +
				"    staging_first: \"https://ca.example.com:14000/staging\", eab: {key_id: kid-1, mac_key: acme-mac}}\n  webhook_domain: Hook.example.com\n",
			want: &Cluster{
				Nodes: map[string]NodeSettings{"n": {Ingress: &yes}, "m": {Ingress: &no}, "o": {}},
				Ingress: &Ingress{
					ACME: ACME{Email: "ops@example.com", CA: "https://ca.example.com:14000/dir", Disabled: true, StagingFirst: &yes,
						Staging: "https://ca.example.com:14000/staging", EAB: &EAB{KeyID: "kid-1", MACKey: "acme-mac"}},
					WebhookDomain: "hook.example.com",
				},
			},
		},
		{name: "defaults", text: "ingress: {acme: {enabled: true}}", want: &Cluster{Ingress: &Ingress{}}},
		{name: "staging never", text: "ingress: {acme: {staging_first: false}}", want: &Cluster{Ingress: &Ingress{ACME: ACME{StagingFirst: &no}}}},
		{
			name: "wrong values",
			text: `nodes: {n: {ingress: "yes"}}
ingress:
  acme:
    email: Ops <ops@example.com>
    ca: http://ca.example.com/dir
    enabled: 1
    staging_first: first
    eab: {}
  webhook_domain: "*.example.com"
`,
			problems: `cluster.yaml:1: nodes.n.ingress: must be true or false
cluster.yaml:4: ingress.acme.email: "Ops <ops@example.com>" is not an email address such as ops@example.com
cluster.yaml:5: ingress.acme.ca: "http://ca.example.com/dir" is not the https URL of an ACME directory
cluster.yaml:6: ingress.acme.enabled: must be true or false
cluster.yaml:7: ingress.acme.staging_first: must be true or false
cluster.yaml:8: ingress.acme.eab.key_id: must be set
cluster.yaml:8: ingress.acme.eab.mac_key: must be set
cluster.yaml:9: ingress.webhook_domain: "*.example.com" is a wildcard; use a single domain`,
		},
		{
			name: "unknown staging directory",
			text: "ingress:\n  acme:\n    ca: https://ca.example.com/dir\n    staging_first: true\n    eab: {key_id: a b, mac_key: 's3cret in clear'}\n",
			problems: `cluster.yaml:4: ingress.acme.staging_first: the staging directory of "https://ca.example.com/dir" is not known: write its URL instead of true
cluster.yaml:5: ingress.acme.eab.key_id: "a b" is not a valid key identifier
cluster.yaml:5: ingress.acme.eab.mac_key: must be an armored age file (the output of jaco bootstrap secret cluster), or a name from secret_files in jacod.yaml (lower-case letters, digits and dashes); if you committed a plaintext secret, rotate it, because it stays in the git history`,
		},
		{
			name: "more wrong values",
			text: "ingress:\n  acme: {email: ops, ca: \"https://me:secret@ca.example.com/dir\"}\n  webhook_domain: https://example.com/hook\n",
			problems: `cluster.yaml:2: ingress.acme.ca: must not contain a user name, password or fragment; do not store credentials for the CA in the repository
cluster.yaml:2: ingress.acme.email: "ops" is not an email address such as ops@example.com
cluster.yaml:3: ingress.webhook_domain: "https://example.com/hook" is a URL; write only the domain, without scheme or path`,
		},
		{
			name:     "wrong types",
			text:     "ingress:\n  acme: [a]\n  webhook_domain: 5\n  domains: []\nnodes: {n: {ingress: }}",
			problems: "cluster.yaml:2: ingress.acme: must be a mapping\ncluster.yaml:3: ingress.webhook_domain: must be a non-empty string\ncluster.yaml:4: ingress.domains: unknown field\ncluster.yaml:5: nodes.n.ingress: must be true or false",
		},
		{
			name: "trusted proxies", text: "ingress: {trusted_proxies: [192.0.2.1, 10.0.0.0/8]}",
			want: &Cluster{Ingress: &Ingress{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("192.0.2.1/32")}}},
		},
		{
			name: "wrong trusted proxies", text: "ingress:\n  trusted_proxies: [10.0.0.1/8, proxy.example.com]",
			problems: "cluster.yaml:2: ingress.trusted_proxies[0]: \"10.0.0.1/8\" has host bits set; write 10.0.0.0/8\n" +
				"cluster.yaml:2: ingress.trusted_proxies[1]: \"proxy.example.com\" is neither an address nor a prefix such as 10.0.0.0/8",
		},
		{
			name: "load balancers and login cookies", text: "ingress: {proxy_protocol_from: [192.0.2.1], login_cookies: {'_proxy*': [proxy.sso--staging]}}",
			want: &Cluster{Ingress: &Ingress{
				ProxyProtocolFrom: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}, LoginCookies: LoginCookies{{"_proxy*", []string{"proxy.sso--staging"}}},
			}},
		},
		{
			name: "wrong login cookie", text: "ingress: {login_cookies: {session: [authelia]}}",
			problems: `cluster.yaml:1: ingress.login_cookies.session[0]: "authelia" is not of the form SERVICE.DEPLOYMENT`,
		},
		{name: "no mapping", text: "ingress: true", problems: "cluster.yaml:1: ingress: must be a mapping"},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, err := ParseCluster([]byte(test.text))
			if diff := cmp.Diff(test.want, got, cmpopts.EquateComparable(netip.Prefix{})); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(test.problems, errText(err)); diff != "" {
				t.Errorf("error (-want +got):\n%s", diff)
			}
		})
	}
}

func TestStagingCA(t *testing.T) {
	yes, no := true, false
	for _, test := range []struct {
		acme ACME
		want string
	}{
		{ACME{}, letsEncryptStaging},
		{ACME{CA: letsEncrypt, StagingFirst: &yes}, letsEncryptStaging},
		{ACME{StagingFirst: &no}, ""},
		{ACME{CA: "https://ca.example.com/dir"}, ""},
		{ACME{CA: "https://ca.example.com/dir", StagingFirst: &yes, Staging: "https://ca.example.com/staging"}, "https://ca.example.com/staging"},
		{ACME{StagingFirst: &yes, Staging: "https://ca.example.com/staging"}, "https://ca.example.com/staging"},
	} {
		if got := test.acme.StagingCA(); got != test.want {
			t.Errorf("%+v: %q, want %q", test.acme, got, test.want)
		}
	}
}

func TestIngressNode(t *testing.T) {
	yes, no := true, false
	for _, test := range []struct {
		name  string
		nodes map[string]NodeSettings
		want  []string
	}{
		{"nothing said", nil, []string{"a", "b", "c"}},
		{"said of one", map[string]NodeSettings{"a": {Ingress: &yes}, "c": {}}, []string{"a"}},
		{"one taken out", map[string]NodeSettings{"a": {Ingress: &no}}, []string{"b", "c"}},
		{"both", map[string]NodeSettings{"a": {Ingress: &no}, "b": {Ingress: &yes}}, []string{"b"}},
	} {
		cluster := &Cluster{Nodes: test.nodes}
		var got []string
		for _, name := range []string{"a", "b", "c"} {
			if cluster.IngressNode(name) {
				got = append(got, name)
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}
