package subscribe

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
)

// storedQuery is a row of system.live_queries.
type storedQuery struct {
	key         string
	sql         string
	options     storedOptions
	owner       string
	position    *log.Position // nil: the subscriber has not received all initial rows
	created     int64         // microseconds
	delivered   int64
	version     int64 // of the row
	resumesHere bool  // it resumes at position, not at a position from the request
	mayChange   bool  // the replaced subscription may have stored a reset since the read
}

// read returns the row with the given key, or nil.
func (s *store) read(key string) (*storedQuery, error) {
	return s.find(func(v *materializer.View) (*materializer.KeyedRow, error) {
		return livequery.Row(v, key)
	})
}

// find returns the row that lookup finds in the current state, or nil.
func (s *store) find(lookup func(*materializer.View) (*materializer.KeyedRow, error)) (*storedQuery, error) {
	view, err := s.registry.options.Materializer.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer view.Close()
	r, err := lookup(view)
	if r == nil || err != nil {
		return nil, err
	}
	return newStoredQuery(*r)
}

func newStoredQuery(r materializer.KeyedRow) (*storedQuery, error) {
	q := &storedQuery{
		key: r.Row.Column(columnID).Str(), sql: r.Row.Column(columnSQL).Str(), owner: r.Row.Column(columnOwner).Str(),
		created: r.Row.Column(columnCreated).Int(), delivered: r.Row.Column(columnDelivered).Int(), version: int64(r.Version),
	}
	if at := r.Row.Column(columnPosition); !at.IsNull() {
		p, err := log.ParsePosition(at.Str())
		if err != nil {
			return nil, err
		}
		q.position = &p
	}
	var err error
	q.options, err = decodeOptions(r.Row.Column(columnOptions).Str())
	return q, err
}

// matches reports whether q requests the stored query.
func (r *storedQuery) matches(q *Request) bool {
	asked := optionsOf(*q, 0)
	return strings.TrimSpace(q.SQL) == strings.TrimSpace(r.sql) && asked.Namespace == r.options.Namespace && reflect.DeepEqual(asked.Params, r.options.Params)
}

// applyTo completes q with the stored query and its position.
func (r *storedQuery) applyTo(q *Request) error {
	if r.options.Named {
		q.ID, q.Name = "", livequery.Name(r.key)
	}
	// As in Kafka, earliest and latest only determine where an acknowledging consumer starts the
	// first time, because the consumer sends the same request on every run.
	if q.Ack == AckClient && !q.Replace && r.position != nil && q.Since != nil && (*q.Since == Earliest || *q.Since == Latest || q.offset != nil) {
		q.Since, q.From = nil, nil
	}
	q.SQL, q.Replace = r.sql, false
	if q.From == nil && q.Since == nil {
		q.From, r.resumesHere = r.position, true
	}
	return r.options.restore(q)
}

// storedOptions is the JSON in the options column.
type storedOptions struct {
	Node      uint64   `json:"node,omitempty"` // node that serves the query
	Namespace string   `json:"namespace"`
	Params    [][]byte `json:"params,omitempty"` // each encoded by expr.AppendValue, which is exact
	Snapshot  bool     `json:"snapshot"`
	LastRows  int      `json:"last_rows,omitempty"`
	Coalesce  bool     `json:"coalesce,omitempty"`
	Named     bool     `json:"named,omitempty"` // kept until it is killed
	Ack       AckMode  `json:"ack,omitempty"`
	Mark      mark     `json:"mark,omitempty"` // of the current generation
}

func optionsOf(q Request, node uint64) storedOptions {
	o := storedOptions{
		Node: node, Namespace: cmp.Or(q.Namespace, catalog.DefaultNamespace),
		Snapshot: q.Snapshot, LastRows: q.LastRows, Coalesce: q.Coalesce, Named: q.Name != "", Ack: q.Ack, Mark: q.mark,
	}
	for _, v := range q.Params {
		o.Params = append(o.Params, datum.AppendValue(nil, v))
	}
	return o
}

func encodeOptions(q Request, node uint64) []byte {
	return new(optionsOf(q, node)).encode()
}

func (o *storedOptions) encode() []byte {
	raw, err := json.Marshal(o)
	if err != nil {
		panic("subscribe: options did not encode: " + err.Error())
	}
	return raw
}

// decodeOptions is the inverse of encodeOptions, except that restore decodes the parameters.
func decodeOptions(raw string) (storedOptions, error) {
	var o storedOptions
	if err := json.Unmarshal([]byte(raw), &o); err != nil {
		return o, fmt.Errorf("decode options of a live query: %w", err)
	}
	return o, nil
}

// restore sets the stored options in q.
func (o *storedOptions) restore(q *Request) error {
	q.Namespace, q.Snapshot, q.LastRows, q.Coalesce, q.Ack, q.Params = o.Namespace, o.Snapshot, o.LastRows, o.Coalesce, cmp.Or(q.Ack, o.Ack), nil
	q.mark = o.Mark
	for _, p := range o.Params {
		v, n, err := datum.DecodeValue(p)
		if err != nil {
			return fmt.Errorf("decode parameter: %w", err)
		}
		if n < len(p) {
			return fmt.Errorf("decode parameter: %d bytes too many", len(p)-n)
		}
		q.Params = append(q.Params, v)
	}
	return nil
}

// tableOf returns the table of a stored query.
func (r *Registry) tableOf(q *storedQuery) (*catalog.Table, error) {
	statement, err := r.queries.parse(q.sql)
	if err != nil {
		return nil, err
	}
	return r.options.Materializer.Catalog().Table(cmp.Or(statement.From.Table.Namespace, q.options.Namespace), statement.From.Table.Name)
}
