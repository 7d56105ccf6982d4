package duck

// This file makes the linker send DuckDB's calls of its JSON parser to jsondepth.c.

// #cgo linux LDFLAGS: -Wl,--wrap=_ZN13duckdb_yyjson16yyjson_read_optsEPcmjPKNS_10yyjson_alcEPNS_15yyjson_read_errE
import "C"
