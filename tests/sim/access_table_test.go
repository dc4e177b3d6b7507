package sim

import "strings"

// access is one row of the table of what nodes may send each other. Every log command and every
// RPC of the Peer and Join services needs a row (TestAccessTableIsComplete), and TestAccess sends
// each row's request to a running leader from every kind of node.
type access struct {
	// name is a field of Entry.command in log.proto, or SERVICE/METHOD from rpc.proto. A name has
	// several rows if the content decides who may send it.
	name string
	// request is the message in protobuf text format. $node is the sender's name; the test also
	// checks that another node's name is refused there. A command counts as accepted when it
	// reaches the log, so prefer one that the state then refuses.
	request string
	senders senders
	// gain is what a dishonest sender achieves. Keep docs/reference/trust-model.md in line with it.
	gain string
}

// senders is a set of roles. A node can have several.
type senders int

const (
	anyone          senders = 1 << iota // also without a certificate
	members                             // every node of the cluster
	voters                              // including the leader
	theLeader                           // the current leader
	repositoryNode                      // has the embedded repository
	ingressNodes                        // serve routes; by default every node
	volumeHolder                        // has the live copy of shop/data
	deploymentNodes                     // run a replica of shop
	moveTarget                          // named by x-jaco-node for shop/data
	joinTokenHolder                     // knows the secret of an unused join token; none in the test
	leaderInternal                      // only the leader's own code; no node can send it, not even the leader

	syncNode = repositoryNode | theLeader
)

