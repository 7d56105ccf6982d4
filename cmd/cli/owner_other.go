//go:build !unix

package cli

import "io/fs"

// ownerOf returns 0, because files have no numeric owner on this system.
func ownerOf(fs.FileInfo) int { return 0 }
