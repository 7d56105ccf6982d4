#include <stdbool.h>
#include <stdint.h>

// kalam_bound_heap makes allocations for the database of a connection fail if they exceed total
// bytes together, and those of its threads outside of the database if one exceeds single bytes. It
// returns false if DuckDB's allocators are not as expected.
bool kalam_bound_heap(void *connection, int64_t total, int64_t single);

// kalam_bound_thread bounds each allocation of this thread outside of a database by single bytes,
// and what it keeps of them from now on by kept bytes. 0 is no limit.
void kalam_bound_thread(int64_t single, int64_t kept);
