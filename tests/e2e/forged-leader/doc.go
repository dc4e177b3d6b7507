// Package forgedleader tests guarantees G1 and G9 against a compromised leader. The program in
// ./forger takes over a node with its real certificate, seizes the leadership, and forges log entries
// and snapshots. No other node may start an unsigned workload or lose data, and the next honest leader
// must be able to continue. See docs/reference/trust-model.md.
package forgedleader
