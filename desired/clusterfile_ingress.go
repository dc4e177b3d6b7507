package desired

import (
	"net/mail"
	"net/netip"
	"net/url"
	"strings"
	"unicode"
)

// Ingress holds the ingress settings of cluster.yaml. Its JSON encoding is part of
// edgestate.State, so fields may be added but never renamed.
type Ingress struct {
	ACME ACME `json:"acme,omitzero"`
	// WebhookDomain, if set, is the domain on which ingress nodes forward the git host's push
	// webhooks to the cluster. It has the form of Route.Domain, but cannot be a wildcard.
	WebhookDomain string `json:"webhook_domain,omitempty"`
	// WebhookSecret authenticates those webhooks. It is an armored age file, the name of a secret file on the
	// nodes (see IsEncrypted), or "".
	WebhookSecret string `json:"webhook_secret,omitempty"`
	// TrustedProxies lists the proxies in front of the ingress that are trusted to report the
	// client's address. It is sorted.
	TrustedProxies []netip.Prefix `json:"trusted_proxies,omitempty"`
	// ProxyProtocolFrom lists the load balancers that begin each TCP connection with a PROXY header. It
	// is sorted.
	ProxyProtocolFrom []netip.Prefix `json:"proxy_protocol_from,omitempty"`
	// LoginCookies lists the cookies of auth services, which other services must not receive.
	LoginCookies LoginCookies `json:"login_cookies,omitempty"`
	// OIDC is nil if the cluster has no issuer for logins. In cluster.yaml it is a top-level section.
	OIDC *OIDC `json:"oidc,omitempty"`
	// Dashboard is nil if the ingress does not serve the dashboard. In cluster.yaml it is a
	// top-level section.
	Dashboard *Dashboard `json:"dashboard,omitempty"`
}

// Secrets maps each secret that ingress nodes need to the field of cluster.yaml that holds it. The
// receiver may be nil.
func (i *Ingress) Secrets() map[string]string {
	secrets := map[string]string{}
	if i == nil {
		return secrets
	}
	if i.ACME.EAB != nil {
		secrets[i.ACME.EAB.MACKey] = "ingress.acme.eab.mac_key"
	}
	for _, zone := range i.ACME.DNS {
		secrets[zone.Secret()] = "ingress.acme.dns." + zone.Name
	}
	if i.OIDC != nil {
		secrets[i.OIDC.ClientSecret] = "oidc.client_secret"
	}
	if i.WebhookSecret != "" {
		secrets[i.WebhookSecret] = "ingress.webhook_secret"
	}
	return secrets
}

// ACME configures the CA that issues certificates for `tls: auto`.
type ACME struct {
	// Email is the optional contact address of the ACME account.
	Email string `json:"email,omitempty"`
	// CA is the https URL of the ACME directory. "" selects Let's Encrypt.
	CA string `json:"ca,omitempty"`
	// Disabled stops certificate orders (enabled: false). Routes with `tls: auto` keep their
	// existing certificates.
	Disabled bool `json:"disabled,omitempty"`
	// StagingFirst requires the ingress to obtain a staging certificate for a domain before it
	// orders a production certificate. If the field is nil, staging is required only for Let's
	// Encrypt, whose staging directory is known.
	StagingFirst *bool `json:"staging_first,omitempty"`
	// Staging is the https URL of the staging directory. It may be empty for Let's Encrypt.
	Staging string `json:"staging,omitempty"`
	// EAB, if set, binds the ACME account to an existing account at the CA.
	EAB *EAB `json:"eab,omitempty"`
	// DNS lists the zones whose domains use the DNS-01 challenge.
	DNS DNSZones `json:"dns,omitempty"`
}

// EAB is an external account binding (RFC 8555, 7.3.4).
type EAB struct {
	KeyID string `json:"key_id"`
	// MACKey is the base64url-encoded HMAC key, given either as an armored age file or as the name
	// of a secret file on the nodes (see IsEncrypted).
	MACKey string `json:"mac_key"`
}

