package desired

import (
	"path"
	"strings"
)

// isLocalPath reports whether a slash-separated path is relative and stays inside its directory.
// Unlike filepath.IsLocal, it has the same result on Windows, where jaco also compiles deployments.
func isLocalPath(name string) bool {
	return name != "" && !path.IsAbs(name) && !strings.HasPrefix(path.Clean(name)+"/", "../")
}