var commandAccess = []access{
	// A node's reports about itself. All count against the node's quotas.
	{"report_replicas", `node: "$node"`, members,
		"Lies about its own replicas: can attract their share of traffic, stall a rollout, or trigger a rollback. Addresses outside its own slices are ignored."},
	{"report_mesh", `node: "$node"`, members,
		"Changes its own WireGuard key and port. Cannot take another node's key or addresses."},
	{"report_volumes", `node: "$node"`, members,
		"Claims or denies volumes on its own engine, up to a limit. A claimed copy never outranks one that the cluster has used, but a volume that no node has used yet attracts its service, with that deployment's secrets."},
	{"report_copy", `node: "$node"`, members,
		"As the target of a move that a signed commit ordered, reports an incomplete copy as complete, or stalls the move. Other nodes gain nothing."},
	{"report_fencing", `node: "$node"`, members,
		"Keeps writing to its own copy after a failover, or prevents the failover of its own volumes."},
	{"report_backup", `node: "$node" engine: "jaco_shop_data" backup {deployment: "shop" volume: "data"}`, volumeHolder,
		"Falsifies the backup record of a volume that it holds, which misleads status and the choice of a backup for failover."},
	{"report_backup", `node: "$node" engine: "other" backup {deployment: "shop" volume: "data"}`, 0,
		"Nothing: the volume must be the one that the accepted files name."},
	{"report_backup", `node: "$node" backup {deployment: "cluster" volume: "$node"}`, members,
		"Falsifies the record of its own backup of the cluster state."},
	{"report_backup_list", `node: "$node" deployment: "shop" volume: "data" engine: "jaco_shop_data"`, 0,
		"Nothing for this volume. If it had x-jaco-backup, a voter or the node that is about to create it could falsify its list of backups, which misleads status or makes the volume wait."},
	{"report_backup_choice", `node: "$node" engine: "jaco_shop_data"`, members, "Falsifies the origin of a volume that is planned on this node."},
	{"report_backup_result", `engine: "jaco_shop_data" result {node: "$node" deployment: "shop" volume: "data"}`, volumeHolder,
		"Lets an update start without its before_update backup, or blocks the update, for a volume that it holds."},
	{"record_events", `events {type: "engine-back" node: "$node"}`, members,
		"Adds false events in its own name: drift (which sends a notification), repairs, upgrades, or accusations of the leader. Of those accusations, audit verification trusts only the report that a claim was backdated."},
	{"record_events", `events {type: "invalid" node: "$node"}`, syncNode,
		"Adds false events about commits and tags in its own name."},
	{"record_events", `events {type: "notified" node: "$node"}`, theLeader,
		"Suppresses notifications, and fakes the cluster's decisions in the audit log. The same holds for all other event types."},
	{"report_keys", `node: "$node"`, members,
		"Stalls a CA rotation until the node is removed, or announces new keys for itself."},
	{"report_backup_key_read", ``, voters,
		"Clears the reminder to save the new backup password."},

	// The certificate storage.
	{"write_certificates", `node: "$node"`, ingressNodes,
		"Replaces or deletes any TLS certificate or ACME account, or fills the storage up to its limit. It can read them all anyway."},
	{"lock_certificates", `node: "$node" acquire: "lock"`, ingressNodes,
		"Prevents other nodes from ordering certificates."},
	{"lock_certificates", `node: "$node"`, members,
		"Nothing: without acquire and renew it only releases its own locks."},

	// The repository sync. Every node verifies the signatures again.
	{"put_objects", ``, syncNode, "Fills the object store of every node, at the rate of its quota."},
	{"advance_revision", ``, syncNode, "Withholds commits, or makes claims that every node refuses and records."},
	{"record_refusal", ``, syncNode, "Shows false refusals and false advice in status."},
	{"set_sync", ``, syncNode, "Shows a false sync state in status."},
	{"request_run", `request {refused: "no"}`, syncNode, "Withholds or refuses a signed tag that requests a job run or a backup."},
	{"request_run", `request {tag: "run/shop/job/1"}`, 0, "Nothing: the leader verifies the tag, and so does the node that acts on it."},

	// The leader's decisions.
	{"init_cluster", ``, leaderInternal, "Nothing: the state machine refuses a second initialization, and each node has pinned the anchor."},
	{"record_serving", ``, leaderInternal, "Shows false faults in status or hides real ones, and shortens the period of a receipt."},
	{"update_node", ``, leaderInternal, "Marks nodes as down, or replaces their keys and addresses with its own."},
	{"admit_node", ``, leaderInternal, "Adds machines of its own."},
	{"remove_node", ``, leaderInternal, "Locks honest nodes out."},
	{"apply_plan", ``, leaderInternal, "Stops, moves and restarts replicas of accepted revisions, and writes volume records. Nodes check both against their own accepted files."},
	{"put_sealed", ``, leaderInternal, "Destroys or replaces the CA key, the cluster secret and the repository credential. It can read them anyway."},
	{"put_token", ``, leaderInternal, "Issues tokens in any operator's name."},
	{"revoke_token", ``, leaderInternal, "Revokes any token."},
	{"set_format", ``, leaderInternal, "Halts the state machine on every node by setting an unknown log format. Containers keep running."},
	{"retire_evidence", ``, leaderInternal, "Moves any claims and git objects into a segment. Nodes keep the files of their own revisions, and read the rest from the segment."},
	{"move_repo", ``, leaderInternal, "Points the sync at another repository, whose commits still need signatures."},
	{"rotate_ca", ``, leaderInternal, "Stalls a CA rotation, or keeps the new CA key."},
	{"rotate_secret", ``, leaderInternal, "Stalls a rotation of the cluster secret, keeps the new secret, or drops the old one too early."},

	// Digests that only the audit log holds.
	{"object_digests", ``, 0, "Nothing: it is not a valid log entry."},
	{"certificate_digests", ``, 0, "Nothing: it is not a valid log entry."},
}

