// The linker sends the calls of pread here (pread_linux.go).
#include <errno.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "_cgo_export.h"

enum { read_failed = -1, not_proxy = -2 }; // as in proxyfile.go

static atomic_bool intercepting;

void kalam_intercept_reads(bool on) { atomic_store(&intercepting, on); }

extern ssize_t __real_pread(int file, void *buffer, size_t size, off_t offset);

ssize_t __wrap_pread(int file, void *buffer, size_t size, off_t offset) {
	struct stat s;
	if (!atomic_load(&intercepting) || offset < 0) {
		return __real_pread(file, buffer, size, offset);
	}
	if (fstat(file, &s) != 0) {
		return -1; // reading a proxy directly would return zeros
	}
	int64_t n = kalam_read_proxy(s.st_dev, s.st_ino, buffer, size, offset);
	if (n == not_proxy) {
		return __real_pread(file, buffer, size, offset);
	}
	if (n == read_failed) {
		errno = EIO;
	}
	return n;
}

// Offsets have 64 bits on all supported processors.
ssize_t __wrap_pread64(int file, void *buffer, size_t size, off_t offset) { return __wrap_pread(file, buffer, size, offset); }
