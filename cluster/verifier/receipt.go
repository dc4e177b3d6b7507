package verifier

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/signing"
)

// ResolveDeployment returns the deployment that a name such as "shop" or "shop@staging" refers to
// on this cluster.
func (v *Verifier) ResolveDeployment(name string) (string, error) {
	folder, environment := signing.SplitQualifiedName(name)
	deployment := signing.UnitName(v.Record().Position.Environments, folder, environment)
	if deployment == "" {
		return "", fmt.Errorf("this cluster does not run the environment %s; ask a node of a cluster that does", environment)
	}
	return deployment, nil
}

// DescribeContent sets the folder, the environment and the digest of the shared files in a receipt.
// It fails unless the receipt's revision is the deployment's active revision on this node.
func (v *Verifier) DescribeContent(deployment string, receipt *signing.Receipt) error {
	record := v.Record()
	pin := record.Units[deployment].Active
	if pin == nil || pin.Revision != receipt.Revision {
		return fmt.Errorf("revision %s is no longer the accepted revision; try again", receipt.Revision.Short())
	}
	if len(record.Position.Environments) == 0 {
		return errors.New("this cluster has no environment; add the cluster and its environment to clusters in trust.yaml")
	}
	receipt.Folder, receipt.Environment = cmp.Or(pin.Folder, deployment), cmp.Or(pin.Environment, record.Position.Environments[0])
	var err error
	receipt.Files, err = signing.SharedFilesDigest(v.config.Objects, pin.Tree, pin.Environment)
	return err
}
