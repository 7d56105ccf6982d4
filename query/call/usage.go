package call

// Usage records how a statement has found its rows. Only the goroutine of the statement uses it. A nil
// *Usage records nothing.
type Usage struct {
	// Path is the most expensive access path: "none", "key", "index", "range", "scan" or "duckdb".
	Path string
	// Rows is the number of rows read. It includes rows that are hidden from the caller.
	Rows int64
	// Reason tells why DuckDB has run a query.
	Reason string
	// MissingIndex is a CREATE INDEX statement that would avoid a scan, or empty.
	MissingIndex string
}

var pathCosts = map[string]int{"none": 1, "key": 2, "range": 3, "index": 4, "scan": 5, "duckdb": 6}

// Read records that rows were read by a path.
func (u *Usage) Read(path string, rows int64) {
	if u == nil {
		return
	}
	u.Rows += rows
	if u.Path != path && pathCosts[path] > pathCosts[u.Path] {
		u.Path = path
	}
}
