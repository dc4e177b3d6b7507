// Package data tests guarantee G9 (see docs/develop/architecture.md). Clients write continuously to real
// PostgreSQL servers during updates, crashes, node losses and moves. No acknowledged row may be
// lost, no two servers may write to one volume, and an empty database must never replace one whose
// data is on another node.
package data
