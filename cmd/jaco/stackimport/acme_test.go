package stackimport

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestACMEAccountIsCopied(t *testing.T) {
	const ca = "https://ca.example.com/directory"
	files := map[string]string{"proxy/compose.yaml": proxyFiles("--certificatesresolvers.a.acme.email=ops@example.com, '--certificatesresolvers.a.acme.caServer=" + ca + "'")}
	for before, wantEmail := range map[string]string{
		"": "ops@example.com", "ingress:\n  trusted_proxies: [192.0.2.1]\n": "ops@example.com", "ingress:\n  acme: {email: own@example.com}\n": "own@example.com",
	} {
		result, text := importHost(t, files, Options{Fleet: fstest.MapFS{desired.ClusterFile: {Data: []byte(before)}}})
		settings := rig.Must[*desired.Cluster](t)(desired.ParseCluster(result.Files[desired.ClusterFile].Data))
		if acme := settings.Ingress.ACME; acme.Email != wantEmail || (acme.CA == ca) != (wantEmail == "ops@example.com") || !strings.Contains(text, ca) {
			t.Errorf("with %q, the account is %+v:\n%s", before, acme, text)
		}
	}
}
