package desired

import (
	"errors"
	"strings"
	"testing"
)

// FuzzParseCluster checks that any input yields either printable Problems, or settings that satisfy
// the invariants which other packages rely on.
func FuzzParseCluster(f *testing.F) {
	for _, test := range clusterTests {
		f.Add(test.text)
	}
	for _, test := range notificationTests {
		f.Add(test.text)
	}
	f.Add("dashboard: {domain: status.example.com, allow: [10.0.0.0/8, \"::1\"], login: token, tls: internal}")
	f.Add(dnsZonesExample)
	f.Fuzz(func(t *testing.T, text string) {
		cluster, err := ParseCluster([]byte(text))
		if (cluster == nil) != (err != nil) {
			t.Fatalf("got cluster %v and error %v, want exactly one", cluster, err)
		}
		if err != nil {
			if !errors.As(err, new(Problems)) || strings.ContainsRune(strings.ReplaceAll(err.Error(), "\n", ""), 0x1b) {
				t.Fatalf("error %q", err)
			}
			return
		}
		if cluster.Ingress != nil && cluster.Ingress.Dashboard != nil {
			if d := cluster.Ingress.Dashboard; d.Domain == "" || d.Login != LoginToken || d.TLS != TLSAuto && d.TLS != TLSInternal {
				t.Errorf("dashboard %+v", d)
			}
		}
		checkDNSZones(t, cluster.Ingress.DNSZones())
		n := cluster.Notifications
		if n == nil {
			return
		}
		secret := func(text string) {
			if !IsEncrypted(text) && !secretName.MatchString(text) {
				t.Errorf("secret %q", text)
			}
		}
		if s := n.Statuses; s != nil {
			if s.Forge == "" || s.Repository == "" || CheckEndpoint(s.API, s.Insecure) != nil || s.Link != "" && CheckEndpoint(s.Link, true) != nil {
				t.Errorf("statuses %+v", s)
			}
			secret(s.Token)
		}
		for _, c := range n.Channels {
			if (c.URL == "") == (c.URLSecret == "") || c.URL != "" && CheckEndpoint(c.URL, c.Insecure) != nil {
				t.Errorf("channel %+v", c)
			}
			if c.Type == "" || (len(c.Events) == 0) != (c.Type == HeartbeatChannel) {
				t.Errorf("channel %+v", c)
			}
			if c.URLSecret != "" {
				secret(c.URLSecret)
			}
			if (c.Secret == "") != (c.Type != WebhookChannel) {
				t.Errorf("channel %+v", c)
			} else if c.Secret != "" {
				secret(c.Secret)
			}
		}
	})
}
