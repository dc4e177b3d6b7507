package status

import (
	"cmp"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// The nodes of released versions send no codes. This file recovers the few that the CLI acts on.

// CodeOrLegacy returns the service's code, also if the node that responded sent none.
func (s *Service) CodeOrLegacy() Code {
	return cmp.Or(s.Code, ServiceCode(&cluster.Service{Reason: s.Reason}))
}

// CodeOrLegacy returns the replica's code, also if the node that responded sent none.
func (r *Replica) CodeOrLegacy() Code {
	return cmp.Or(r.Code, Code((&cluster.Replica{Reason: r.Reason}).DetailedCode()))
}

// WarningAboutTag returns the warning that names a refused, ignored or expired tag, or "". Released
// versions send no WarningDetails, so their texts are searched for the tag's name.
func (c *Cluster) WarningAboutTag(tag string) string {
	for _, w := range c.WarningDetails {
		if w.Tag == tag {
			return w.Message
		}
	}
	for _, warning := range c.Warnings {
		if len(c.WarningDetails) == 0 && strings.Contains(warning, tag) {
			return warning
		}
	}
	return ""
}
