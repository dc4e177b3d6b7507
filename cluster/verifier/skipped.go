package verifier

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// maxSkipped limits the length of Record.Skipped.
	maxSkipped = 1000
	// catchUpTime is how long after a recovery a claim may still be a further part of the commits that are missing from the
	// restored state; see Evaluation.Halfway.
	catchUpTime = time.Hour
)

// catchesUp reports whether the claim may contain commits that the cluster had accepted before a recovery. Superseded
// revisions are compiled only in that case, because compiling them can be slow.
func (e *Evaluation) catchesUp(era cluster.Era) bool {
	if e.Rules < signing.RulesChanges || !era.Recovered {
		return false
	}
	for _, unit := range e.From.Units {
		if unit.At.After(era.Since.Add(catchUpTime)) {
			return false
		}
	}
	return true
}

// skippedVolumes returns the new entries of verified.View.Skipped. They come from the revisions that the claim supersedes,
// including those that ran before it, because the commits may arrive in several claims.
func (e *Evaluation) skippedVolumes(src signing.Source, change claimcheck.Renaming) (skipped []verified.SkippedVolume) {
	names := slices.Concat(e.Verdict.Approved, slices.Collect(maps.Keys(e.Verdict.Passed)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if name == signing.ClusterUnit {
			continue
		}
		revisions := append([]*desired.Deployment{change.Old(name)}, e.supersededRevisions(src, name)...)
		engines := map[string]string{} // the latest, by the volume's name
		for _, d := range revisions {
			for i := 0; d != nil && i < len(d.Volumes); i++ {
				if v := &d.Volumes[i]; v.Backup != nil {
					engines[v.Name] = v.EngineName(name)
				}
			}
		}
		if d := change.New(name); d != nil {
			for _, v := range d.Volumes {
				delete(engines, v.Name)
			}
		}
		for _, volume := range slices.Sorted(maps.Keys(engines)) {
			skipped = append(skipped, verified.SkippedVolume{Deployment: name, Volume: volume, DockerName: engines[volume]})
		}
	}
	return skipped
}

// supersededRevisions compiles the last revisions of a deployment that the claim both approves and replaces, oldest
// first. It omits those that are invalid or cannot be read.
func (e *Evaluation) supersededRevisions(src signing.Source, name string) (revisions []*desired.Deployment) {
	all := e.Verdict.Passed[name]
	for _, passed := range all[max(0, len(all)-maxHalfwayRevisions):] {
		if passed.Tree.IsZero() || name == signing.ClusterUnit {
			continue
		}
		key := contentKey{unit: name, tree: passed.Tree, folder: passed.Folder, environment: passed.Environment}
		if result, err := compileUnit(e.Verdict.Computed.Over(src), key, desired.Options{Ungated: true, Strict: true}); err == nil && result.invalid == nil {
			revisions = append(revisions, result.deployment)
		}
	}
	return revisions
}
