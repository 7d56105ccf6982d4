#include <stdatomic.h>
#include <stdlib.h>

#include "heap.h"

// allocator is the class duckdb::Allocator. DuckDB lets a program that embeds it supply these
// functions, but its C API does not.
typedef struct {
	void *(*allocate)(void *data, uint64_t size);
	void (*release)(void *data, void *block, uint64_t size);
	void *(*reallocate)(void *data, void *block, uint64_t before, uint64_t size);
	void *data; // a duckdb::PrivateAllocatorData, which the allocator deletes
} allocator;

// account is a subclass of duckdb::PrivateAllocatorData.
typedef struct {
	_Alignas(16) char base[128];
	int64_t total, single;
	_Atomic int64_t used;
} account;

extern allocator *_ZN6duckdb9Allocator16DefaultAllocatorEv(void);
extern allocator *_ZN6duckdb9Allocator3GetERNS_13ClientContextE(void *context);
extern void _ZN6duckdb20PrivateAllocatorDataC1Ev(void *self);

// Smaller blocks are never refused: DuckDB needs them to report the error and to clean up.
enum { small = 4096 };

static allocator original; // DuckDB's own functions

static _Thread_local struct {
	bool known;     // single is set
	int64_t single; // bounds each block; 0: no limit
	int64_t most;   // bounds kept; 0: no limit
	int64_t kept;
} thread;

void kalam_bound_thread(int64_t single, int64_t kept) {
	thread.known = true;
	thread.single = single;
	thread.most = kept;
	thread.kept = 0;
}

static bool too_large(uint64_t size) { return thread.single > 0 && size > (uint64_t)thread.single; }

// take counts more bytes, or returns false if the account does not have them. Without an account it
// is for the allocator that all databases share.
static bool take(account *a, uint64_t size, int64_t more) {
	if (a == NULL) {
		return !too_large(size);
	}
	if (!thread.known) { // a thread of this database
		kalam_bound_thread(a->single, 0);
	}
	if (atomic_fetch_add_explicit(&a->used, more, memory_order_relaxed) + more <= a->total || more <= small) {
		return true;
	}
	atomic_fetch_sub_explicit(&a->used, more, memory_order_relaxed);
	return false;
}

static void give(account *a, int64_t size) {
	if (a != NULL) {
		atomic_fetch_sub_explicit(&a->used, size, memory_order_relaxed);
	}
}

// DuckDB turns NULL into its error Out of Memory.
static void *allocate(void *data, uint64_t size) {
	if (!take(data, size, size)) {
		return NULL;
	}
	void *block = original.allocate(NULL, size);
	if (block == NULL) {
		give(data, size);
	}
	return block;
}

static void release(void *data, void *block, uint64_t size) {
	give(data, size);
	original.release(NULL, block, size);
}

static void *reallocate(void *data, void *block, uint64_t before, uint64_t size) {
	if (!take(data, size, size - before)) {
		return NULL;
	}
	void *moved = original.reallocate(NULL, block, before, size);
	if (moved == NULL) {
		give(data, size - before);
	}
	return moved;
}

// The caller makes sure that no other call runs at the same time.
bool kalam_bound_heap(void *connection, int64_t total, int64_t single) {
	if (original.allocate == NULL) {
		allocator *shared = _ZN6duckdb9Allocator16DefaultAllocatorEv();
		original = *shared;
		if (original.data == NULL) {
			*shared = (allocator){allocate, release, reallocate, NULL};
		}
	}
	// A duckdb::Connection begins with the pointer to its context.
	allocator *own = _ZN6duckdb9Allocator3GetERNS_13ClientContextE(*(void **)connection);
	if (own->allocate != original.allocate || own->release != original.release ||
	    own->reallocate != original.reallocate || own->data != NULL) {
		return false;
	}
	account *a = calloc(1, sizeof *a);
	if (a == NULL) {
		return false;
	}
	_ZN6duckdb20PrivateAllocatorDataC1Ev(a);
	a->total = total;
	a->single = single;
	*own = (allocator){allocate, release, reallocate, a};
	return true;
}

#ifdef __GLIBC__
#include <malloc.h>

extern _Noreturn void _ZSt17__throw_bad_allocv(void);

// These replace operator new and operator delete of C++, with which functions such as replace, lpad
// and printf build their results, and in which a plan keeps its folded constants.

__attribute__((weak)) void *_Znwm(size_t size) {
	bool refused = too_large(size) || (thread.most > 0 && size > small && thread.kept + (int64_t)size > thread.most);
	void *block = refused ? NULL : malloc(size > 0 ? size : 1);
	if (block == NULL) {
		_ZSt17__throw_bad_allocv();
	}
	if (thread.most > 0) {
		thread.kept += malloc_usable_size(block);
	}
	return block;
}

__attribute__((weak)) void _ZdlPv(void *block) {
	if (thread.most > 0) {
		thread.kept -= malloc_usable_size(block);
	}
	free(block);
}

__attribute__((weak)) void _ZdlPvm(void *block, size_t size) { _ZdlPv(block); }
#endif
