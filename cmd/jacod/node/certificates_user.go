package node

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

// userCertificate decrypts a user-supplied certificate for the edge, and returns the certificate
// and its private key as PEM. It fails unless this node is an ingress node. It also fails unless a
// route in a running revision uses the certificate.
func (m *member) userCertificate(ctx context.Context, key string) ([]byte, error) {
	view := m.runningView()
	if !isIngress(view, m.info.Node) {
		return nil, fmt.Errorf("%w: node %s is not an ingress node in the cluster.yaml that it has accepted", rpc.ErrForbidden, m.info.Node)
	}
	all := edgestate.RouteCertificates(view)
	at := slices.IndexFunc(all, func(c edgestate.Certificate) bool { return c.Key() == key })
	if at < 0 {
		return nil, fmt.Errorf("%w: no route uses the certificate %s", rpc.ErrNotFound, key)
	}
	secret := view.Deployments[all[at].Deployment].Desired.RouteSecret(all[at].Secret)
	text, err := m.decryptRouteSecret(ctx, all[at].Deployment, secret)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	if err := yaml.Unmarshal(text, &values); err != nil { // also parses JSON
		return nil, fmt.Errorf("secret %s: expected YAML or JSON with the certificate and the key as strings", secret.File.Path) // omit err, which may quote the secret
	}
	return bytes.Join([][]byte{[]byte(values[desired.SecretCertificate]), []byte(values[desired.SecretKey])}, []byte("\n")), nil
}

// passwordFile decrypts an htpasswd file for the edge, under the same conditions as userCertificate.
func (m *member) passwordFile(ctx context.Context, key string) ([]byte, error) {
	view := m.runningView()
	if !isIngress(view, m.info.Node) {
		return nil, fmt.Errorf("%w: node %s is not an ingress node in the cluster.yaml that it has accepted", rpc.ErrForbidden, m.info.Node)
	}
	for _, f := range edgestate.PasswordFiles(view) {
		if f.Key() == key {
			return m.decryptRouteSecret(ctx, f.Deployment, view.Deployments[f.Deployment].Desired.PasswordFile(f.Secret))
		}
	}
	return nil, fmt.Errorf("%w: no route uses the password file %s", rpc.ErrNotFound, key)
}

// decryptRouteSecret returns the plaintext of a deployment's secret.
func (m *member) decryptRouteSecret(ctx context.Context, deployment string, secret *desired.RouteSecret) ([]byte, error) {
	identity, err := m.units.Key(ctx, deployment)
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

// runningView returns the view from which the edge's routes are built. After a rollback, its secrets
// differ from the secrets of the accepted revision.
func (m *member) runningView() *verified.View {
	return verified.RunningView(m.state.Read(), m.verifier.View())
}