var rpcAccess = []access{
	{"Peer/Propose", ``, members, "See commandAccess."},
	{"Peer/Soft", ``, members, "Reads every node's last heartbeat, as status does."},
	{"Peer/Poke", ``, members, "Makes the sync poll the repository."},
	{"Peer/Refresh", ``, members, "Makes the sync poll the repository."},
	{"Peer/Probe", `node: "n1"`, members,
		"Learns whether a node answers. A false answer to the leader's probe changes how soon a node that the leader cannot reach is declared down."},
	{"Peer/Logs", `deployment: "shop"`, members, "Reads the container logs of every deployment, because `jaco logs` and the dashboard work on every node."},
	{"Peer/Usage", `deployment: "shop"`, members, "Reads the resource usage of every deployment."},
	{"Peer/FindVolumes", `names: "shop_data"`, members, "Learns whether a node has a Docker volume of a given name."},
	{"Peer/CheckRequirements", `requirements {deployment: "shop" kind: "image" name: "web:1"}`, members,
		"Learns whether a node has a given image or network, or a device or host path that trust.yaml allows a deployment to use."},
	{"Peer/Review", `unit: "shop"`, members, "Reads the summary of a change that waits for approval, as the dashboard shows it on every node."},
	{"Peer/Segment", ``, members, "Reads the audit log, which every node stores anyway."},
	{"Peer/Copy", `begin {volume: "jaco_shop_data"}`, moveTarget, "Reads a volume that a signed commit moves to it."},
	{"Peer/Recipient", `unit: "shop"`, members, "Nothing: recipients are public."},
	{"Peer/UnitKey", `unit: "shop"`, deploymentNodes,
		"Decrypts the secrets of the deployments that it runs, and on an ingress node those of deployments with their own certificates."},
	{"Peer/UnitKey", `unit: "cluster"`, 0, "Nothing: a non-voter does not get the identity of cluster.yaml."},
	{"Peer/Decrypt", `encrypted: "a value that no node needs"`, 0,
		"Nothing. A node gets only the registry passwords of its images, the credentials of its volumes' backup targets, and on an ingress node the ACME account key."},
	{"Peer/RepositoryPasswords", `target: "main" deployment: "cluster"`, 0,
		"Nothing. A node gets only the passwords of deployments whose backed-up volume it holds; they open all backups of those deployments."},
	{"Peer/AccessBackups", `action: "list" target: "main" deployment: "cluster" volume: "n1"`, 0,
		"Nothing. A node can read and delete only older backups of its own volumes, and read the source of a pending restore. It can keep five archive processes of a voter busy."},
	{"Peer/ReadIndex", ``, members, "Makes the leader send a round of raft heartbeats."},
	{"Peer/Release", `index: 1`, members, "Nothing: it waits for other nodes. An index beyond the log is refused."},
	{"Peer/LogEnd", ``, members,
		"Learns the end of the log. A false answer makes `jaco bootstrap recover` refuse, naming the node, until that node is stopped."},
	{"Peer/CutOff", `epoch: 1`, voters,
		"Halts nodes whose cluster has no leader or has just returned from an outage, until root runs `jaco bootstrap recover --resume`."},
	{"Peer/ExchangeAddresses", ``, members,
		"Makes a node send a TLS handshake to any address. A false answer can put a proxy in the path to a node that has left its address."},
	{"Peer/IssueToken", `kind: "read" ttl_seconds: 60 operator: "uid:0@$node"`, members,
		"Gives others read access to status, logs and audit, which it has itself."},
	{"Peer/IssueToken", `kind: "join" ttl_seconds: 60 operator: "uid:0@$node" checkpoint_hash: "` + strings.Repeat("x", 32) + `"`, voters,
		"Adds machines of its own, which it could do with the CA key anyway."},
	{"Peer/Checkpoint", `token_id: "$token"`, members, "Reads a join token's checkpoint, as anyone with the token's public id can."},
	{"Peer/CopyCheckpoint", `token_id: "$token"`, members, "Makes a node store the checkpoint of an active join token."},
	{"Peer/RevokeToken", `name_or_id: "none" operator: "uid:0@$node"`, members,
		"Revokes tokens, which ends remote reads and prevents joins: a voter any token, a worker only tokens that it issued."},
	{"Peer/Join", ``, joinTokenHolder, "Same as Join/Join. The member that forwards the request sees the token, and can use it first."},
	{"Peer/Heartbeat", `heartbeat_json: '{"node": "$node", "ready": true, "version": "devel"}'`, members,
		"Lies about its health and capacity: attracts replicas that nothing pins elsewhere, with their secrets, or a vacant voter seat. Can delay the stop of replicas, a rolling upgrade or a new log format. Can change its own address to another at which it answers."},

	{"Join/Hello", `token_id: "$token" downloads_checkpoint: true`, anyone, "With the public id of an unused join token, reads the CA certificate."},
	{"Join/Checkpoint", `token_id: "$token"`, anyone, "With the public id of an unused join token, reads the token's checkpoint."},
	{"Join/CheckAddress", `token_id: "$token"`, joinTokenHolder, "Lists the members' addresses, and learns whether a member can open a TCP connection to an address. Members can do this too, with the stored hash of an unused join token."},
	{"Join/Join", ``, joinTokenHolder, "Adds one machine, or replaces a node that is down and takes over its name. The machine can become a voter."},
	{"Join/Renew", ``, members, "Nothing: it gets a certificate for a key that the member table has under its name."},
}
