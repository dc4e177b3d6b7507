package secrets

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// IngressSecret returns the plaintext of a secret in the ingress or oidc section of cluster.yaml. It refuses to
// return any other secret, because the edge must not have access to the others.
func (s *Keeper) IngressSecret(ctx context.Context, secret string) ([]byte, error) {
	field := ""
	if view := s.Verifier.View(); view != nil && view.Cluster.IngressNode(s.Node) {
		field = view.Cluster.Ingress.Secrets()[secret]
	}
	if field == "" {
		return nil, fmt.Errorf("%w: the edge process may read only the secrets in the ingress and oidc sections of cluster.yaml, and only on an ingress node",
			rpc.ErrForbidden)
	}
	value, err := s.Secret(ctx, secret)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", field, err)
	}
	return value, nil
}

// UserCertificate decrypts a user-supplied certificate for the edge, and returns the certificate
// and its private key as PEM. It fails unless this node is an ingress node. It also fails unless a
// route in a running revision uses the certificate.
func (s *Keeper) UserCertificate(ctx context.Context, key string) ([]byte, error) {
	view, err := s.routesView()
	if err != nil {
		return nil, err
	}
	all := edgestate.RouteCertificates(view)
	at := slices.IndexFunc(all, func(c edgestate.Certificate) bool { return c.Key() == key })
	if at < 0 {
		return nil, fmt.Errorf("%w: no route uses the certificate %s", rpc.ErrNotFound, key)
	}
	secret := view.Deployments[all[at].Deployment].Desired.RouteSecret(all[at].Secret)
	text, err := s.decryptRouteSecret(ctx, all[at].Deployment, secret)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	if err := yaml.Unmarshal(text, &values); err != nil { // also parses JSON
		// Omit err, which may quote the secret.
		return nil, fmt.Errorf("secret %s: expected YAML or JSON with the certificate and the key as strings", secret.File.Path)
	}
	return bytes.Join([][]byte{[]byte(values[desired.SecretCertificate]), []byte(values[desired.SecretKey])}, []byte("\n")), nil
}

// PasswordFile decrypts an htpasswd file for the edge, under the same conditions as UserCertificate.
func (s *Keeper) PasswordFile(ctx context.Context, key string) ([]byte, error) {
	view, err := s.routesView()
	if err != nil {
		return nil, err
	}
	for _, f := range edgestate.PasswordFiles(view) {
		if f.Key() == key {
			return s.decryptRouteSecret(ctx, f.Deployment, view.Deployments[f.Deployment].Desired.PasswordFile(f.Secret))
		}
	}
	return nil, fmt.Errorf("%w: no route uses the password file %s", rpc.ErrNotFound, key)
}

// decryptRouteSecret returns the plaintext of a deployment's secret.
func (s *Keeper) decryptRouteSecret(ctx context.Context, deployment string, secret *desired.RouteSecret) ([]byte, error) {
	identity, err := s.Units.Key(ctx, deployment)
	if err != nil {
		return nil, fmt.Errorf("get the decryption key of deployment %s: %w", deployment, err)
	}
	plain, err := agent.Decrypt(identity, deployment, &secret.File)
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", secret.File.Path, err)
	}
	text, err := plain.Bytes()
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", secret.File.Path, err)
	}
	return text, nil
}

// routesView returns the view from which the edge's routes are built, or an error unless this node is an
// ingress node. After a rollback, the view's secrets differ from the secrets of the accepted revision.
func (s *Keeper) routesView() (*verified.View, error) {
	view := verified.RunningView(s.State.Read(), s.Verifier.View())
	if view == nil || !view.Cluster.IngressNode(s.Node) {
		return nil, fmt.Errorf("%w: node %s is not an ingress node in the cluster.yaml that it has accepted", rpc.ErrForbidden, s.Node)
	}
	return view, nil
}
