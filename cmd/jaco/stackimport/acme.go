package stackimport

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// acmeAccount is the account with which the replaced proxy orders certificates.
type acmeAccount struct {
	email string
	ca    string // "" for Let's Encrypt
	// obstacle is set if the account cannot be copied to cluster.yaml.
	obstacle string
}

// acmeAccount reads the account from the proxy's settings.
func (p hostProxy) acmeAccount(in *proxyimport.Deployment) (a acmeAccount) {
	var emails, cas []string
	if in.Traefik != nil {
		static := in.Traefik.Static
		for _, key := range slices.Sorted(maps.Keys(static)) {
			resolver, option, _ := strings.Cut(key, ".acme.")
			if option == "" || !strings.HasPrefix(key, "certificatesresolvers.") {
				continue
			}
			emails, cas = append(emails, static[resolver+".acme.email"]), append(cas, static[resolver+".acme.caserver"])
			if strings.HasPrefix(option, "eab.") {
				a.obstacle = "it has an external account binding"
			}
		}
	}
	for _, s := range in.Services {
		if isACMECompanion(s.Image) {
			emails, cas = append(emails, s.Environment["DEFAULT_EMAIL"]), append(cas, s.Environment["ACME_CA_URI"])
		} else if s.Stack == p.owner.name && s.Name == p.service.Name && in.Traefik == nil {
			emails, cas = append(emails, s.Labels["caddy.email"]), append(cas, s.Labels["caddy.acme_ca"])
		}
	}
	if address, err := mail.ParseAddress(cmp.Or(emails...)); err == nil {
		a.email = address.Address
	}
	// Let's Encrypt is the default, and JACO tries its staging CA first.
	cas = slices.DeleteFunc(cas, func(ca string) bool { return ca == "" || strings.Contains(ca, ".api.letsencrypt.org/") })
	a.ca = cmp.Or(cas...)
	u, err := url.Parse(a.ca)
	switch {
	case len(slices.Compact(slices.Sorted(slices.Values(cas)))) > 1:
		a.obstacle = "it uses several CAs"
	case a.ca != "" && (err != nil || u.Scheme != "https" || u.User != nil || u.RawQuery != ""):
		a.obstacle = "its CA is not a plain https URL"
	}
	return a
}

// addACME copies the account to cluster.yaml, unless the cluster has its own settings.
func (r *Result) addACME(fleet fs.FS, a acmeAccount) error {
	if a == (acmeAccount{}) {
		return nil
	}
	data, err := fs.ReadFile(fleet, desired.ClusterFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if changed, ok := r.Files[desired.ClusterFile]; ok {
		data = changed.Data
	}
	var settings struct {
		Ingress struct{ ACME *struct{ Email, CA string } }
	}
	if err := yaml.Unmarshal(data, &settings); err != nil {
		return fmt.Errorf("read %s: %w", desired.ClusterFile, err)
	}
	var fields []string
	if a.email != "" {
		fields = append(fields, "email: "+yamlhint.Word(a.email))
	}
	if a.ca != "" {
		fields = append(fields, "ca: "+yamlhint.Word(a.ca))
	}
	entry := "acme: {" + strings.Join(fields, ", ") + "}"
	text, err := composeedit.AddEntries(data, "ingress", []string{entry})
	switch own := settings.Ingress.ACME; {
	case a.obstacle != "":
		r.Todo = append(r.Todo, "the proxy's ACME account is not copied, because "+a.obstacle+"; set ingress.acme in cluster.yaml (docs/network/certificates.md)")
	case own != nil && own.Email == a.email && own.CA == a.ca:
	case own != nil || err != nil:
		r.Todo = append(r.Todo, "the proxy orders certificates with "+entry+"; to keep that, edit `ingress` in cluster.yaml")
	default:
		r.Files[desired.ClusterFile] = File{Data: text}
		r.Todo = append(r.Todo, "review the proxy's ACME account, which is copied to cluster.yaml: "+entry)
	}
	return nil
}
