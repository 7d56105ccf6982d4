package proxyfile

// #cgo LDFLAGS: -Wl,--wrap=pread -Wl,--wrap=pread64
// #include "pread_linux.h"
import "C"

import (
	"syscall"
	"unsafe"
)

// intercept sets whether any proxy exists. Otherwise, pread does not call Go.
func intercept(on bool) { C.kalam_intercept_reads(C.bool(on)) }

func identify(path string) (identity, error) {
	var s syscall.Stat_t
	err := syscall.Stat(path, &s)
	return identity{s.Dev, s.Ino}, err
}

//export kalam_read_proxy
func kalam_read_proxy(device, inode C.uint64_t, buffer unsafe.Pointer, size, offset C.int64_t) C.int64_t {
	return C.int64_t(read(identity{uint64(device), uint64(inode)}, unsafe.Slice((*byte)(buffer), size), int64(offset)))
}
