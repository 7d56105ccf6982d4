package query

import (
	"context"
	"maps"
	"strings"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// temper says which rows are in Parquet when a query reads them.
type temper struct {
	name    string
	flushed bool // before each read that follows a write
	split   bool // after the first half of an INSERT's rows, and after every second write
	touched bool // after a flush half of the rows are written again as they are
	limits  Quota
}

const hot = "hot"

func tempers() []temper {
	return []temper{{name: hot}, {name: "flushed", flushed: true}, {name: "half", split: true}, {name: "touched", flushed: true, touched: true, limits: Quota{Memory: 64 << 20}}}
}

// tempered runs statements and keeps rows where its temper wants them.
type tempered struct {
	temper
	*stack
	jobs    *flusher.Flusher
	flushed map[log.Partition]log.Offset // ends when a table was last flushed
	writes  int
	dirty   bool // there was a write since the last read
}

func newTempered(s *stack, t temper) *tempered {
	return &tempered{temper: t, stack: s, jobs: s.withFlusher(), flushed: map[log.Partition]log.Offset{}}
}

// shrink replaces the engine by one for many small tables: fewer threads and files cost less and
// show the same faults. Few changes are enough for a batch.
func (s *stack) shrink() {
	s.Helper()
	s.must(s.Close())
	s.small, s.tail = true, 3
	s.openEngine()
}

// run runs one statement of a user's.
func (r *tempered) run(namespace, user, text string) answer {
	if !isRead(text) {
		return r.write(namespace, user, text)
	}
	if r.dirty && r.temper.flushed {
		r.flushAll()
		if r.touched {
			r.touch(namespace)
		}
	}
	r.dirty = false
	return r.ask(namespace, user, text)
}

func (r *tempered) write(namespace, user, text string) answer {
	r.dirty = true
	first, second := text, ""
	if r.split {
		first, second = splitInsert(text)
	}
	a := r.ask(namespace, user, first)
	if r.writes++; second != "" || r.split && r.writes%2 == 0 {
		r.flushAll()
	}
	if second == "" || a.err != nil {
		return a
	}
	b := r.ask(namespace, user, second)
	b.count += a.count
	return b
}

func (r *tempered) ask(namespace, user, text string) answer {
	var c collect
	if err := r.Run(as(user), Request{SQL: text, Namespace: namespace, Quota: r.limits}, &c); err != nil {
		return answer{err: err}
	}
	last := c.results[len(c.results)-1]
	a := answer{count: last.summary.RowCount}
	names := make([]string, len(last.columns))
	for i, col := range last.columns {
		names[i] = col.Name + ":" + kalamType(col.Type)
	}
	a.columns = strings.Join(names, ", ")
	for _, row := range last.rows {
		a.rows = append(a.rows, strings.Join(row, " | "))
	}
	return a.sort(text)
}

// splitInsert makes two statements of an INSERT of more rows than one that writes nothing else than
// them.
func splitInsert(text string) (first, second string) {
	head, rows, ok := strings.Cut(text, " VALUES ")
	if !ok || !strings.HasPrefix(text, "INSERT") || strings.Contains(rows, " RETURNING ") || strings.Contains(rows, " CONFLICT ") {
		return text, ""
	}
	depth, quoted, ends := 0, false, []int{}
	for i, c := range rows {
		switch {
		case c == '\'':
			quoted = !quoted
		case quoted:
		case c == '(':
			depth++
		case c == ')':
			if depth--; depth == 0 {
				ends = append(ends, i+1)
			}
		}
	}
	if len(ends) < 2 {
		return text, ""
	}
	at := ends[len(ends)/2-1]
	return head + " VALUES " + rows[:at], head + " VALUES " + strings.TrimLeft(rows[at:], ", \n")
}

// flushAll flushes the tables that have changed since their last flush.
func (r *tempered) flushAll() {
	v, err := r.state.View()
	r.must(err)
	defer v.Close()
	for _, t := range v.Catalog().Tables() {
		if t.ID < catalog.FirstUserTable {
			continue
		}
		ends := map[log.Partition]log.Offset{}
		changed := false
		for p := range t.Partitions {
			id := log.Partition{Table: t.ID, ID: log.PartitionID(p)}
			ends[id], err = v.End(id)
			r.must(err)
			changed = changed || ends[id] != r.flushed[id]
		}
		if changed {
			r.flushTable(r.jobs, sqlquote.Ident(t.Namespace)+"."+sqlquote.Ident(t.Name))
			maps.Copy(r.flushed, ends)
		}
	}
}

// touch writes every other row of a namespace's keyed tables again as it is.
func (r *tempered) touch(namespace string) {
	v, err := r.state.View()
	r.must(err)
	defer v.Close()
	for _, t := range v.Catalog().Tables() {
		if t.Namespace != namespace || t.Kind == catalog.Stream {
			continue
		}
		b := &mutation.Batch{}
		for p := range t.Partitions {
			touch := false
			for row, err := range v.Scan(t, log.PartitionID(p), storage.Range{}) {
				r.must(err)
				if touch = !touch; touch {
					b.Mutations = append(b.Mutations, r.again(t, row))
				}
			}
		}
		if len(b.Mutations) > 0 {
			_, err := r.writer.Write(context.Background(), b)
			r.must(err)
		}
	}
}

// again writes a row as it is.
func (r *tempered) again(t *catalog.Table, row materializer.KeyedRow) mutation.Mutation {
	values := make([]datum.Value, len(t.Schema().Columns))
	for i := range values {
		values[i] = row.Row.Column(i)
	}
	m, err := t.RowMutation(mutation.Upsert, values)
	r.must(err)
	return m
}
