// Package chaos breaks the machines of a three-node cluster, singly and in overlapping pairs, in an
// order that a seed determines. The cluster runs a stateless web service that signed commits keep
// updating, and a store with one replica and a volume. Package observer checks that acknowledged
// writes survive, that the store has one writer, that every surface agrees with the clients, and that the cluster
// recovers after each round of faults, with no help except a command that status prints.
//
// These environment variables control a run:
//
//	JACO_CHAOS_SEED    the seed; by default random, or 1 with -short
//	JACO_CHAOS_TIME    no round starts after this time; 20m by default
//	JACO_CHAOS_FAULTS  rounds to run once each instead, such as "clone,hung-disk+power-cut"
//
// With -short, the default rounds are power-cut-all, clone, hung-disk, one-way-partition+flipped-bit and
// failing-requests.
//
// The faults are:
//
//	power-cut-all      all nodes lose power during a rollout
//	boot-alone         all nodes lose power, and the store's node must serve without a leader
//	new-addresses      all nodes boot at new addresses, and the test runs the command that status prints
//	power-cut          one node loses power
//	flipped-bit        one bit of an entry in a follower's raft.db is wrong after a power cut
//	clone              a copy of the store's node boots at another address
//	clone-follow       the same, with follow_address
//	former-machine     the store's node migrates to another address, and then its former machine boots
//	full-disk          a data disk is full, and later jacod's reserve is used up too
//	hung-disk          a data disk is frozen
//	read-only-disk     a data disk is read-only until the node reboots
//	hung-dockerd       a dockerd is suspended
//	paused-jacod       jacod is suspended on the store's node
//	failing-requests   the store fails every write but stays healthy, and the leader's jacod is killed
//	blocked-udp        UDP is dropped between one node and the others
//	one-way-partition  packets from one node to another are dropped
//	partition          one node cannot reach the others
//	crash-alone        the store's node cannot reach the others, and the store's container is killed
//
// No fault repeats until all have run. The first three restart every node, so they run only once, at
// the beginning. After them only failing-requests can restart n1. The suite reports the memory, goroutines and
// file descriptors of the daemons after the last of these faults, and at the end.
//
// A power cut drops the unsynced writes to the data directory, but not to Docker's files. Without loop
// devices it drops none, and hung-disk and read-only-disk are skipped.
//
// The observer's timeline and the nodes' logs are saved in tmp/chaos. A seed repeats the faults and
// their order, but not their timing or the elections.
package chaos
