package stored

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Columns of system.live_queries.
const (
	columnID = iota
	columnSQL
	columnOptions
	columnOwner
	columnPosition
	columnCreated
	columnDelivered
)

// Row is a row of system.live_queries.
type Row struct {
	Key       string
	SQL       string
	Options   QueryOptions
	Owner     string
	Position  *log.Position // nil: the subscriber has not received all initial rows
	Created   int64         // microseconds
	delivered int64
	version   int64 // of the row
}

// IsUntagged reports whether a query is stored with a position that has no tag.
func (r *Row) IsUntagged() bool {
	return r.Position != nil && r.Position.Tag() == 0
}

// Read returns the row with the given key, or nil.
func (s *Store) Read(key string) (*Row, error) {
	return s.find(func(v *materializer.View) (*materializer.KeyedRow, error) {
		return livequery.Row(v, key)
	})
}

// Lookup returns the row that a caller means by a name or ID, or nil. It reveals a query only to its
// owner and, unless own is set, to administrators.
func (s *Store) Lookup(caller identity.Caller, id string, own bool) (*Row, error) {
	find := livequery.Find
	if own {
		find = livequery.Own
	}
	return s.find(func(v *materializer.View) (*materializer.KeyedRow, error) { return find(v, caller, id) })
}

// find returns the row that lookup finds in the current state, or nil.
func (s *Store) find(lookup func(*materializer.View) (*materializer.KeyedRow, error)) (*Row, error) {
	view, err := s.options.Materializer.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer view.Close()
	r, err := lookup(view)
	if r == nil || err != nil {
		return nil, err
	}
	return s.decodeRow(*r)
}

// Each calls visit for each row, ordered by key.
func (s *Store) Each(visit func(*Row)) error {
	return s.scan(storage.Range{}, func(r materializer.KeyedRow) error {
		row, err := s.decodeRow(r)
		if err == nil {
			visit(row)
		}
		return err
	})
}

func (s *Store) scan(keys storage.Range, visit func(materializer.KeyedRow) error) error {
	view, err := s.options.Materializer.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	defer view.Close()
	for r, err := range view.Scan(s.table, 0, keys) {
		if err != nil {
			return fmt.Errorf("read stored live queries: %w", err)
		}
		if err := visit(r); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) decodeRow(r materializer.KeyedRow) (*Row, error) {
	q := &Row{
		Key: r.Row.Column(columnID).Str(), SQL: r.Row.Column(columnSQL).Str(), Owner: r.Row.Column(columnOwner).Str(),
		Created: r.Row.Column(columnCreated).Int(), delivered: r.Row.Column(columnDelivered).Int(), version: int64(r.Version),
	}
	if at := r.Row.Column(columnPosition); !at.IsNull() {
		p, err := log.ParsePosition(at.Str())
		if err != nil {
			return nil, err
		}
		q.Position = &p
	}
	var err error
	q.Options, err = decodeOptions(r.Row.Column(columnOptions).Str())
	if w := q.Options.Written; w.Applies(s.options.Materializer.Catalog()) {
		q.SQL, q.Options.Source, q.Options.Reads = w.SQL, w.Source, w.Reads
	}
	return q, err
}

// AckMode determines what advances the stored position of a named live query.
type AckMode string

// The acknowledgment modes.
const (
	AckDelivery AckMode = "auto"   // every event that was sent
	AckClient   AckMode = "client" // only what the client acknowledges
)

// QueryOptions is the JSON in the options column.
type QueryOptions struct {
	Node      uint64   `json:"node,omitempty"` // node that serves the query
	Namespace string   `json:"namespace"`
	Params    [][]byte `json:"params,omitempty"` // each encoded by expr.AppendValue, which is exact
	Snapshot  bool     `json:"snapshot"`
	LastRows  int      `json:"last_rows,omitempty"`
	Coalesce  bool     `json:"coalesce,omitempty"`
	Named     bool     `json:"named,omitempty"` // kept until it is killed
	Ack       AckMode  `json:"ack,omitempty"`
	Mark      tag.Mark `json:"mark,omitempty"` // of the current generation

	// A query that is executed again has the schema and the name of each table and view in its text.
	Rerun bool        `json:"rerun,omitempty"`
	Reads [][2]string `json:"reads,omitempty"`

	Translated bool   `json:"translated,omitempty"` // its text is a translation of PostgreSQL's dialect
	ViewZone   string `json:"view_zone,omitempty"`  // in which it reads plain views
	Source     string `json:"source,omitempty"`     // the original text, which is translated again when it is resumed

	Written *livequery.Written `json:"written,omitempty"` // nil unless a rename has changed the query
}

func (o QueryOptions) encode() []byte {
	raw, err := json.Marshal(o)
	if err != nil {
		panic("subscribe: options did not encode: " + err.Error())
	}
	return raw
}

// decodeOptions is the inverse of encode.
func decodeOptions(raw string) (QueryOptions, error) {
	var o QueryOptions
	if err := json.Unmarshal([]byte(raw), &o); err != nil {
		return o, fmt.Errorf("decode options of a live query: %w", err)
	}
	return o, nil
}

// Matches reports whether r stores the query with the given text, namespace and parameters.
func (r *Row) Matches(sql, namespace string, params []datum.Value) bool {
	sql, written := strings.TrimSpace(sql), r.Options.Written
	return (sql == strings.TrimSpace(r.SQL) || written != nil && sql == strings.TrimSpace(written.SQL)) && namespace == r.Options.Namespace && reflect.DeepEqual(encodeParams(params), r.Options.Params)
}

func encodeParams(params []datum.Value) (encoded [][]byte) {
	for _, v := range params {
		encoded = append(encoded, datum.AppendValue(nil, v))
	}
	return encoded
}

// Params returns the parameters of the query.
func (r *Row) Params() (params []datum.Value, err error) {
	for _, p := range r.Options.Params {
		v, n, err := datum.DecodeValue(p)
		if err != nil {
			return nil, fmt.Errorf("decode parameter: %w", err)
		}
		if n < len(p) {
			return nil, fmt.Errorf("decode parameter: %d bytes too many", len(p)-n)
		}
		params = append(params, v)
	}
	return params, nil
}
