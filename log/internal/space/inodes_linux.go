package space

import "golang.org/x/sys/unix"

// inodes returns the free and the total inodes of dir's file system, or zeros if it does not tell.
func inodes(dir string) (left, total uint64) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0, 0
	}
	return fs.Ffree, fs.Files
}
