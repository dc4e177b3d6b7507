// Package density measures how the cost of a change or a healthcheck grows with the number of containers
// on a real node, and how long a full node takes to come back.
package density
