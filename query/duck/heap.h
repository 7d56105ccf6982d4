#include <stdbool.h>
#include <stdint.h>

// kalam_account counts the memory of one database.
typedef struct kalam_account kalam_account;

// kalam_bound_heap makes allocations for the database of a connection fail if they exceed total
// bytes together. What its threads take from the allocator that all databases share has the same
// bound, and each block that they allocate outside of the database is at most single bytes. It
// returns NULL if DuckDB's allocators are not as expected. The database frees the account.
kalam_account *kalam_bound_heap(void *connection, int64_t total, int64_t single);

// kalam_close_account must be called before the database of the account is closed.
void kalam_close_account(kalam_account *a);

// kalam_bounds is what bounds the allocations of a thread. The zero value has no bounds.
typedef struct {
	kalam_account *account;
	int *overdue; // if not NULL, operator new fails once kalam_set_flag has set it
} kalam_bounds;

// kalam_bind_thread sets the bounds of this thread and returns the previous ones.
kalam_bounds kalam_bind_thread(kalam_bounds bounds);

void kalam_set_flag(int *flag, int value);

// kalam_objects returns a number that grows by the bytes that the threads of an account take with
// operator new, and falls by those that they return.
int64_t kalam_objects(kalam_account *a);

// kalam_bound_objects makes operator new fail on these threads if that number would exceed ceiling.
void kalam_bound_objects(kalam_account *a, int64_t ceiling);

// kalam_worker_time returns the nanoseconds of processor time that the database's own threads have
// used. A thread is known from its first allocation, and only on Linux.
int64_t kalam_worker_time(kalam_account *a);