// The directories of Let's Encrypt.
const (
	letsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	letsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// StagingCA returns the URL of the staging ACME directory, which must issue a certificate for a new
// domain before the production CA does. It returns "" if no staging step applies.
func (a *ACME) StagingCA() string {
	switch {
	case a.StagingFirst != nil && !*a.StagingFirst:
		return ""
	case a.Staging == "" && (a.CA == "" || a.CA == letsEncrypt):
		return letsEncryptStaging
	}
	return a.Staging
}

// IngressNode reports whether a node serves routes. An explicit ingress setting on the node always
// applies. A node without the setting serves routes only if no other node has ingress: true.
func (c *Cluster) IngressNode(name string) bool {
	if wish := c.Nodes[name].Ingress; wish != nil {
		return *wish
	}
	for _, node := range c.Nodes {
		if node.Ingress != nil && *node.Ingress {
			return false
		}
	}
	return true
}

// selectsIngressNodes reports whether any node has an explicit ingress setting.
func (c *Cluster) selectsIngressNodes() bool {
	for _, node := range c.Nodes {
		if node.Ingress != nil {
			return true
		}
	}
	return false
}

func readIngress(v *value, name string, rep *report) *Ingress {
	ingress := &Ingress{}
	rep.fields(v, name, map[string]func(entry, string){
		"acme": func(e entry, name string) { readACME(e.value, name, &ingress.ACME, rep) },
		"webhook_domain": func(e entry, name string) {
			ingress.WebhookDomain = readDomain(e.value, name, rep)
			if strings.HasPrefix(ingress.WebhookDomain, "*") {
				rep.addf(e.value.line, name, "%s is a wildcard; use a single domain", quoted(ingress.WebhookDomain))
			}
		},
		"webhook_secret":  func(e entry, name string) { ingress.WebhookSecret = readSecret(e.value, name, rep) },
		"trusted_proxies": func(e entry, name string) { ingress.TrustedProxies = readPrefixes(e.value, name, rep) },
		"proxy_protocol_from": func(e entry, name string) {
			rep.refuseIfLegacy(e.line, name)
			ingress.ProxyProtocolFrom = readPrefixes(e.value, name, rep)
		},
		"login_cookies": func(e entry, name string) {
			rep.refuseIfLegacy(e.line, name)
			ingress.LoginCookies = readLoginCookies(e.value, name, rep)
		},
	})
	return ingress
}

func readACME(v *value, name string, acme *ACME, rep *report) {
	rep.fields(v, name, map[string]func(entry, string){
		"email": func(e entry, name string) {
			text, ok := rep.text(e.value, name)
			if address, err := mail.ParseAddress(text); ok && (err != nil || address.Address != text) {
				rep.addf(e.value.line, name, "%s is not an email address such as ops@example.com", quoted(text))
			}
			acme.Email = text
		},
		"ca":      func(e entry, name string) { acme.CA = readDirectory(e.value, name, rep) },
		"enabled": func(e entry, name string) { acme.Disabled = !rep.boolean(e.value, name) },
		"staging_first": func(e entry, name string) {
			first := true
			if strings.Contains(e.value.text, "://") {
				acme.Staging = readDirectory(e.value, name, rep)
			} else {
				first = rep.boolean(e.value, name)
			}
			acme.StagingFirst = &first
		},
		"eab": func(e entry, name string) { acme.EAB = readEAB(e, name, rep) },
		"dns": func(e entry, name string) { acme.DNS = readDNSZones(e.value, name, rep) },
	})
	if first := v.get("staging_first"); first != nil && acme.StagingFirst != nil && *acme.StagingFirst && acme.StagingCA() == "" {
		rep.addf(first.line, join(name, "staging_first"), "the staging directory of %s is not known: write its URL instead of true", quoted(acme.CA))
	}
}

// readDirectory reads the URL of an ACME directory.
func readDirectory(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	u, err := url.Parse(text)
	switch {
	case !ok:
	case err != nil || u.Scheme != "https" || u.Host == "":
		rep.addf(v.line, name, "%s is not the https URL of an ACME directory", quoted(text))
	case u.User != nil || u.Fragment != "":
		rep.addf(v.line, name, "must not contain a user name, password or fragment; do not store credentials for the CA in the repository")
	}
	return text
}

func readEAB(e entry, name string, rep *report) *EAB {
	eab := &EAB{}
	rep.fields(e.value, name, map[string]func(entry, string){
		"key_id": func(e entry, name string) {
			text, ok := rep.text(e.value, name)
			if ok && (text == "" || strings.ContainsFunc(text, unicode.IsSpace)) {
				rep.addf(e.value.line, name, "%s is not a valid key identifier", quoted(text))
			}
			eab.KeyID = text
		},
		"mac_key": func(e entry, name string) { eab.MACKey = readSecret(e.value, name, rep) },
	})
	if e.value.shape == mapping {
		rep.required(e.value, name, "key_id", "mac_key")
	}
	return eab
}
