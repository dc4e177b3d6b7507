package status

import (
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// firstOrderTimeout is how long after a deployment has converged the order of its first certificate counts as progress.
const firstOrderTimeout = 2 * time.Minute

// addMissingCertificates marks the routes for which no client can complete a TLS handshake. It skips the routes
// that have no replica to serve.
func (f routeFaults) addMissingCertificates(in Input, routes []Route, certificates []Certificate) {
	byDomain := make(map[string]*Certificate, len(certificates))
	for i := range certificates {
		byDomain[certificates[i].Domain] = &certificates[i]
	}
	settings := in.View.Cluster.Ingress
	hasProxy := settings != nil && len(settings.TrustedProxies) > 0
	for i := range routes {
		r := &routes[i]
		c := byDomain[r.Domain]
		_, parent, _ := strings.Cut(r.Domain, ".")
		needsCertificate := c != nil && r.TLS != string(desired.TLSOff) && r.Code != CodeNoEndpoint
		if !needsCertificate || c.isUsable() || byDomain["*."+parent].isUsable() {
			continue
		}
		reason := cluster.WithReason("the domain has no valid certificate", c.Reason)
		recorded, _ := in.Snapshot.DeploymentStatus(r.Deployment)
		isRecent := recorded.ConvergedAt.IsZero() || in.Now.Sub(recorded.ConvergedAt) < firstOrderTimeout
		switch {
		case hasProxy:
			f.uncertainCertificates[r.Deployment] = r.describe("clients are served only if a trusted proxy terminates TLS, because " + reason)
		case c.State == CertificatePending && c.Reason == "" && isRecent:
			reason = "its certificate is being ordered"
			f.awaitedCertificates[r.Deployment] = r.describe(reason)
		default:
			f.add(r.Deployment, CodeNoCertificate, r.describe(reason))
		}
		r.Ready = false
		r.addCause(CodeNoCertificate, reason)
	}
}

// isUsable reports whether clients accept the certificate, which may be nil.
func (c *Certificate) isUsable() bool {
	return c != nil && (c.State == CertificateValid || c.State == CertificateExpiring || c.State == CertificateOwn)
}

func certificateProblem(reason string) Problem {
	return Problem{
		Summary: "clients cannot connect with HTTPS",
		Details: []string{reason},
		Steps:   []Step{{Text: "To see all certificates", Command: "jaco status certs"}},
	}
}
