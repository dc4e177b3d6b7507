// Package status defines the document that "jaco status" and the dashboard show, and the questions that a reader can
// ask of it. Package diagnosis computes the document.
//
// The type of each field of Status is in the file of its name, together with the types that only it contains. For
// example, deployment.go has Deployment and Preview. The file codes.go has the codes of reasons and warnings.
//
// The JSON form of Status is a public interface (docs/reference/json.md): fields may be added, but never
// renamed or removed.
package status
