package desired

import (
	"cmp"
	"net/netip"
	"strings"
)

// Dashboard configures the route to the dashboard. Its JSON encoding is part of edgestate.State,
// so fields may be added but never renamed.
type Dashboard struct {
	// Domain has the form of Route.Domain, but cannot be a wildcard.
	Domain string `json:"domain"`
	// Allow lists the clients that may reach the login page. If it is empty, all clients may.
	Allow []netip.Prefix `json:"allow,omitempty"`
	Login DashboardLogin `json:"login"`
	TLS   RouteTLSMode   `json:"tls"` // TLSAuto or TLSInternal, because logging in requires TLS
	// Users selects who may log in. It is set only for LoginOIDC, and includes every user
	// of Cluster.DashboardAccess.
	Users OIDCRule `json:"users,omitzero"`
}

// DashboardLogin is the dashboard's authentication method.
type DashboardLogin string

const (
	// LoginToken authenticates users by a read token.
	LoginToken DashboardLogin = "token"
	// LoginOIDC authenticates users at the issuer in Ingress.OIDC.
	LoginOIDC DashboardLogin = "oidc"
)

// ClusterDomains maps each domain that the cluster reserves to the field of cluster.yaml that sets
// it. Deployments cannot add routes on these domains.
func (i *Ingress) ClusterDomains() map[string]string {
	domains := map[string]string{}
	if i == nil {
		return domains
	}
	if i.WebhookDomain != "" {
		domains[i.WebhookDomain] = "ingress.webhook_domain"
	}
	if i.Dashboard != nil {
		domains[i.Dashboard.Domain] = "dashboard.domain"
	}
	return domains
}

func readDashboard(v *value, name string, rep *report) *Dashboard {
	d := &Dashboard{Login: LoginToken, TLS: TLSAuto}
	isMapping := rep.fields(v, name, map[string]func(entry, string){
		"domain": func(e entry, name string) {
			d.Domain = readDomain(e.value, name, rep)
			if strings.HasPrefix(d.Domain, "*") {
				rep.addf(e.value.line, name, "%s is a wildcard; use a single domain", quoted(d.Domain))
			}
		},
		"allow": func(e entry, name string) { d.Allow = readPrefixes(e.value, name, rep) },
		"login": func(e entry, name string) {
			d.Login = oneOf(rep, e.value, name, []DashboardLogin{LoginToken, LoginOIDC})
		},
		"tls": func(e entry, name string) { d.TLS = oneOf(rep, e.value, name, []RouteTLSMode{TLSAuto, TLSInternal}) },
	})
	if isMapping {
		rep.required(v, name, "domain")
	}
	return d
}

// loginSections holds the top-level sections of cluster.yaml that become fields of Ingress. The section
// oidc is guarded, because its signers decide which users pass a login.
type loginSections struct {
	dashboard *Dashboard
	oidc      *OIDC
	access    DashboardAccess
}

// check reports a dashboard with an OIDC login for which the section oidc selects no users.
func (s *loginSections) check(tree *value, rep *report) {
	if s.dashboard != nil && s.dashboard.Login == LoginOIDC && s.access.Users == nil && s.access.Readers == nil {
		rep.addf(tree.child("dashboard").line, "dashboard.login", "oidc needs the section oidc with dashboard_users, such as dashboard_users: {groups: [ops]}")
	}
}

// addTo stores the sections in cluster.Ingress. They must have passed check.
func (s *loginSections) addTo(cluster *Cluster) {
	if s.dashboard == nil && s.oidc == nil {
		return
	}
	cluster.Ingress = cmp.Or(cluster.Ingress, &Ingress{})
	if s.dashboard != nil && s.dashboard.Login == LoginOIDC {
		s.dashboard.Users, cluster.DashboardAccess = s.access.everyone(), s.access
	}
	cluster.Ingress.Dashboard, cluster.Ingress.OIDC = s.dashboard, s.oidc
}
