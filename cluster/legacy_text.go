package cluster

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Before formatTypedReasons, the log stored some facts only in sentences that code parsed. This
// file has those sentences, and all code that parses them. Other code reads typed fields.
//
// Never edit the texts. Old logs and backups contain them. TestLegacyText pins every string
// literal in this file and in any file named legacy_text_*.go.
//
// Fields are derived when a record is read, and are never stored. Every node must have the same
// state, whichever version applied the log.

// legacyOutcome returns the AuditEntry.Outcome of a refused command before formatTypedReasons. The
// audit chain hashes it, so the errors that are listed in testdata/apply_errors.txt must keep their
// texts.
func legacyOutcome(refusal error) string { return refusal.Error() }

// Prefixes of Node.Reason.
const (
	NodeReasonStopping = "jacod is stopping"
	NodeReasonSilent   = "no heartbeat since "
	NodeReasonDown     = "does not answer since "
	// NodeReasonClock starts the clock warning, which is the last part of the reason.
	NodeReasonClock = "its clock is "
)

func (n Node) hasTypedFields() bool { return n.Cause != "" || n.ClockWarning != "" }

// WithLegacyFields fills in Cause and ClockWarning by parsing Reason. It returns n unchanged if
// either field is already set.
func (n Node) WithLegacyFields() Node {
	if n.hasTypedFields() {
		return n
	}
	switch {
	case strings.HasPrefix(n.Reason, NodeReasonStopping):
		n.Cause = NodeStopping
	case strings.HasPrefix(n.Reason, NodeReasonSilent):
		n.Cause = NodeSilent
	case strings.HasPrefix(n.Reason, NodeReasonDown):
		n.Cause = NodeUnreachable
	}
	if i := strings.Index(n.Reason, NodeReasonClock); i >= 0 {
		n.ClockWarning = n.Reason[i:]
	}
	return n
}

// Parts of Event.Message.
const (
	claimPrefix    = "claim "
	timelySuffix   = " was made when it says"
	untimelySuffix = " refused (wrong-time)"
	notifiedPrefix = "told "
	epochPrefix    = "epoch "
)

// ClaimRefusedMessage returns the message of the event that reports a refused claim.
func ClaimRefusedMessage(claim uint64, reason signing.Reason, detail string) string {
	return fmt.Sprintf("%s%d refused (%s): %s", claimPrefix, claim, reason, detail)
}

// Message returns the Event.Message for an event whose Timing is t.
func (t ClaimTiming) Message() string {
	if t.Timely {
		return fmt.Sprintf("%s%d%s: %s", claimPrefix, t.Claim, timelySuffix, t.Detail)
	}
	return ClaimRefusedMessage(t.Claim, ReasonWrongTime, t.Detail)
}

// Message returns the Event.Message for an EventNotified whose Notification is n.
func (n Notification) Message() string {
	return fmt.Sprintf("%s%s: %s %s", notifiedPrefix, n.Receiver, n.Subject, n.Value)
}

// RecoveredMessage returns the message of an EventRecovered. The detail is free text.
func RecoveredMessage(epoch uint64, detail string) string {
	return fmt.Sprintf("%s%d: %s", epochPrefix, epoch, detail)
}

// EdgeEventMessage returns the message for an event that the edge process reported. The number is
// never parsed, and only makes each message unique. If the edge sends an event again after an
// upgrade of jacod, the duplicate can thus be recognized in the log.
func EdgeEventMessage(message string, number uint64) string {
	return fmt.Sprintf("%s (event %d of the edge)", message, number)
}

// legacyRunTooOld is the text that Apply stores in TagRequest.Refused for a tag that is too old.
// Every version must store the same text.
const legacyRunTooOld = "it is older than the %d requests that are remembered, and may have run: make a new tag"

func (e Event) hasTypedFields() bool { return e != e.withoutTypedFields() }

func (e Event) withoutTypedFields() Event {
	e.Timing, e.Notification, e.Epoch = ClaimTiming{}, Notification{}, 0
	return e
}

// WithLegacyFields fills in the typed fields of e by parsing Message, unless a typed field is
// already set.
func (e Event) WithLegacyFields() Event {
	switch {
	case e.hasTypedFields():
	case e.Type == EventLeaderMisbehaviour:
		e.Timing = parseClaimTiming(e.Message)
	case e.Type == EventNotified:
		e.Notification = parseNotification(e.Message)
	case e.Type == EventRecovered:
		if head, _, found := strings.Cut(e.Message, ": "); found {
			e.Epoch = numberAfter(epochPrefix, head)
		}
	}
	return e
}

func parseClaimTiming(message string) ClaimTiming {
	head, _, _ := strings.Cut(message, ":")
	_, detail, _ := strings.Cut(message, ": ")
	if claim, found := strings.CutSuffix(head, timelySuffix); found {
		return ClaimTiming{Claim: numberAfter(claimPrefix, claim), Timely: true, Detail: detail}
	}
	claim, found := strings.CutSuffix(head, untimelySuffix)
	if number := numberAfter(claimPrefix, claim); found && number != 0 {
		return ClaimTiming{Claim: number, Detail: detail}
	}
	return ClaimTiming{}
}

func parseNotification(message string) Notification {
	rest, hasPrefix := strings.CutPrefix(message, notifiedPrefix)
	receiver, rest, hasReceiver := strings.Cut(rest, ": ")
	subject, value, hasValue := strings.Cut(rest, " ")
	if !hasPrefix || !hasReceiver || !hasValue {
		return Notification{}
	}
	return Notification{Receiver: receiver, Subject: subject, Value: value}
}

// numberAfter parses text that consists of the prefix followed by a number without leading zeros.
// It returns the number, or 0 if the text has any other form.
func numberAfter(prefix, text string) uint64 {
	n, err := strconv.ParseUint(strings.TrimPrefix(text, prefix), 10, 64)
	if err != nil || text != prefix+strconv.FormatUint(n, 10) {
		return 0
	}
	return n
}
