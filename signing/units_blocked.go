package signing

import (
	"fmt"
	"slices"
)

// faultFinder finds problems that block a unit regardless of signatures: an invalid deployment
// name, an entry of the wrong type such as a symlink, or a folder that was renamed to an invalid
// name. It compares the trees before and after a change.
type faultFinder struct {
	history       *history
	before, after surface
}

// of returns the problem that blocks a unit, or nil. Approved is whether the unit has approved
// content, and was is its previous problem.
func (f faultFinder) of(unit string, approved bool, was *Blocked) (*Blocked, error) {
	if unit == ClusterUnit {
		if mode := f.after[surfaceCluster].mode; mode != 0 && !isFile(mode) {
			return &Blocked{Reason: "cluster.yaml is " + kindOf(mode) + ", it must be a file: put the file back"}, nil
		}
		return nil, nil
	}
	if mode := f.after[surfaceDeploy].mode; mode != 0 && mode != ModeTree {
		if !approved {
			return nil, nil
		}
		return &Blocked{Reason: "deployments is " + kindOf(mode) + ", it must be a folder: put the folder back"}, nil
	}
	here, err := f.history.unitVersion(f.after, unit)
	if err != nil {
		return nil, err
	}
	if !here.id.IsZero() {
		if problem := entryProblem(unit, here.mode, approved); problem != "" {
			return &Blocked{Reason: problem}, nil
		}
		return nil, nil
	}
	if !approved {
		return nil, nil
	}
	by, err := f.successor(was)
	if err != nil || by == "" {
		return nil, err
	}
	return &Blocked{By: by, Reason: fmt.Sprintf("deployments/%s is gone, and deployments/%s, which cannot be deployed, came in its place: "+
		"%[1]s runs on until that is renamed or removed", unit, by)}, nil
}

// successor returns the entry to which a missing folder was probably renamed: an undeployable entry
// that appeared in the change that removed the folder. While that entry exists, the removal is
// treated as a mistaken rename. The result is "" if there is no such entry.
func (f faultFinder) successor(was *Blocked) (string, error) {
	after, err := f.faulty(f.after)
	if err != nil || len(after) == 0 {
		return "", err
	}
	if was != nil && slices.Contains(after, was.By) {
		return was.By, nil
	}
	before, err := f.faulty(f.before)
	if err != nil {
		return "", err
	}
	for _, name := range after {
		if !slices.Contains(before, name) {
			return name, nil
		}
	}
	return "", nil
}

// faulty lists the entries of deployments/ that cannot be deployed, in git's order.
func (f faultFinder) faulty(s surface) ([]string, error) {
	entries, err := f.history.folders(s)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		name := plainName(entry.Name)
		if entryProblem(unitOf(name), entry.Mode, false) != "" {
			names = append(names, name)
		}
	}
	return names, nil
}

// entryProblem returns the reason why an entry of deployments/ cannot be deployed, or "" if there
// is no problem. A regular file is ignored, unless it replaces an approved deployment.
func entryProblem(unit string, mode uint32, approved bool) string {
	name := folderOf(unit)
	path := deployDir + "/" + name
	switch {
	case mode == ModeTree:
		if problem := deploymentNameProblem(name); problem != "" {
			return path + ": " + problem
		}
	case isFile(mode) && !approved:
	case mode == ModeSubmodule:
		return path + " is a submodule, as `git add` makes of a clone: run `git rm --cached " + path + "`, " +
			"remove its .git, and add its files"
	default:
		return path + " is " + kindOf(mode) + ", a deployment is a folder with files: put the folder there"
	}
	return ""
}

// kindOf describes a git mode for messages.
func kindOf(mode uint32) string {
	switch mode {
	case ModeTree:
		return "a folder"
	case ModeSymlink:
		return "a symbolic link"
	case ModeSubmodule:
		return "a submodule"
	}
	return "a file"
}

// findFault returns the problem that blocks a unit at this step, or nil.
func (s *step) findFault(name string, state unitState) (*Blocked, error) {
	find := faultFinder{history: s.verifier.history, before: s.verifier.surface, after: s.surface}
	if s.verifier.anchor {
		find.before = surface{}
	}
	blocked, err := find.of(name, !state.tree.IsZero(), state.blocked)
	return s.dateFault(state, blocked), err
}

// dateFault sets Blocked.Since to the step's commit, or keeps the earlier value if the unit already
// had the same problem.
func (s *step) dateFault(state unitState, blocked *Blocked) *Blocked {
	if blocked == nil {
		return nil
	}
	blocked.Since = s.commit.ID
	if was := state.blocked; was != nil && was.Reason == blocked.Reason && was.By == blocked.By {
		blocked.Since = was.Since
	}
	return blocked
}
