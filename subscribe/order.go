package subscribe

import (
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/write/scratch"
	"kalamlog.dev/kalam/subscribe/stored"
)

// The types of this file are sent between nodes as JSON. A field can be added if its zero value keeps the
// old meaning.

// order is what a front asks a host to run: one query, or a set.
type order struct {
	Set     bool
	Queries []orderedQuery
}

// orderedQuery is a Request that the front has resolved and translated.
type orderedQuery struct {
	Key, Name, SQL, Namespace, ViewZone string
	Params                              []byte
	Coalesce, Snapshot, Translated      bool
	LastRows                            int
	Timeout                             time.Duration
	Memory                              size.Bytes

	From, AtLeast, Token string
	Since                *StartTime
	Offset               *log.Offset
	Replace, AtStored    bool
	Continues            bool // see Request.continues
	Reset                bool // the subscriber has rows of no position
	Resumes              bool // see SetQuery
}

// greeting describes a query that a host has opened.
type greeting struct {
	SQL          string
	Table        log.TableID // 0: it is executed again
	Reads        [][2]string
	Start        string // the result of Subscription.resumesAt
	ReadsHistory bool

	groups log.GroupSet // that the host has needed
}

// ordered returns the query that starts q on a host. key identifies it at the front.
func (q *Request) ordered(key string) orderedQuery {
	o := orderedQuery{
		Key: key, Name: q.Name, SQL: q.SQL, Namespace: q.Namespace, ViewZone: q.ViewZone, Params: scratch.AppendValues(nil, q.Params),
		Coalesce: q.Coalesce, Snapshot: q.Snapshot, Translated: q.Translated, LastRows: q.LastRows, Timeout: q.Timeout, Memory: q.Memory,
		AtLeast: q.AtLeast.String(), Token: q.Token, Since: q.Since, Offset: q.offset, Replace: q.Replace, AtStored: q.atStored,
	}
	if q.From != nil {
		o.From = q.From.String()
	}
	return o
}

// continueAt makes o continue after a position that the server has chosen, unless that is empty. partial
// tells that rows were sent after it.
func (o *orderedQuery) continueAt(at string, partial bool) {
	if at != "" || partial {
		o.From, o.Reset, o.Continues = at, partial, true
		o.Since, o.Offset, o.Replace, o.AtStored = nil, nil, false, false
	}
}

// request is the inverse of Request.ordered.
func (o *orderedQuery) request() (q Request, err error) {
	q = Request{
		key: o.Key, Name: o.Name, SQL: o.SQL, Namespace: o.Namespace, ViewZone: o.ViewZone, Coalesce: o.Coalesce, Snapshot: o.Snapshot,
		Translated: o.Translated, LastRows: o.LastRows, Timeout: o.Timeout, Memory: o.Memory, Since: o.Since, offset: o.Offset,
		Replace: o.Replace, atStored: o.AtStored, continues: o.Continues, hosted: true, Transient: true,
	}
	if q.Params, err = scratch.DecodeValues(nil, o.Params); err != nil {
		return q, fmt.Errorf("decode parameters: %w", err)
	}
	if q.AtLeast, err = log.ParsePosition(o.AtLeast); err != nil || o.From == "" {
		return q, err
	}
	from, err := log.ParsePosition(o.From)
	q.From = &from
	return q, err
}

// describe completes the entry of a front.
func (g *greeting) describe(e *stored.Entry, q *Request) {
	e.SQL, e.Table = g.SQL, g.Table
	if g.Table == 0 {
		e.Options.Rerun, e.Options.Reads, e.Options.Translated, e.Options.ViewZone = true, g.Reads, q.Translated, q.ViewZone
	}
}
