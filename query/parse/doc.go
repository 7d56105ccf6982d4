// Package parse converts SQL text into statements and expression trees. The grammar depends on the
// kind of statement:
//
//   - Definitions, writes and filters are parsed with PostgreSQL's grammar (pg_query). Embedded
//     queries use DuckDB's dialect, so they are replaced with a short placeholder for that parser.
//   - Kalam's own statements (FLUSH TABLE, KILL JOB, SHOW, DESCRIBE, SUBSCRIBE TO) and those that
//     use DuckDB's dialect throughout (MERGE, CREATE VIEW, CREATE TABLE AS) are parsed with a small
//     grammar in this package.
//   - A SELECT is kept as text for DuckDB. Its structure is extracted only as far as is needed for
//     live queries and for queries that run without DuckDB.
//
// Tokens is the only scanner for SQL text. Code that searches a text without parsing it uses the
// tokens, so strings, quoted names and comments cannot mislead it. Split scans a batch once, and
// all code that parses a statement reuses the tokens from that scan.
package parse
