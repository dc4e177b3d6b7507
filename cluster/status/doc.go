// Package status builds the document that "jaco status" and the dashboard show. Build combines the
// replicated state, the answering node's verified desired state and the leader's in-memory state,
// and explains problems in text for people. It only reads its input, and takes the time as an
// argument.
//
// The JSON form of Status is a public interface (docs/reference/json.md): fields may be added, but never
// renamed or removed.
package status
