package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// groupBy groups the items that have the same key, in the order of their first appearance.
func groupBy[T any, K comparable](items []T, key func(T) K) (groups [][]T) {
	index := map[K]int{}
	for _, item := range items {
		k := key(item)
		if _, found := index[k]; !found {
			index[k] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	return groups
}

// FolderName returns the deployment's name without its environment.
func (d *Deployment) FolderName() string { return cmp.Or(d.Folder, d.Name) }

// GroupEnvironments returns the environments of each folder, with production first and previews last. The deployments must be
// sorted by name, as in Status.
func GroupEnvironments(deployments []Deployment) [][]*Deployment {
	var permanent, previews []*Deployment
	for i := range deployments {
		if d := &deployments[i]; d.Preview == nil {
			permanent = append(permanent, d)
		} else {
			previews = append(previews, d)
		}
	}
	return groupBy(append(permanent, previews...), (*Deployment).FolderName)
}

// PendingGroup holds the waiting changes that one command reviews. They belong to the environments of one folder.
type PendingGroup struct {
	Folder  string
	Changes []Pending
}

// GroupPending groups waiting changes by folder. A change with another remedy than a review has its own group.
func (c *Cluster) GroupPending(pending []Pending) (groups []PendingGroup) {
	type key struct{ folder, alone string }
	keyOf := func(p Pending) key {
		folder, _ := signing.SplitUnitName(c.Environments, p.Deployment)
		if p.Review == "" || p.Withdrawal != nil {
			return key{folder, p.Deployment}
		}
		return key{folder: folder}
	}
	for _, changes := range groupBy(pending, keyOf) {
		groups = append(groups, PendingGroup{Folder: keyOf(changes[0]).folder, Changes: changes})
	}
	return groups
}

// NextStep returns the command that a signer should run for all of the group's changes, or "".
func (g PendingGroup) NextStep() string {
	if len(g.Changes) == 1 {
		return g.Changes[0].NextStep()
	}
	return verified.ApproveCommand(g.Folder)
}

// PendingLine is a commit that waits for the same reason in one or more deployments.
type PendingLine struct {
	Revision, Reason string
	Deployments      []string
}

// Lines returns each commit and reason of the group once.
func (g PendingGroup) Lines() (lines []PendingLine) {
	for _, same := range groupBy(g.Changes, func(p Pending) [2]string { return [2]string{p.Revision, p.Reason} }) {
		line := PendingLine{Revision: same[0].Revision, Reason: same[0].Reason}
		for _, p := range same {
			line.Deployments = append(line.Deployments, p.Deployment)
		}
		lines = append(lines, line)
	}
	return lines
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
