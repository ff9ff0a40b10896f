//go:build !unix

package cairn

import "io/fs"

// hasHardLinks assumes that there are some, because FileInfo has no link count on this system.
func hasHardLinks(fs.FileInfo) bool { return true }

func ownerOf(fs.FileInfo) (user, group int) { return -1, -1 }
