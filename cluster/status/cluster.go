package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Cluster describes the cluster as a whole, as seen by the node that answers the request.
type Cluster struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Version string `json:"version"` // the answering node's jacod version
	Node    string `json:"node"`    // the answering node
	Leader  string `json:"leader"`  // "" if there is no leader
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`  // last raft index that the answering node applied
	Quorum  bool   `json:"quorum"` // enough voters are reachable to commit changes
	Voters  int    `json:"voters"`
	Nodes   int    `json:"nodes"`
	Ready   int    `json:"ready"`
	// Environments lists the answering node's pinned environments, in order.
	Environments []string `json:"environments,omitempty"`
	// Domains maps the domains of the dashboard and the webhook to their fields in cluster.yaml.
	Domains map[string]string `json:"domains,omitempty"`
	// Upgrade is the jacod version that cluster.yaml requests, or "".
	Upgrade string `json:"upgrade,omitempty"`
	// Warnings describe problems that affect the whole cluster, and how to fix them.
	Warnings []string `json:"warnings"`
	// WarningDetails lists the same warnings with their codes.
	WarningDetails []Warning `json:"warning_details,omitempty"`
}

// Warning is the text of a warning with its code.
type Warning struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
	// Tag is the tag that the warning names, if the tag was refused or ignored, or has expired.
	Tag string `json:"tag,omitempty"`
}

// DisplayName returns the name that users write for a value of a field "deployment": shop@prod for shop, and
// shop@staging for shop--staging. The value may continue after a slash, as in shop/db.
func (c *Cluster) DisplayName(name string) string {
	deployment, _, _ := strings.Cut(name, "/")
	if slices.Contains([]string{"", signing.TrustUnit, signing.ReanchorUnit, signing.ClusterUnit, cluster.StateBackup}, deployment) {
		return name
	}
	return signing.QualifiedName(signing.SplitUnitName(c.Environments, deployment)) + name[len(deployment):]
}

// DisplayList joins the results of DisplayName with commas.
func (c *Cluster) DisplayList(names []string) string {
	shown := make([]string, len(names))
	for i, name := range names {
		shown[i] = c.DisplayName(name)
	}
	return strings.Join(shown, ", ")
}

// Deployment is the inverse of DisplayName. It returns a name without an environment unchanged.
func (c *Cluster) Deployment(name string) string {
	folder, environment := signing.SplitQualifiedName(name)
	return cmp.Or(signing.UnitName(c.Environments, folder, environment), name)
}

// DisplayRecord returns an audit record for people to read: with display names, and with the signer of a tag as
// its actor. The log stores messages with the internal names. A name such as "web" can also be an ordinary word, so
// it is replaced only before a slash, or after "deployment" or "of".
func (c *Cluster) DisplayRecord(r cluster.AuditRecord) cluster.AuditRecord {
	names := r.Deployments()
	r.Actor = cmp.Or(r.Signer, r.Actor)
	if len(c.Environments) == 0 {
		return r
	}
	words := strings.Split(r.Message, " ")
	for i, word := range words {
		name, rest := word, ""
		if end := strings.IndexAny(word, "/,:;)"); end >= 0 {
			name, rest = word[:end], word[end:]
		}
		further := strings.Contains(name, "--") && !strings.HasPrefix(c.DisplayName(name), name)
		marked := strings.Count(rest, "/") == 1 || i > 0 && slices.Contains([]string{"deployment", "of"}, words[i-1])
		if slices.Contains(names, name) && (further || marked) {
			words[i] = c.DisplayName(name) + rest
		}
	}
	for i, name := range names {
		names[i] = c.DisplayName(name)
	}
	r.Message, r.Deployment = strings.Join(words, " "), strings.Join(names, ",")
	repeating := []cluster.EventType{cluster.EventAwaitingApproval, cluster.EventConverged, cluster.EventInvalid, cluster.EventPolicyOutdated}
	if len(names) > 1 && slices.Contains(repeating, cluster.EventType(r.Type)) {
		r.Message = mergeRepeats(r.Message, names)
	}
	return r
}

// mergeRepeats shortens a message in which clauses differ only in the name of a deployment, or not at all. For example,
// "a@x runs; a@y runs" becomes "a@x, a@y runs".
func mergeRepeats(message string, names []string) string {
	nameIn := func(clause string) string {
		words := strings.Fields(clause)
		if i := slices.IndexFunc(words, func(word string) bool { return slices.Contains(names, word) }); i >= 0 {
			return words[i]
		}
		return ""
	}
	withoutName := func(clause string) string { return strings.Replace(clause, nameIn(clause), "", 1) }
	var merged []string
	for _, same := range groupBy(strings.Split(message, "; "), withoutName) {
		var subjects []string
		for _, clause := range same {
			subjects = append(subjects, nameIn(clause))
		}
		merged = append(merged, strings.Replace(same[0], subjects[0], strings.Join(slices.Compact(subjects), ", "), 1))
	}
	return strings.Join(merged, "; ")
}

// WarningAboutTag returns the warning that names a refused, ignored or expired tag, or "".
func (c *Cluster) WarningAboutTag(tag string) string {
	for _, w := range c.WarningDetails {
		if w.Tag == tag {
			return w.Message
		}
	}
	return ""
}
