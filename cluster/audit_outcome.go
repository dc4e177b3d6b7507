package cluster

import "errors"

// refusalCode identifies why a command was refused. The audit chain
// hashes the code instead of the error's text. Every node must derive the same code. Renaming a
// code, or giving an existing error another code, therefore requires a new log format.
type refusalCode string

// The general codes, for errors that have no code of their own. See codeOf.
const (
	codeInvalid  refusalCode = "invalid"
	codeConflict refusalCode = "conflict"
	codeExists   refusalCode = "exists"
	codeToken    refusalCode = "token"
	codeRefused  refusalCode = "refused"
)

// The specific codes, for refusals that an operator may have to act on. See withCode.
const (
	codeTokenUnknown     refusalCode = "token-unknown"
	codeTokenUsed        refusalCode = "token-used"
	codeTokenRevoked     refusalCode = "token-revoked"
	codeTokenExpired     refusalCode = "token-expired"
	codeTokenNameInUse   refusalCode = "token-name-in-use"
	codeTokenLimit       refusalCode = "token-limit"
	codeNodeNameInUse    refusalCode = "node-name-in-use"
	codeNodeKeyInUse     refusalCode = "node-key-in-use"
	codeNodeAddressInUse refusalCode = "node-address-in-use"
	codeLastNode         refusalCode = "last-node"
	codeCARotating       refusalCode = "ca-rotating"
	codeCertificateLimit refusalCode = "certificate-limit"
	codeLockHeld         refusalCode = "lock-held"
)

// refusalExplanations has the text that is shown with each code. The texts are not stored, and may
// be reworded.
var refusalExplanations = map[refusalCode]string{
	codeInvalid:  "the command is malformed or breaks a rule",
	codeConflict: "the command does not fit the cluster's state, usually because the state changed after the command was prepared",
	codeExists:   "the command creates a record that already exists",
	codeToken:    "the join token was not accepted",
	codeRefused:  "the command was not applied",

	codeTokenUnknown:     "the join token does not exist",
	codeTokenUsed:        "a node has already joined with the token",
	codeTokenRevoked:     "the join token was revoked, or the node that issued it was removed",
	codeTokenExpired:     "the join token has expired",
	codeTokenNameInUse:   "an active token has the same name",
	codeTokenLimit:       "the node has reached its limit of active tokens",
	codeNodeNameInUse:    "a member that is not down has the same name",
	codeNodeKeyInUse:     "another member has the same certificate key",
	codeNodeAddressInUse: "another member has the same address",
	codeLastNode:         "the last node of a cluster cannot be removed",
	codeCARotating:       "no node can join while the cluster CA is being rotated",
	codeCertificateLimit: "the certificate storage is full",
	codeLockHeld:         "the certificate lock is already held",
}

// codedError is a refusal with a specific code.
type codedError struct {
	code refusalCode
	err  error
}

func (e *codedError) Error() string { return e.err.Error() }
func (e *codedError) Unwrap() error { return e.err }

// withCode attaches a specific code to err. The error's text is unchanged, and errors.Is still
// matches the errors that it wraps.
func withCode(code refusalCode, err error) error { return &codedError{code, err} }

// codeOf returns the code that withCode attached to the error. Without such a code, it returns the
// general code for the wrapped sentinel error, such as ErrInvalid.
func codeOf(refusal error) refusalCode {
	if coded, ok := errors.AsType[*codedError](refusal); ok {
		return coded.code
	}
	switch {
	case errors.Is(refusal, ErrInvalid):
		return codeInvalid
	case errors.Is(refusal, ErrConflict):
		return codeConflict
	case errors.Is(refusal, ErrExists):
		return codeExists
	case errors.Is(refusal, ErrToken):
		return codeToken
	}
	return codeRefused
}

// outcome returns the AuditEntry.Outcome for a refused command: the error's code, or the error's
// text in an old log.
func (t *applier) outcome(refusal error) string {
	if !t.rules().outcomeIsCode {
		return legacyOutcome(refusal)
	}
	return string(codeOf(refusal))
}

// describeOutcome adds the explanation to an outcome that is a code. It returns the error texts of
// older formats and unknown codes unchanged.
func describeOutcome(outcome string) string {
	return WithReason(outcome, refusalExplanations[refusalCode(outcome)])
}
