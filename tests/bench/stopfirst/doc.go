// Package stopfirst updates a service with one replica and a volume under load, with JACO and with Docker
// Compose behind Traefik.
package stopfirst
