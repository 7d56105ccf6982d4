//go:build !linux

package fileio

import "os"

// SyncData makes the contents of f durable.
func SyncData(f *os.File) error { return f.Sync() }

// Preallocate does nothing on this platform.
func Preallocate(*os.File, int64) error { return nil }

// StartWriteback does nothing on this platform.
func StartWriteback(uintptr, int64, int64) {}
