// Package gitsync follows one branch of a git repository. It detects a new head, fetches the
// objects, passes them to a [Judge] for verification, and records the result and its evidence in a
// [Log]. One such pass is called a round.
//
// The package follows these rules:
//   - It makes no trust decisions. It only fetches, collects evidence, and remembers what it has
//     already reported.
//   - Servers and webhooks are untrusted. Objects are checked against their ids and packs against
//     the [Limits]. A webhook's body is never parsed.
//   - The mirror is a cache. It can be deleted at any time, and is then rebuilt.
//   - Fetching does not depend on the host's setup. It uses no git binary, git or SSH
//     configuration, SSH agent or checkout. Only the standard proxy environment variables apply,
//     for HTTP and HTTPS.
//   - Nodes never write to the repository. [Mirror.Push] is for bots that run outside the cluster,
//     and needs git to be installed if the repository is local.
//   - An idle Syncer makes one ref query per poll interval, and does not call the Log.
package gitsync
