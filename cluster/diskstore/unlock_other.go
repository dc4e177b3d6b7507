//go:build !unix

package diskstore

import "os"

// unlock does nothing on this platform, where child processes do not inherit open files.
func unlock(*os.File) {}
