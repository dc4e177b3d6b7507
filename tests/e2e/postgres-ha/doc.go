// Package postgresha follows docs/data/postgres-ha.md on three nodes, with the machine's Patroni, etcd and PostgreSQL, while a
// client writes.
package postgresha
