package main

import (
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
)

// renderCertificates prints the certificates of the routes' domains.
func renderCertificates(out io.Writer, st *status.Status, _ bool) error {
	if len(st.Certificates) == 0 {
		_, err := fmt.Fprintln(out, "No certificates. Routes with TLS get them automatically (docs/network/certificates.md).")
		return err
	}
	t := newTable(out, "DOMAIN", "STATE", "EXPIRES", "ISSUER", "REASON")
	for i := range st.Certificates {
		c := &st.Certificates[i]
		expires := "-"
		if c.NotAfter != nil {
			expires = c.NotAfter.UTC().Format(time.DateTime)
		}
		t.add(textCell(c.Domain), certificateCell(c.State), textCell(expires), textCell(c.Issuer), t.reason(c.Domain, c.Reason))
	}
	return t.flush()
}

func certificateCell(state string) cell {
	switch state {
	case status.CertificateValid, status.CertificateOwn:
		return cell{state, green}
	case status.CertificatePending, status.CertificateExpiring:
		return cell{state, yellow}
	default:
		return cell{state, red}
	}
}
