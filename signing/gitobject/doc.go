// Package gitobject reads git objects from an untrusted source. It does not use the clock, the disk or
// the network, and does not depend on the trust policy.
//
//   - [ReadObject] checks the type and id of every object, and detects SHA-1 collision attacks.
//   - [DecodeCommit], [DecodeTag] and [DecodeTree] accept only what git itself writes, so that two
//     parsers cannot interpret an object differently. The signed payload is cut from the raw object,
//     and is never re-encoded.
//   - [NewSizeProof] replaces a blob that is too large to read with a proof of its size.
//   - [NewTreeFS] presents a tree as a file system.
//
// The texts of errors can be stored in the log: see [TextDuplicateEntry] before you reword an error.
package gitobject
