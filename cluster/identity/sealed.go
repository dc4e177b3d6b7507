package identity

import (
	"errors"
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster"
)

// ErrNoUnitSecret is returned by a cluster whose leader has not made the secret of units yet.
var ErrNoUnitSecret = errors.New("this cluster has no secret for its deployments yet; its leader makes it")

// SealKeys are the keys to seal to the nodes of these names, as far as they are members.
func SealKeys(s *cluster.Snapshot, names []string) map[string]string {
	keys := map[string]string{}
	for _, name := range names {
		if node, found := s.Node(name); found {
			keys[name] = node.SealKey
		}
	}
	return keys
}

// SealedTo reports whether what is sealed to the nodes of these names is sealed to the
// recipients and to nobody else.
func SealedTo(names []string, recipients map[string]string) bool {
	if len(names) != len(recipients) {
		return false
	}
	for _, name := range names {
		if _, found := recipients[name]; !found {
			return false
		}
	}
	return true
}

// Reseal returns, sealed to the recipients, those items that are not sealed to them alone.
// This node must be able to open them.
func (i *Identity) Reseal(items []cluster.SealedItem, recipients map[string]string) ([]cluster.SealedItem, error) {
	if len(recipients) == 0 {
		return nil, nil
	}
	var out []cluster.SealedItem
	for _, item := range items {
		if SealedTo(item.Recipients, recipients) {
			continue
		}
		plaintext, err := i.Open(item)
		if err != nil {
			return nil, err
		}
		sealed, err := Seal(item.Name, plaintext, recipients)
		if err != nil {
			return nil, err
		}
		out = append(out, sealed)
	}
	return out, nil
}

// SealUnitSecret draws the secret that units' identities are derived from.
func SealUnitSecret(random io.Reader, recipients map[string]string) (cluster.SealedItem, error) {
	secret := make([]byte, UnitSecretBytes)
	if _, err := io.ReadFull(random, secret); err != nil {
		return cluster.SealedItem{}, fmt.Errorf("draw the secret of units: %w", err)
	}
	return Seal(cluster.SealedUnitSecret, secret, recipients)
}

// LacksUnitSecret reports whether the leader is to make that secret, for a cluster that is
// older than it. Init makes it with the authority's key.
func LacksUnitSecret(s *cluster.Snapshot) bool {
	_, made := s.Sealed(cluster.SealedUnitSecret)
	_, begun := s.Sealed(cluster.SealedCAKey)
	return begun && !made
}

// UnitKey returns the identity of a unit on a node that can open their secret: others get
// ErrNotRecipient.
func (i *Identity) UnitKey(s *cluster.Snapshot, unit string) (*UnitKey, error) {
	secret, err := i.unitSecrets(s)
	if err != nil {
		return nil, err
	}
	return DeriveUnitKey(secret, unit)
}

// UnitKeysOf returns the units whose identity a voter gives to a node: the deployments that the node
// runs and, on an ingress node, those with a route that has its own certificate. The identity of
// cluster.yaml is included only before log format 10, because older members cannot work without it.
func UnitKeysOf(s *cluster.Snapshot, v *cluster.View, node string) map[string]bool {
	units := s.DeploymentsOn(node)
	delete(units, ClusterUnit)
	if s.Format() < cluster.FormatRevocation {
		units[ClusterUnit] = true
	}
	if v != nil && v.Cluster.IngressNode(node) {
		for _, c := range v.RouteCertificates() {
			units[c.Deployment] = true
		}
	}
	return units
}
