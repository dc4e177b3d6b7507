// Package proof answers why something runs. It traces a container or a revision to its signatures, and
// it writes and verifies bundles, which hold a cluster's whole history for offline verification.
package proof
