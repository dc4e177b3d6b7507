package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// DisplayName returns the deployment's name as users write it, such as shop@prod.
func (d *Deployment) DisplayName() string {
	return signing.QualifiedName(d.FolderName(), d.Environment)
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

// Completed reports whether a service is a job whose replicas have all completed, such as a migration.
func (s *Service) Completed() bool {
	return len(s.Replicas) > 0 && s.Healthy >= s.Desired && !slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Phase != cluster.Complete })
}
