// Package swarm tests Docker Swarm's templates and DNS names, with the etcd cluster in
// examples/etcd.
package swarm
