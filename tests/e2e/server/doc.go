// Package server tests JACO on the smallest supported server with a current kernel. The server is a
// QEMU guest with Debian 13, one CPU, 1 GiB of memory, cgroup v2, AppArmor, kernel WireGuard and ufw.
//
// The suite first runs the kernel tests of mesh/wireguard in the guest. It then installs the deb, and
// covers routes, a rolling update, a preview's limits, a firewall that denies outgoing connections,
// a full memory, a reboot and the purge.
//
// The guest uses software emulation, so it runs on any amd64 machine. Its network has no route out.
package server
