package signing

import (
	"errors"
	"strings"
)

// These limits apply to a deployment folder that is too large or too malformed to walk completely.
// At most maxShallow of its files are reported, and about maxShallowSteps tree entries are compared
// to find them.
const (
	maxShallow      = 100
	maxShallowSteps = 2_000
)

// isUnitFolder reports whether path is a deployment's folder.
func isUnitFolder(path string) bool {
	name, found := strings.CutPrefix(path, deployDir+"/")
	return found && !strings.Contains(name, "/")
}

// count adds to the comparison's counters and enforces its limits. If a total limit is exceeded,
// the error is a refusal of the commit. If the limit of the current deployment folder is exceeded,
// the error is a folderError.
func (c *comparison) count(steps, found int) error {
	c.steps += steps
	c.found += found
	switch {
	case c.found > maxChangedPaths:
		return refuse(ReasonTooLarge, "the commit changes more than %d files", maxChangedPaths)
	case c.steps > maxTreeSteps:
		return refuse(ReasonTooLarge, "the commit's trees have more than %d entries", maxTreeSteps)
	case c.inUnit.found > 0 && c.found > c.inUnit.found:
		return &folderError{blockTooManyFiles}
	case c.inUnit.steps > 0 && c.steps > c.inUnit.steps:
		return &folderError{blockTooManyEntries}
	}
	return nil
}

// longPath returns the error for a path longer than maxPath.
func (c *comparison) longPath() error {
	if c.inUnit != (budget{}) {
		return &folderError{blockLongPath}
	}
	return refuse(ReasonTooLarge, "the commit contains a path longer than %d bytes", maxPath)
}

// folderError is the reason why a deployment's folder cannot be walked completely. It affects only
// that deployment.
type folderError struct{ kind blockKind }

func (e *folderError) Error() string { return "the deployment's folder exceeds a size limit" }

// walkFolder calls visit for the differing files in one deployment's folder. If the folder is too
// large or contains a malformed tree, walkFolder falls back to a partial result. It visits the
// folder's own path, with its tree versions, and then only the differing files nearest to the top
// of the folder.
func (c *comparison) walkFolder(at pathVersions, visit func(path string, versions []version) error) error {
	c.inUnit = budget{steps: c.steps + maxUnitSteps, found: c.found + maxUnitPaths}
	defer func() { c.inUnit = budget{} }()
	var files []pathVersions
	err := c.walk([]pathVersions{at}, func(path string, versions []version) error {
		files = append(files, pathVersions{path: path, versions: versions})
		return nil
	})
	if fault := folderFault(err); fault.kind != notBlocked {
		c.fault = fault
		files, err = c.shallow(at)
		files = append([]pathVersions{at}, files...)
	}
	if err != nil {
		return err
	}
	for _, file := range files {
		if err := visit(file.path, file.versions); err != nil {
			return err
		}
	}
	return nil
}

// folderFault converts an error that affects only one deployment folder to a blockCause. It returns
// the zero blockCause for nil and for all other errors.
func folderFault(err error) blockCause {
	fault, isFault := errors.AsType[*folderError](err)
	_, isRefusal := errors.AsType[*refusalError](err)
	switch {
	case err == nil || isSourceError(err):
	case isFault:
		return blockCause{kind: fault.kind}
	case isRefusal:
	case errors.Is(err, ErrMalformed) && !errors.Is(err, ErrTampered):
		return blockCause{kind: blockMalformedTree, detail: err.Error()}
	}
	return blockCause{}
}

// shallow returns the files nearest to the top of a folder that c.settled does not skip. It ignores
// subtrees that are malformed or too large.
func (c *comparison) shallow(at pathVersions) ([]pathVersions, error) {
	var files []pathVersions
	end := c.steps + maxShallowSteps
	c.inUnit = budget{steps: end}
	for queue := []pathVersions{at}; len(queue) > 0 && len(files) < maxShallow && c.steps < end; queue = queue[1:] {
		if !queue[0].tree {
			files = append(files, queue[0])
			continue
		}
		children, err := c.children(queue[0])
		if err != nil && folderFault(err).kind == notBlocked {
			return nil, err
		}
		queue = append(queue, children...)
	}
	return files, nil
}
