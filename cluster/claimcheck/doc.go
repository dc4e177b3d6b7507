// Package claimcheck holds the rules that apply to a commit or tag in addition to its signatures: the
// compiler's options, the guard against mass deletions, the detection of renamed deployments, and the
// takeover of volumes.
//
// The verifier, the plan, the review and the verification of bundles all use these functions, so that
// they reach the same result.
package claimcheck
