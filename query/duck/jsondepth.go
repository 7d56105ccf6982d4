package duck

// This file makes the linker send DuckDB's calls of its JSON parser and writer to jsondepth.c.

// #cgo linux LDFLAGS: -Wl,--wrap=_ZN13duckdb_yyjson16yyjson_read_optsEPcmjPKNS_10yyjson_alcEPNS_15yyjson_read_errE
// #cgo linux LDFLAGS: -Wl,--wrap=_ZN13duckdb_yyjson25yyjson_mut_val_write_optsEPKNS_14yyjson_mut_valEjPKNS_10yyjson_alcEPmPNS_16yyjson_write_errE
import "C"
