//go:build !linux

package space

func inodes(string) (left, total uint64) { return 0, 0 }
