package cluster

// Before FormatTypedReasons, the log stored some facts only in sentences that code parsed. This
// file has those sentences, and all code that parses them. Other code reads typed fields.
//
// Never edit the texts. Old logs and backups contain them, and the older nodes of a cluster that is
// being upgraded still write and parse them. TestLegacyText pins every string literal in this file
// and in any file named legacy_text_*.go.

// Prefixes of Node.Reason.
const (
	reasonStopping = "jacod is stopping"
	reasonSilent   = "no heartbeat since "
	reasonDown     = "does not answer since "
	// clockReason starts the clock warning, which is the last part of the reason.
	clockReason = "its clock is "
)
