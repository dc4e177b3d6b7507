// Package isolation tests that the firewall blocks traffic between containers on different
// networks, packets with spoofed source addresses, and traffic from hosts outside a network.
// Results are based on the packets that receivers capture, not on the errors that senders get.
//
// It also tests that a preview yields memory, CPU time, ports and domains to production, and reaches none of its
// restricted routes.
package isolation
