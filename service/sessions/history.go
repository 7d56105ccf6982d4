package sessions

import (
	"cmp"
	"hash/maphash"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// A session remembers at least keptKeys idempotency keys, and the last answer up to keptBytes.
const (
	keptKeys  = 4096
	keptBytes = 256 << 10
	itemBytes = 32 // the overhead of a value, column or result
)

var seed = maphash.MakeSeed()

// history holds the recent requests of a session. The zero value is empty.
type history struct {
	keys, older map[uint64]uint64 // the digests of requests, which are not 0
	last        *answer           // may be nil
}

// digestOf returns the digest of the request with a key, or 0 if there is none.
func (h *history) digestOf(key string) uint64 {
	k := maphash.String(seed, key)
	return cmp.Or(h.keys[k], h.older[k])
}

func (h *history) add(a *answer) {
	if len(h.keys)%keptKeys == 0 {
		h.keys, h.older = map[uint64]uint64{}, h.keys
	}
	h.keys[maphash.String(seed, a.key)], h.last = a.request, a
}

func digest(r *query.Request) uint64 {
	var params []byte
	for _, p := range r.Params {
		params = datum.AppendValue(params, p)
	}
	return maphash.Comparable(seed, [...]any{r.SQL, r.Namespace, r.Describe, string(params)}) | 1
}

// answer is the outcome of a request.
type answer struct {
	key       string
	request   uint64 // its digest
	tables    []result.Table
	summaries []query.Summary
	bytes     int
	err       error
}

func (a *answer) isKept() bool { return a.bytes <= keptBytes }

// grow reports whether there is room for more bytes. If not, it drops the results.
func (a *answer) grow(bytes int) bool {
	if a.bytes += bytes; !a.isKept() {
		a.tables, a.summaries = nil, nil
	}
	return a.isKept()
}

func (a *answer) send(out query.Sink) error {
	for i, s := range a.summaries {
		if err := a.tables[i].Send(out, s); err != nil {
			return cmp.Or(a.err, err)
		}
	}
	return a.err
}

// recorder is a query.Sink that copies results into an answer.
type recorder struct {
	*answer
	out query.Sink
}

func (r recorder) Begin(columns []query.Column) error {
	if r.grow(itemBytes * (len(columns) + 1)) {
		r.tables = append(r.tables, result.Table{Columns: columns})
	}
	return r.out.Begin(columns)
}

func (r recorder) Row(values []datum.Value) error {
	for _, v := range values {
		if !r.grow(itemBytes + v.Size()) {
			return r.out.Row(values)
		}
	}
	if row, err := result.Keep(values); err != nil {
		r.grow(keptBytes)
	} else if r.grow(itemBytes) {
		t := &r.tables[len(r.tables)-1]
		t.Rows = append(t.Rows, row)
	}
	return r.out.Row(values)
}

func (r recorder) End(s query.Summary) error {
	if r.isKept() {
		r.summaries = append(r.summaries, s)
	}
	return r.out.End(s)
}
