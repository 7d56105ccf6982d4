#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "heap.h"

// allocator is the class duckdb::Allocator. DuckDB lets a program that embeds it supply these
// functions, but its C API does not.
typedef struct {
	void *(*allocate)(void *data, uint64_t size);
	void (*release)(void *data, void *block, uint64_t size);
	void *(*reallocate)(void *data, void *block, uint64_t before, uint64_t size);
	void *data; // a duckdb::PrivateAllocatorData, which the allocator deletes
} allocator;

enum { max_workers = 2048 };

// An account is a subclass of duckdb::PrivateAllocatorData.
typedef struct kalam_account {
	_Alignas(16) char base[128];
	int64_t total, single;
	_Atomic int64_t used;
	_Atomic int64_t objects; // from operator new; only its changes have a meaning
	_Atomic int64_t ceiling; // bounds objects
	int64_t borrowed; // sum of its loans; guarded by lending
	_Atomic int workers;
	_Atomic clockid_t clocks[max_workers]; // of the database's own threads; 0: not yet set
} account;

extern allocator *_ZN6duckdb9Allocator16DefaultAllocatorEv(void);
extern allocator *_ZN6duckdb9Allocator3GetERNS_13ClientContextE(void *context);
extern void _ZN6duckdb20PrivateAllocatorDataC1Ev(void *self);

// Smaller blocks are not refused for their size: DuckDB needs them to report the error and to clean
// up.
enum { small = 4096 };

static allocator original; // DuckDB's own functions

static _Thread_local struct {
	enum { unknown, of_go, of_duckdb } origin;
	account *account;
	int64_t objects;   // not yet added to those of the account
	int *overdue;      // of the query that this thread is planning, or NULL
	int streak;        // allocations since the last deallocation, up to least_streak
	int spared;        // small blocks that must_end_query has let pass in a row
	char *stack_floor; // the stack is nearly full below it
	bool for_message;  // the next allocation is for the message of an exception
	bool listed;       // list_worker has been called
} thread;

// classify_thread finds out who has started this thread. Go gives each of its threads a signal stack.
// One of DuckDB gets it at its first call of Go, and it allocates before that.
static void classify_thread(void) {
	if (thread.origin == unknown) {
		stack_t s;
		thread.origin = sigaltstack(NULL, &s) == 0 && s.ss_flags & SS_DISABLE ? of_duckdb : of_go;
	}
}

// The main thread allocates in DuckDB's static constructors, before Go has given it a signal stack.
__attribute__((constructor)) static void classify_main_thread(void) { thread.origin = of_go; }

kalam_bounds kalam_bind_thread(kalam_bounds bounds) {
	kalam_bounds before = {thread.account, thread.overdue};
	thread.account = bounds.account;
	thread.overdue = bounds.overdue;
	return before;
}

static bool too_large(uint64_t size) { return thread.account != NULL && size > (uint64_t)thread.account->single; }

// list_worker adds this thread to those that kalam_worker_time measures.
static void list_worker(account *a) {
	thread.listed = true;
#ifdef __linux__
	clockid_t id;
	int i = a->workers++;
	if (i < max_workers && pthread_getcpuclockid(pthread_self(), &id) == 0) {
		a->clocks[i] = id;
	}
#endif
}

int64_t kalam_worker_time(account *a) {
	int64_t sum = 0;
	for (int i = 0; i < a->workers && i < max_workers; i++) {
		struct timespec t;
		if (a->clocks[i] != 0 && clock_gettime(a->clocks[i], &t) == 0) {
			sum += t.tv_sec * INT64_C(1000000000) + t.tv_nsec;
		}
	}
	return sum;
}

// take counts more bytes, or returns false if the account does not have them.
static bool take(account *a, int64_t more) {
	classify_thread();
	if (thread.origin == of_duckdb) { // it ends before its database does
		thread.account = a;
		if (!thread.listed) {
			list_worker(a);
		}
	}
	if (atomic_fetch_add_explicit(&a->used, more, memory_order_relaxed) + more <= a->total || more <= small) {
		return true;
	}
	atomic_fetch_sub_explicit(&a->used, more, memory_order_relaxed);
	return false;
}

