// Package host provides jacod's access to the local machine, apart from the Docker Engine. It
// covers network interfaces and routes, systemd notifications, Unix sockets, and launching the edge
// process.
package host
