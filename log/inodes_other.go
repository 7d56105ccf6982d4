//go:build !linux

package log

func inodes(string) (left, total uint64) { return 0, 0 }
