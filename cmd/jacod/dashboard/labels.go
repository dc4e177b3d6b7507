package dashboard

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// typeLabel returns the words that pages show for the type of an audit record.
func typeLabel(recordType string) string {
	switch cluster.EventType(recordType) {
	case cluster.EventRolledBack:
		return "rolled back"
	case cluster.EventJobLeftOut:
		return "job skipped"
	default:
		return strings.ReplaceAll(recordType, "-", " ")
	}
}

// changeLabel returns the words that pages show for the way in which a service has changed.
func changeLabel(kind desired.ChangeKind) string {
	if kind == desired.UpdatedPolicy {
		return "settings changed"
	}
	return string(kind)
}
