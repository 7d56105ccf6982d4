// DuckDB's JSON parser has no limit of depth, but functions such as json_contains recurse over its
// result and overflow the stack. The linker sends their calls of the parser and of the writer here
// (jsondepth.go).
#ifdef __linux__
#include <stddef.h>
#include <stdint.h>
#include <string.h>

// These are how many arrays and objects may enclose a value. The first is the limit of package expr.
// The second leaves room for the syntax tree of the deepest query.
enum { max_read_depth = 512, max_written_depth = 2048 };

// read_error is yyjson_read_err.
typedef struct {
	uint32_t code;
	const char *message;
	size_t position;
} read_error;

enum { error_json_structure = 7 };

// count returns how often c occurs in text, but stops counting beyond max_depth.
static int count(const char *text, size_t size, char c, int max_depth) {
	int n = 0;
	for (const char *at = text; n <= max_depth && (at = memchr(at, c, text + size - at)) != NULL; at++) {
		n++;
	}
	return n;
}

// too_deep_at returns the position of the first value that is nested too deeply, or size.
static size_t too_deep_at(const char *text, size_t size, int max_depth) {
	if (size <= (size_t)max_depth || count(text, size, '[', max_depth) + count(text, size, '{', max_depth) <= max_depth) {
		return size;
	}
	int64_t depth = 0;
	for (size_t i = 0; i < size; i++) {
		char c = text[i];
		if (c == ']' || c == '}') {
			depth--;
		} else if (depth > max_depth && (unsigned char)c > ' ') {
			return i;
		} else if (c == '[' || c == '{') {
			depth++;
		} else if (c == '"') {
			for (i++; i < size && text[i] != '"'; i++) {
				i += text[i] == '\\';
			}
		}
	}
	return size;
}

#define read_opts(prefix) prefix##_ZN13duckdb_yyjson16yyjson_read_optsEPcmjPKNS_10yyjson_alcEPNS_15yyjson_read_errE

extern void *read_opts(__real_)(char *text, size_t size, uint32_t flags, const void *allocator, read_error *error);

void *read_opts(__wrap_)(char *text, size_t size, uint32_t flags, const void *allocator, read_error *error) {
	size_t at = text == NULL ? size : too_deep_at(text, size, max_read_depth);
	if (at == size) {
		return read_opts(__real_)(text, size, flags, allocator, error);
	}
	if (error != NULL) {
		*error = (read_error){error_json_structure, "it is nested more than 512 levels deep", at};
	}
	return NULL;
}

#define write_opts(prefix) prefix##_ZN13duckdb_yyjson25yyjson_mut_val_write_optsEPKNS_14yyjson_mut_valEjPKNS_10yyjson_alcEPmPNS_16yyjson_write_errE

extern char *write_opts(__real_)(const void *value, uint32_t flags, const void *allocator, size_t *size, void *error);
extern _Noreturn void _ZSt20__throw_length_errorPKc(const char *what);

// json_set and its like build a value as deep as their path is long. DuckDB does not look at the
// error of the writer, and its allocator is an arena that frees the text.
char *write_opts(__wrap_)(const void *value, uint32_t flags, const void *allocator, size_t *size, void *error) {
	char *text = write_opts(__real_)(value, flags, allocator, size, error);
	if (text != NULL && size != NULL && too_deep_at(text, *size, max_written_depth) < *size) {
		_ZSt20__throw_length_errorPKc("JSON is nested more than 512 levels deep");
	}
	return text;
}
#endif
