package show

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestRenderCertificates(t *testing.T) {
	until := time.Date(2026, 6, 1, 8, 12, 44, 0, time.UTC)
	for _, test := range []struct {
		certificates []status.Certificate
		want         string
	}{
		{nil, "No certificates. Routes with TLS get them automatically (docs/network/certificates.md).\n"},
		{[]status.Certificate{
			{Domain: "new.example.com", State: status.CertificateFailing, Reason: "no such host"},
			{Domain: "shop.example.com", Issuer: "Let's Encrypt R11", NotAfter: &until, State: status.CertificateValid},
		}, `DOMAIN            STATE    EXPIRES              ISSUER             REASON
new.example.com   failing  -                    -                  no such host
shop.example.com  valid    2026-06-01 08:12:44  Let's Encrypt R11  -
`},
	} {
		var out bytes.Buffer
		if err := renderCertificates(&out, &status.Status{Certificates: test.certificates}, false); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(test.want, out.String()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
