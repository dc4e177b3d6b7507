package status

import (
	"time"
)

// Certificate is one certificate of the ingress.
type Certificate struct {
	Domain   string     `json:"domain"`
	Issuer   string     `json:"issuer"`    // "" if there is no certificate
	NotAfter *time.Time `json:"not_after"` // null if there is no certificate, or it is user-supplied and not about to expire
	State    string     `json:"state"`     // valid | pending | failing | expiring | expired | own
	Reason   string     `json:"reason"`    // why the last order failed, and when the next is due
	Code     Code       `json:"code,omitempty"`
	Root     string     `json:"root"` // PEM root of the internal issuer, for clients to trust; "" for other issuers
}

// The values of Certificate.State.
const (
	// CertificateValid means that the certificate exists and its renewal is not overdue.
	CertificateValid = "valid"
	// CertificatePending means that there is no certificate yet, and no order has failed.
	CertificatePending = "pending"
	// CertificateFailing means that there is no certificate yet because an order failed.
	CertificateFailing = "failing"
	// CertificateExpiring means that the renewal is overdue; see RenewalDeadline.
	CertificateExpiring = "expiring"
	CertificateExpired  = "expired"
	// CertificateOwn means that the user supplies the certificate as a secret. JACO does not renew
	// it.
	CertificateOwn = "own"
)

// RenewalDeadline returns the time from which a certificate's renewal counts as overdue. Renewal is
// due when a third of the lifetime is left. Half of that third is a grace period for temporary
// failures.
func RenewalDeadline(notBefore, notAfter time.Time) time.Time {
	return notAfter.Add(-notAfter.Sub(notBefore) / 6)
}
