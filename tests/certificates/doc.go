// Package certificates tests how the ingress obtains ACME certificates. Three ingress nodes run
// behind a TCP load balancer, and the CA is Pebble with its strictest settings. Orders are counted
// at the CA.
package certificates
