#include <stdatomic.h>
#include <stdlib.h>

#include "_cgo_export.h"

// These are declared in duckdb.h, which the Go bindings do not export.
extern void *duckdb_create_table_function(void);
extern void duckdb_destroy_table_function(void **function);
extern void duckdb_table_function_set_name(void *function, const char *name);
extern void duckdb_table_function_add_parameter(void *function, void *type);
extern void duckdb_table_function_set_extra_info(void *function, void *extra, void (*destroy)(void *));
extern void duckdb_table_function_set_bind(void *function, void (*bind)(void *));
extern void duckdb_table_function_set_init(void *function, void (*init)(void *));
extern void duckdb_table_function_set_local_init(void *function, void (*init)(void *));
extern void duckdb_table_function_set_function(void *function, void (*read)(void *, void *));
extern void duckdb_table_function_supports_projection_pushdown(void *function, _Bool pushdown);
extern int duckdb_register_table_function(void *connection, void *function);
extern void *duckdb_create_logical_type(int type);
extern void duckdb_destroy_logical_type(void **type);
extern void *duckdb_bind_get_extra_info(void *info);
extern void *duckdb_bind_get_parameter(void *info, uint64_t index);
extern int64_t duckdb_get_int64(void *value);
extern void duckdb_destroy_value(void **value);
extern void duckdb_bind_set_bind_data(void *info, void *data, void (*destroy)(void *));
extern void *duckdb_init_get_bind_data(void *info);
extern uint64_t duckdb_init_get_column_count(void *info);
extern uint64_t duckdb_init_get_column_index(void *info, uint64_t index);
extern void duckdb_init_set_init_data(void *info, void *data, void (*destroy)(void *));
extern void duckdb_init_set_max_threads(void *info, uint64_t max);
extern void *duckdb_function_get_init_data(void *info);
extern void *duckdb_function_get_local_init_data(void *info);
extern uint64_t duckdb_vector_size(void);
extern void duckdb_vector_reference_vector(void *to, void *from);
extern void *duckdb_data_chunk_get_vector(void *chunk, uint64_t column);
extern void duckdb_data_chunk_set_size(void *chunk, uint64_t size);

enum { type_bigint = 5 }; // of duckdb.h

// bound is a call of the function in a query.
typedef struct {
	uintptr_t owner;
	int64_t list;
} bound;

static void bind(void *info) {
	bound *b = malloc(sizeof *b);
	if (b == NULL) {
		abort(); // as Go does when memory runs out
	}
	void *list = duckdb_bind_get_parameter(info, 0);
	b->owner = (uintptr_t)duckdb_bind_get_extra_info(info);
	b->list = duckdb_get_int64(list);
	duckdb_destroy_value(&list);
	duckdb_bind_set_bind_data(info, b, free);
	kalam_batches_bind(info, b->owner, b->list);
}

// kalam_shared is what the threads of a query have in common. DuckDB does not say in which order it
// ends them and the query.
typedef struct kalam_shared {
	uintptr_t scan;
	atomic_int users;
} kalam_shared;

static void end_shared(void *data) {
	kalam_shared *s = data;
	if (atomic_fetch_sub(&s->users, 1) == 1) {
		kalam_batches_end(s->scan);
		free(s);
	}
}

static void begin(void *info) {
	const bound *b = duckdb_init_get_bind_data(info);
	uint64_t count = duckdb_init_get_column_count(info);
	uint64_t *columns = malloc((count + 1) * sizeof *columns);
	kalam_shared *s = malloc(sizeof *s);
	if (columns == NULL || s == NULL) {
		abort();
	}
	for (uint64_t i = 0; i < count; i++) {
		columns[i] = duckdb_init_get_column_index(info, i);
	}
	uint64_t threads = 1;
	atomic_init(&s->users, 1);
	s->scan = kalam_batches_begin(b->owner, b->list, columns, count, &threads);
	free(columns);
	duckdb_init_set_init_data(info, s, end_shared);
	duckdb_init_set_max_threads(info, threads);
}

static void end_scan(void *data) {
	kalam_scan *s = data;
	if (s->batch >= 0) {
		kalam_batches_leave(s);
	}
	if (s->shared != NULL) {
		end_shared(s->shared);
	}
	free(s->vectors);
	free(s);
}

static void begin_scan(void *info) {
	kalam_scan *s = calloc(1, sizeof *s);
	if (s == NULL) {
		abort();
	}
	s->batch = -1;
	duckdb_init_set_init_data(info, s, end_scan);
}

void **kalam_scan_room(kalam_scan *s, int64_t vectors) {
	if (vectors > s->room) {
		free(s->vectors);
		s->vectors = malloc(vectors * sizeof *s->vectors);
		if (s->vectors == NULL) {
			abort();
		}
		s->room = vectors;
	}
	return s->vectors;
}

// next returns the next rows. DuckDB shares the memory of a batch's vectors, and keeps it as long as
// it needs it.
static void next(void *info, void *chunk) {
	kalam_scan *s = duckdb_function_get_local_init_data(info);
	if (s->at == s->rows) {
		if (s->shared == NULL) {
			s->shared = duckdb_function_get_init_data(info);
			s->scan = s->shared->scan;
			atomic_fetch_add(&s->shared->users, 1);
		}
		if (!kalam_batches_next(info, s)) {
			duckdb_data_chunk_set_size(chunk, 0);
			return;
		}
	}
	int64_t size = duckdb_vector_size(), vectors = (s->rows + size - 1) / size, left = s->rows - s->at;
	for (int64_t c = 0; c < s->columns; c++) {
		duckdb_vector_reference_vector(duckdb_data_chunk_get_vector(chunk, c), s->vectors[c * vectors + s->at / size]);
	}
	size = left < size ? left : size;
	duckdb_data_chunk_set_size(chunk, size);
	s->at += size;
}

int kalam_batches_register(void *connection, const char *name, uintptr_t owner) {
	void *function = duckdb_create_table_function(), *list = duckdb_create_logical_type(type_bigint);
	duckdb_table_function_set_name(function, name);
	duckdb_table_function_add_parameter(function, list);
	duckdb_table_function_set_extra_info(function, (void *)owner, NULL);
	duckdb_table_function_set_bind(function, bind);
	duckdb_table_function_set_init(function, begin);
	duckdb_table_function_set_local_init(function, begin_scan);
	duckdb_table_function_set_function(function, next);
	duckdb_table_function_supports_projection_pushdown(function, 1);
	int state = duckdb_register_table_function(connection, function);
	duckdb_destroy_logical_type(&list);
	duckdb_destroy_table_function(&function);
	return state == 0;
}
