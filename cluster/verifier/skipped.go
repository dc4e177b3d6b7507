package verifier

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// maxSkipped limits the length of Record.Skipped.
	maxSkipped = 1000
	// catchUpTime is how long after a recovery a claim may still be a further part of the commits that the restored
	// state lacks; see Evaluation.Halfway.
	catchUpTime = time.Hour
)

// catchesUp reports whether the claim may contain commits that the cluster had accepted before a recovery. Only such a
// claim is worth compiling its superseded revisions.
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

// skippedVolumes returns the new entries of cluster.View.Skipped. The function running returns a deployment's revision
// after the claim, or nil.
func (e *Evaluation) skippedVolumes(src signing.Source, running func(string) *desired.Deployment) (skipped []cluster.SkippedVolume) {
	src = e.Verdict.Computed.Over(src)
	for _, name := range slices.Sorted(maps.Keys(e.Verdict.Passed)) {
		if name == signing.ClusterUnit {
			continue
		}
		engines := map[string]string{} // the latest, by the volume's name
		for _, passed := range e.Verdict.Passed[name] {
			if passed.Tree.IsZero() {
				continue
			}
			key := contentKey{unit: name, tree: passed.Tree, folder: passed.Folder, environment: passed.Environment}
			result, err := compileUnit(src, key, desired.Options{Ungated: true, Strict: true})
			if err != nil || result.invalid != nil {
				continue
			}
			for _, v := range result.deployment.Volumes {
				if v.Backup != nil {
					engines[v.Name] = v.EngineName(name)
				}
			}
		}
		if d := running(name); d != nil {
			for _, v := range d.Volumes {
				delete(engines, v.Name)
			}
		}
		for _, volume := range slices.Sorted(maps.Keys(engines)) {
			skipped = append(skipped, cluster.SkippedVolume{Deployment: name, Volume: volume, Engine: engines[volume]})
		}
	}
	return skipped
}
