// Package catalogmemo remembers the results of queries on PostgreSQL's catalog. Drivers repeat them on
// each connection, and DuckDB takes much longer to plan them than the server to generate their inputs.
//
// Nothing is ever invalidated. A result is reused only if the current session has the same rows in each
// relation, and gets the same value from each call of a catalog function.
package catalogmemo

import (
	"crypto/sha256"
	"slices"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
)

const (
	maxEntries = 128
	maxBytes   = 128 << 10 // of the rows of an entry, and likewise of its calls
)

// Query is a query whose result follows from these fields.
type Query struct {
	User, SQL string
	Params    []datum.Value
	Relations []string
	Host      duck.Host
}

// Memo holds the most recently used results. It is safe for concurrent use.
type Memo struct {
	entries simplelru.LRUCache[[sha256.Size]byte, entry]
}

type entry struct {
	result.Table
	calls map[string]hostCall
}

// New returns an empty memo.
func New() *Memo {
	entries, _ := lru.New[[sha256.Size]byte, entry](maxEntries) // the size is valid
	return &Memo{entries}
}

// Answer sends a remembered result with the given summary to out, or else calls run.
func (m *Memo) Answer(q Query, out result.Sink, sum result.Summary, run func(duck.Host, result.Sink) error) error {
	host := &recordingHost{Host: q.Host, tables: map[string]table{}, calls: map[string]hostCall{}}
	key, err := host.load(q)
	if err != nil {
		return err
	}
	if e, ok := m.entries.Get(key); ok && repeats(q.Host, e.calls) {
		t := result.Table{Columns: slices.Clone(e.Columns)}
		for _, row := range e.Rows { // a sink may convert them in place
			t.Rows = append(t.Rows, slices.Clone(row))
		}
		return t.Send(out, sum)
	}
	sink := &recordingSink{Sink: out}
	if err := run(host, sink); err != nil {
		return err
	}
	if host.calls != nil && sink.kept != nil {
		m.entries.Add(key, entry{*sink.kept, host.calls})
	}
	return nil
}

// recordingSink copies the result that it passes on.
type recordingSink struct {
	result.Sink
	kept  *result.Table // nil if it is too large
	bytes int
}

func (s *recordingSink) Begin(columns []result.Column) error {
	s.kept = &result.Table{Columns: slices.Clone(columns)}
	return s.Sink.Begin(columns)
}

func (s *recordingSink) Row(values []datum.Value) error {
	if s.kept != nil {
		row := datum.ListOf(values).Clone()
		s.kept.Rows, s.bytes = append(s.kept.Rows, row.List()), s.bytes+row.Size()
		if s.bytes > maxBytes {
			s.kept = nil
		}
	}
	return s.Sink.Row(values)
}
