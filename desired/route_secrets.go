package desired

import (
	"cmp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/sops"
)

// routeSecretChecker checks the certificates and password files that routes name.
type routeSecretChecker struct {
	declared types.Secrets
	prefix   string // the deployment's folder in the repository
	// read returns the encrypted file of a declared secret, or reports a problem and returns false.
	read func(name string, steps []string) (EncryptedFile, *sops.File, bool)
}

// addCertificate validates the certificate secret that a route names, and adds it to d.RouteSecrets.
func (s routeSecretChecker) addCertificate(d *Deployment, r *overlayRoute, rep *report) {
	if r.TLS.Mode != TLSSecret || d.RouteSecret(r.TLS.Secret) != nil {
		return
	}
	at, line, name := join(r.name, "tls"), r.lines["tls"], r.TLS.Secret
	if _, ok := s.declared[name]; !ok {
		rep.addf(line, at, "%s is not one of auto, internal, off, and the compose file declares no such secret", quoted(name))
		return
	}
	file, parsed, ok := s.read(name, []string{"secrets", name})
	if !ok {
		return // reported where the secret is declared
	}
	keys := []string{}
	if f := parsed.Format(); f == sops.YAML || f == sops.JSON {
		keys = slices.Sorted(slices.Values(parsed.Keys()))
	}
	if !slices.Equal(keys, []string{SecretCertificate, SecretKey}) {
		rep.addf(line, at, "%s is not a certificate file: expected a *.sops.yaml or *.sops.json with the keys %s and %s, each in PEM",
			quoted(strings.TrimPrefix(file.Path, s.prefix+"/")), SecretCertificate, SecretKey)
		return
	}
	d.RouteSecrets = append(d.RouteSecrets, RouteSecret{Name: name, File: file})
	slices.SortFunc(d.RouteSecrets, func(x, y RouteSecret) int { return cmp.Compare(x.Name, y.Name) })
}

// addPasswordFile validates the htpasswd secret that a route names, and adds it to d.PasswordFiles.
func (s routeSecretChecker) addPasswordFile(d *Deployment, r *overlayRoute, rep *report) {
	at, line, name := join(r.name, "auth.basic"), r.lines["auth"], r.Auth.Basic
	if d.PasswordFile(name) != nil {
		return
	}
	if _, ok := s.declared[name]; !ok {
		// The value is not quoted, because it may be a password.
		rep.addf(line, at, "the compose file declares no such secret; write the name of a secret that holds an encrypted htpasswd file")
		return
	}
	file, parsed, ok := s.read(name, []string{"secrets", name})
	if !ok {
		return // reported where the secret is declared
	}
	if parsed.Format() != sops.Binary {
		rep.addf(line, at, "%s is not a password file: expected a *.sops.txt with the output of htpasswd -B", quoted(strings.TrimPrefix(file.Path, s.prefix+"/")))
		return
	}
	d.PasswordFiles = append(d.PasswordFiles, RouteSecret{Name: name, File: file})
	slices.SortFunc(d.PasswordFiles, func(x, y RouteSecret) int { return cmp.Compare(x.Name, y.Name) })
}
