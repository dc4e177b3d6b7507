//go:build !unix

package stackimport

import "io/fs"

// ownerOf returns root, because files have no numeric owner on this system.
func ownerOf(fs.FileInfo) (uid, gid uint32) { return 0, 0 }
