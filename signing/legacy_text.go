package signing

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// This file converts between a blockCause and its stored form, the text in Blocked.Reason. Users
// see Blocked.Message, not this text.
//
// The text is stored in each node's trust store, and in the checkpoint that a joining node
// receives. Released versions compare the text to decide whether a unit still has the same problem.
// A typed field cannot replace it, because those versions refuse a checkpoint with an unknown
// field.
//
// Never edit the texts. TestLegacyBlockedReasons pins them.

// legacyTreeErrors lists the errors of DecodeTree whose stored spelling differs from their current
// spelling. Each text is a suffix of the error message.
var legacyTreeErrors = []struct{ current, stored string }{
	{gitobject.TextDuplicateEntry, " stands twice"},
	{": " + gitobject.TextZeroID, ": the zero id"},
	{": " + gitobject.TextEmptyName, ": empty name"},
	{": " + gitobject.TextDotName, ": not a name"},
	{": " + gitobject.TextSlashInName, ": a slash in a name"},
	{": " + gitobject.TextDotGitName, ": git's own directory, or what a file system takes for it"},
}

// legacyReason returns the Blocked.Reason of a unit that has this problem.
func (c blockCause) legacyReason(unit string) string {
	path := c.path(unit)
	switch c.kind {
	case blockWrongType:
		switch {
		case unit == ClusterUnit:
			return "cluster.yaml is " + legacyKind(c.mode) + ", it must be a file: put the file back"
		case c.mode == ModeSubmodule:
			return path + " is a submodule, as `git add` makes of a clone: run `git rm --cached " + path + "`, remove its .git, and add its files"
		}
		return path + " is " + legacyKind(c.mode) + ", a deployment is a folder with files: put the folder there"
	case blockNoDeploymentsFolder:
		return "deployments is " + legacyKind(c.mode) + ", it must be a folder: put the folder back"
	case blockInvalidName:
		return path + ": the folder's name is the deployment's: a-z, 0-9 and hyphens, at most 63, no hyphen first"
	case blockTagName:
		return path + ": this name is taken by the approve/" + folderOf(unit) + "/… tags"
	case blockCommandName:
		return path + ": this name is taken by a command of jaco"
	case blockRenamed:
		return fmt.Sprintf("deployments/%s is gone, and deployments/%s, which cannot be deployed, came in its place: "+
			"%[1]s runs on until that is renamed or removed", unit, c.by)
	case blockTooManyFiles:
		return path + ": more than 20000 of its files differ"
	case blockTooManyEntries:
		return path + ": it holds more than 200000 entries"
	case blockLongPath:
		return path + ": it holds a path of more than 4096 bytes"
	case blockMalformedTree:
		for _, e := range legacyTreeErrors {
			if start, found := strings.CutSuffix(c.detail, e.current); found {
				return path + ": " + start + e.stored
			}
		}
		return path + ": " + c.detail
	case blockEnvironmentName:
		return "environment-name"
	case blockLongUnitName:
		return "long-unit-name"
	case blockUnpinned:
		return "no-environment"
	case blockUndeclared:
		return "undeclared-environment"
	case notBlocked, blockInvalidYAML:
	}
	return c.detail
}

// cause is the inverse of legacyReason. It returns the zero blockCause if b is nil.
func (b *Blocked) cause(unit string) blockCause {
	if b == nil {
		return blockCause{}
	}
	where := blockCause{folder: b.Folder, environment: b.Environment}
	candidates := []blockCause{
		{kind: blockEnvironmentName}, {kind: blockLongUnitName}, {kind: blockUnpinned}, {kind: blockUndeclared},
		{kind: blockInvalidName}, {kind: blockTagName}, {kind: blockCommandName}, {kind: blockRenamed, by: b.By},
		{kind: blockTooManyFiles}, {kind: blockTooManyEntries}, {kind: blockLongPath},
	}
	for _, mode := range []uint32{ModeFile, ModeTree, ModeSymlink, ModeSubmodule} {
		candidates = append(candidates, blockCause{kind: blockWrongType, mode: mode}, blockCause{kind: blockNoDeploymentsFolder, mode: mode})
	}
	for _, c := range candidates {
		if c.folder, c.environment = b.Folder, b.Environment; c.legacyReason(unit) == b.Reason {
			return c
		}
	}
	if unit == ClusterUnit {
		where.kind, where.detail = blockInvalidYAML, b.Reason
		return where
	}
	where.kind, where.detail = blockMalformedTree, strings.TrimPrefix(b.Reason, where.path(unit)+": ")
	for _, e := range legacyTreeErrors {
		if start, found := strings.CutSuffix(where.detail, e.stored); found {
			where.detail = start + e.current
			break
		}
	}
	return where
}

func legacyKind(mode uint32) string {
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
