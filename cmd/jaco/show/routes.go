package show

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// renderRoutes prints the routes of the accepted revisions. Wide output adds the TLS setting, and
// shows allow lists in full.
func renderRoutes(out io.Writer, st *status.Status, wide bool) error {
	if len(st.Routes)+len(st.Cluster.Domains) == 0 {
		_, err := fmt.Fprintln(out, "No routes. Define them in a deployment's jaco.yaml (docs/network/ingress.md).")
		return err
	}
	header := []string{"ROUTE", "DEPLOYMENT", "SERVICE", "PORT", "ENDPOINTS", "READY", "PROTECTION"}
	if wide {
		header = append(header, "TLS")
	}
	header = append(header, "REASON")
	t := terminal.NewTable(out, header...)
	t.MayOmit(wide, "DEPLOYMENT", "SERVICE", "ENDPOINTS", "PORT", terminal.ReasonColumn)
	for i := range st.Routes {
		r := &st.Routes[i]
		service, port, endpoints := r.Service, fmt.Sprint(r.Port), fmt.Sprint(r.Endpoints)
		if r.RedirectTo != "" {
			service, port, endpoints = "-> "+r.RedirectTo, "", ""
		}
		row := []terminal.Cell{
			terminal.TextCell(routeName(r)),
			terminal.TextCell(st.Cluster.DisplayName(r.Deployment)),
			terminal.TextCell(service),
			terminal.TextCell(port),
			terminal.TextCell(endpoints),
			routeCell(r.Ready),
			terminal.TextCell(protectionText(r, wide)),
		}
		if wide {
			row = append(row, terminal.TextCell(r.TLS))
		}
		t.Add(append(row, t.Reason(routeName(r), r.Reason))...)
	}
	for _, domain := range slices.Sorted(maps.Keys(st.Cluster.Domains)) {
		row := slices.Repeat([]terminal.Cell{terminal.TextCell("")}, len(header))
		row[0], row[len(row)-1] = terminal.TextCell("https://"+domain), terminal.TextCell(st.Cluster.Domains[domain]+" in cluster.yaml")
		t.Add(row...)
	}
	return t.Flush()
}

// routeName returns a route's URL, or its listen address if it has no domain.
func routeName(r *status.Route) string {
	if r.Domain == "" {
		return r.Listen
	}
	scheme := "https://"
	if r.TLS == "off" {
		scheme = "http://"
	}
	return scheme + strings.TrimSuffix(r.Domain+r.Path, "/")
}

// protectionText lists a route's login, allow list and rate limit. Except in wide output, it shows
// only the first network of the allow list.
func protectionText(r *status.Route, wide bool) string {
	var parts []string
	if r.Auth != "" {
		parts = append(parts, "auth "+string(r.Auth))
	}
	switch {
	case len(r.Allow) > 1 && !wide:
		parts = append(parts, fmt.Sprintf("allow %s +%d", r.Allow[0], len(r.Allow)-1))
	case len(r.Allow) > 0:
		parts = append(parts, "allow "+strings.Join(r.Allow, " "))
	}
	if r.RateLimit != "" {
		parts = append(parts, "limit "+r.RateLimit)
	}
	return strings.Join(parts, ", ")
}

// routeCell returns the cell for a route's READY column.
func routeCell(ready bool) terminal.Cell {
	if ready {
		return terminal.Cell{Text: "yes", Colour: terminal.Green}
	}
	return terminal.Cell{Text: "no", Colour: terminal.Red}
}

// renderCertificates prints the certificates of the routes' domains.
func renderCertificates(out io.Writer, st *status.Status, wide bool) error {
	if len(st.Certificates) == 0 {
		_, err := fmt.Fprintln(out, "No certificates. Routes with TLS get them automatically (docs/network/certificates.md).")
		return err
	}
	t := terminal.NewTable(out, "DOMAIN", "STATE", "EXPIRES", "ISSUER", "REASON")
	t.MayOmit(wide, "ISSUER", terminal.ReasonColumn)
	for i := range st.Certificates {
		c := &st.Certificates[i]
		expires := "-"
		if c.NotAfter != nil {
			expires = c.NotAfter.UTC().Format(time.DateTime)
		}
		t.Add(
			terminal.TextCell(c.Domain),
			certificateCell(c.State),
			terminal.TextCell(expires),
			terminal.TextCell(c.Issuer),
			t.Reason(c.Domain, c.Reason),
		)
	}
	return t.Flush()
}

func certificateCell(state string) terminal.Cell {
	switch state {
	case status.CertificateValid, status.CertificateOwn:
		return terminal.Cell{Text: state, Colour: terminal.Green}
	case status.CertificatePending, status.CertificateExpiring:
		return terminal.Cell{Text: state, Colour: terminal.Yellow}
	default:
		return terminal.Cell{Text: state, Colour: terminal.Red}
	}
}
