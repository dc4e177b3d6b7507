package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// Receipt implements rpc.Member. Only shop gets a valid receipt.
func (m *fakeMember) Receipt(_ context.Context, deployment string) (string, error) {
	if deployment != "shop" {
		return "\x1b[2J", nil
	}
	const id = "0123456789abcdef"
	public, key, errKey := ed25519.GenerateKey(nil)
	ca, errCA := identity.NewAuthority(id, signedlog.Noon, rand.Reader)
	if err := errors.Join(errKey, errCA); err != nil {
		return "", err
	}
	certificate, err := ca.Issue("node-1", public, signedlog.Noon, rand.Reader)
	if err != nil {
		return "", err
	}
	node, _ := pem.Decode(certificate)
	issuer, _ := pem.Decode(ca.CertificatePEM())
	receipt := signing.Receipt{Cluster: id, Folder: "shop", Environment: "staging", From: signedlog.Noon.Add(-time.Hour), Until: signedlog.Noon}
	return receipt.Sign(key, node.Bytes, issuer.Bytes)
}
