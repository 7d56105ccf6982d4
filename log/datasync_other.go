//go:build !linux

package log

import "os"

func syncData(f *os.File) error { return f.Sync() }

func reserve(*os.File, int64) error { return nil }

func startWriting(uintptr, int64, int64) {}
