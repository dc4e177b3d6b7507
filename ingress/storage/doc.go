// Package storage implements certmagic's storage interface on top of the cluster state. All nodes
// share the certificates that any of them obtains, and locks are cluster-wide.
//
// The design follows these rules:
//   - The values live in a Backend. The process keeps only an encrypted Cache, for use while the
//     backend is unavailable.
//   - A write is retried with the same request ID until its outcome is known, so it is applied only
//     once.
//   - A lock is taken within the process first, and then in the cluster. The backend uses the
//     cluster's locks to decide which values a node may write.
//   - Reads return the cluster's latest state while there is a leader. Otherwise they fall back to
//     the node's own state, and then to the cache.
package storage
