// Package identity authenticates the nodes of a cluster. It provides the cluster's certificate
// authority (CA), node certificates, the TLS configurations of the control port, and the encryption
// of secrets to nodes. A secret that is encrypted with age to a set of nodes is called a sealed
// item.
//
// The package follows these rules:
//   - A certificate is not enough to gain access. Every connection is checked against the CA and
//     against the member table, which holds the hash of each node's public key (see KeyHash). A
//     removed node's certificate is therefore useless immediately, without a revocation list.
//   - A client without a valid certificate can use only the join and read protocols. It
//     authenticates the cluster by the hash of the CA certificate.
//   - Callers provide the clock and the source of randomness. The exception is age, which always
//     uses its own source.
//   - Private keys exist only in memory and in files of mode 0600. They never appear in errors,
//     String results or log attributes.
package identity
