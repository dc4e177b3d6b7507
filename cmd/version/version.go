// Package version determines the version of a JACO binary, however it was built.
package version

import "runtime/debug"

// Unknown is the version of a build without version information, such as a test binary or a build
// outside a repository.
const Unknown = "devel"

// Of returns the version that was set at link time (-X main.version). If there is none, it returns
// the module version that the go command recorded, from "go install …@VERSION" or from the
// checkout.
func Of(linked string, read func() (*debug.BuildInfo, bool)) string {
	if linked != "" && linked != Unknown {
		return linked
	}
	if info, ok := read(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return Unknown
}
