// Package rotation tests changes of trust and of the cluster's own keys, on nodes that are up, that
// were down, and that join later.
package rotation
