package identity

import "github.com/jaco-sh/jaco/signing"

// SignReceipt signs a receipt with the node's key, and returns its text. The text includes the
// certificates of the node and of its CA.
func (i *Identity) SignReceipt(r *signing.Receipt) (string, error) {
	c := i.current.Load()
	return r.Sign(c.key, c.certificate.Leaf.Raw, c.issuer.Raw)
}
