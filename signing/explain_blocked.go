package signing

import "fmt"

// Message describes the problem of the named unit, and how to fix it.
func (b *Blocked) Message(unit string) string { return b.cause(unit).message(unit) }

func (c blockCause) message(unit string) string {
	path := c.path(unit)
	switch c.kind {
	case blockWrongType:
		switch {
		case unit == ClusterUnit:
			return path + " is " + kindOf(c.mode) + ", but must be a regular file"
		case c.mode == ModeSubmodule:
			return path + " is a submodule, probably because a git clone was added: run `git rm --cached " + path + "`, " +
				"delete " + path + "/.git, and add the files again"
		}
		return path + " is " + kindOf(c.mode) + ", but a deployment must be a folder"
	case blockNoDeploymentsFolder:
		return "deployments is " + kindOf(c.mode) + ", but must be a folder"
	case blockInvalidName:
		return path + ": invalid deployment name: rename the folder, using up to 63 lower-case letters, digits and hyphens, with no leading hyphen"
	case blockTagName:
		return path + ": this name is reserved for approve/" + folderOf(unit) + "/… tags: rename the folder"
	case blockCommandName:
		return path + ": this name is reserved for a jaco command: rename the folder"
	case blockRenamed:
		return fmt.Sprintf("%s seems to have been renamed to deployments/%s, which cannot be deployed: "+
			"%s keeps running until you fix or remove deployments/%[2]s", path, c.by, unit)
	case blockTooManyFiles:
		return fmt.Sprintf("%s: the folder has more than %d changed files", path, maxUnitPaths)
	case blockTooManyEntries:
		return fmt.Sprintf("%s: the folder has more than %d entries", path, maxUnitSteps)
	case blockLongPath:
		return fmt.Sprintf("%s: the folder contains a path longer than %d bytes", path, maxPath)
	case blockMalformedTree:
		return path + ": " + c.detail
	case blockEnvironmentName:
		return path + ": this cluster reserves names that end in -- and one of its further environments: rename the folder"
	case blockLongUnitName:
		return fmt.Sprintf("%s: the name in environment %s, %s, has more than %d characters: shorten the folder's name",
			path, c.environment, unit, maxDeploymentName)
	case blockUnpinned:
		return path + " has environments, but this cluster has none: a root signer must list this cluster's id and environments under clusters in trust.yaml"
	case blockUndeclared:
		return fmt.Sprintf("%s: trust.yaml no longer declares this cluster's environment %s: "+
			"a root signer must add it to environments again, or remove %[1]s/env/%[2]s",
			path, c.environment)
	case notBlocked, blockInvalidYAML:
	}
	return c.detail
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