static void give(account *a, int64_t size) { atomic_fetch_sub_explicit(&a->used, size, memory_order_relaxed); }

// DuckDB turns NULL into its error Out of Memory.
static void *allocate(void *data, uint64_t size) {
	if (!take(data, size)) {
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
	if (!take(data, size - before)) {
		return NULL;
	}
	void *moved = original.reallocate(NULL, block, before, size);
	if (moved == NULL) {
		give(data, size - before);
	}
	return moved;
}

// DuckDB copies the rows of a result into memory from the shared allocator. A loan records whose
// such a block is, because any thread may release it. Only large blocks are recorded.
typedef struct loan {
	struct loan *next;
	void *block;
	account *account;
	int64_t size;
} loan;

enum { least_loan = 64 << 10, buckets = 1021 };

static pthread_mutex_t lending = PTHREAD_MUTEX_INITIALIZER;
static loan *loans[buckets];

static loan **bucket_of(void *block) { return &loans[(uintptr_t)block % buckets]; }

// lend records a block for the account of this thread, and reports whether that is within its bound.
static bool lend(void *block, uint64_t size) {
	account *a = thread.account;
	loan *l = a != NULL && size >= least_loan ? malloc(sizeof *l) : NULL;
	if (l == NULL) {
		return true;
	}
	pthread_mutex_lock(&lending);
	*l = (loan){*bucket_of(block), block, a, size};
	*bucket_of(block) = l;
	bool within = (a->borrowed += size) <= a->total;
	pthread_mutex_unlock(&lending);
	return within;
}

// end_loans removes from a bucket the loan of a block, or all loans of an account.
static void end_loans(loan **at, void *block, account *a) {
	pthread_mutex_lock(&lending);
	while (*at != NULL) {
		loan *l = *at;
		if (l->block != block && l->account != a) {
			at = &l->next;
			continue;
		}
		l->account->borrowed -= l->size;
		*at = l->next;
		free(l);
	}
	pthread_mutex_unlock(&lending);
}

void kalam_close_account(account *a) {
	for (int i = 0; i < buckets; i++) {
		end_loans(&loans[i], NULL, a);
	}
}

static void release_shared(void *data, void *block, uint64_t size) {
	if (size >= least_loan) {
		end_loans(bucket_of(block), block, NULL);
	}
	original.release(NULL, block, size);
}

static void *allocate_shared(void *data, uint64_t size) {
	void *block = too_large(size) ? NULL : original.allocate(NULL, size);
	if (block != NULL && !lend(block, size)) {
		release_shared(NULL, block, size);
		return NULL;
	}
	return block;
}

static void *reallocate_shared(void *data, void *block, uint64_t before, uint64_t size) {
	if (too_large(size)) {
		return NULL;
	}
	if (before >= least_loan) {
		end_loans(bucket_of(block), block, NULL);
	}
	void *moved = original.reallocate(NULL, block, before, size);
	if (moved != NULL) {
		lend(moved, size); // it is too late to refuse
	}
	return moved;
}

// The caller makes sure that no other call runs at the same time.
account *kalam_bound_heap(void *connection, int64_t total, int64_t single) {
	if (original.allocate == NULL) {
		allocator *shared = _ZN6duckdb9Allocator16DefaultAllocatorEv();
		original = *shared;
		if (original.data == NULL) {
			*shared = (allocator){allocate_shared, release_shared, reallocate_shared, NULL};
		}
	}
	// A duckdb::Connection begins with the pointer to its context.
	allocator *own = _ZN6duckdb9Allocator3GetERNS_13ClientContextE(*(void **)connection);
	if (own->allocate != original.allocate || own->release != original.release ||
	    own->reallocate != original.reallocate || own->data != NULL) {
		return NULL;
	}
	account *a = calloc(1, sizeof *a);
	if (a == NULL) {
		return NULL;
	}
	_ZN6duckdb20PrivateAllocatorDataC1Ev(a);
	a->total = total;
	a->single = single;
	a->ceiling = INT64_MAX;
	*own = (allocator){allocate, release, reallocate, a};
	return a;
}

void kalam_bound_objects(account *a, int64_t ceiling) { atomic_store_explicit(&a->ceiling, ceiling, memory_order_relaxed); }

int64_t kalam_objects(account *a) { return atomic_load_explicit(&a->objects, memory_order_relaxed); }

void kalam_set_flag(int *flag, int value) { __atomic_store_n(flag, value, __ATOMIC_RELAXED); }

#ifdef __GLIBC__
#include <malloc.h>

extern _Noreturn void _ZSt17__throw_bad_allocv(void);
extern _Noreturn void _ZSt20__throw_length_errorPKc(const char *what);

// exceptions is __cxa_eh_globals of the Itanium C++ ABI.
typedef struct {
	void *caught;
	unsigned int uncaught;
} exceptions;

extern exceptions *__cxa_get_globals(void);

static bool in_exception(void) {
	exceptions *e = __cxa_get_globals();
	return e->caught != NULL || e->uncaught > 0;
}

// stack_is_full reports whether this thread has used three quarters of its stack.
static bool stack_is_full(void) {
	if (thread.stack_floor == NULL) {
		pthread_attr_t attributes;
		void *end;
		size_t size;
		thread.stack_floor = (char *)1;
		if (pthread_getattr_np(pthread_self(), &attributes) == 0) {
			if (pthread_attr_getstack(&attributes, &end, &size) == 0) {
				thread.stack_floor = (char *)end + size / 4;
			}
			pthread_attr_destroy(&attributes);
		}
	}
	return (char *)__builtin_frame_address(0) < thread.stack_floor;
}

// count_object counts a block that a thread with an account has allocated or, if size is negative,
// freed.
static void count_object(int64_t size) {
	thread.objects += size;
	if (llabs(thread.objects) > 256 << 10) {
		atomic_fetch_add_explicit(&thread.account->objects, thread.objects, memory_order_relaxed);
		thread.objects = 0;
	}
}

enum { least_streak = 8, respite = 50000 };

// must_end_query reports whether to refuse an allocation because the objects of the account have
// grown too much, or because a plan is overdue: DuckDB's binder ignores interrupts, and a short query
// can expand to billions of nodes. An exception must not leave a destructor or DuckDB's last handler.
// So a small block is refused only on a thread that goes on to allocate many, within a streak of
// allocations, which destructors do not have, and while no exception is in progress.
static bool must_end_query(size_t size) {
	account *a = thread.account;
	bool over = kalam_objects(a) + (int64_t)size > atomic_load_explicit(&a->ceiling, memory_order_relaxed);
	if (!over && (thread.overdue == NULL || !__atomic_load_n(thread.overdue, __ATOMIC_RELAXED))) {
		thread.spared = 0;
		return false;
	}
	if (over && size > small) {
		return !in_exception();
	}
	thread.streak += thread.streak < least_streak;
	thread.spared += thread.spared < respite;
	if (thread.streak < least_streak || thread.spared < respite || in_exception()) {
		return false;
	}
	thread.spared = 0;
	return true;
}

// These replace operator new and operator delete of C++, with which functions such as replace, lpad
// and printf build their results, and in which a plan keeps its folded constants.

__attribute__((weak)) void *_Znwm(size_t size) {
	classify_thread();
	if (thread.for_message) {
		thread.for_message = false;
	} else if (thread.account != NULL && stack_is_full() && !in_exception()) {
		thread.for_message = true;
		_ZSt20__throw_length_errorPKc("a value or a path is nested too deeply");
	}
	bool refused = too_large(size) || (thread.account != NULL && must_end_query(size));
	void *block = refused ? NULL : malloc(size > 0 ? size : 1);
	if (block == NULL) {
		_ZSt17__throw_bad_allocv();
	}
	if (thread.account != NULL) {
		count_object(malloc_usable_size(block));
	}
	return block;
}

__attribute__((weak)) void _ZdlPv(void *block) {
	if (thread.account != NULL) {
		count_object(-(int64_t)malloc_usable_size(block));
		thread.streak = 0;
	}
	free(block);
}

__attribute__((weak)) void _ZdlPvm(void *block, size_t size) { _ZdlPv(block); }
#endif
