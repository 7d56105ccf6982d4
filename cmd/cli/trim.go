package cli

/*
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
static void trim(void) { malloc_trim(0); }
#else
static void trim(void) {}
#endif
*/
import "C"

// trimNativeHeap returns the free pages of the C heap to the system. Pebble allocates its block
// cache there, from any thread. glibc keeps a separate arena for each thread, and each arena would
// otherwise grow toward the size of the whole cache.
func trimNativeHeap() { C.trim() }
