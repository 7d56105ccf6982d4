package compiled

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Fingerprint is a hash of everything that determines the rows of a query at a position, except the
// cluster: the table, the expressions with their parameters, the columns that they read, and the
// visibility condition. Clients and system.live_queries store tags that are derived from it, so
// changing what is hashed resets every live query once.
type Fingerprint [sha256.Size]byte

// tagIn returns the tag of the query's positions in a cluster.
func (f Fingerprint) tagIn(cluster string) log.Tag {
	sum := sha256.Sum256(append(f[:], cluster...))
	return tag.Of(binary.BigEndian.Uint64(sum[:]))
}

// Tags returns the tags of q in this cluster, and in the cluster from whose backup this one was
// restored. The log rejects positions that the backup does not contain.
func (q *Query) Tags() []log.Tag {
	return []log.Tag{q.Tag, q.Fingerprint.tagIn(q.statement.cache.Origin)}
}

// Tagged returns p as a position of q.
func (q *Query) Tagged(p log.Position) log.Position { return p.WithTag(q.Tag) }

// fingerprint returns the fingerprint of the query for one schema version of t.
func (b boundQuery) fingerprint(t *catalog.Table, schema *row.Schema) Fingerprint {
	h := &hasher{text: make([]byte, 0, 512), schema: schema}
	h.add(t.ID, t.Created, b.Owner, len(b.Items))
	if t.Losses > 0 {
		h.add(t.Losses)
	}
	h.addNode(policy.Portable(b.Policy))
	h.addNode(b.Where)
	for _, item := range b.Items {
		h.addText(item.Alias)
		h.addNode(item.Expr)
	}
	if r := b.Relational; hasResult(r) {
		h.add(len(r.Terms)+len(r.GroupBy) > 0 || r.Having != nil, r.Limit.Given, r.Limit.N, r.Offset.N, len(r.GroupBy), len(r.Terms))
		h.addNode(r.Having)
		for _, n := range r.GroupBy {
			h.addNode(n)
		}
		for _, c := range r.Terms {
			h.add(c.Name, c.Distinct)
			h.addNode(argumentOf(c))
			h.addNode(c.Filter)
		}
		for _, o := range r.OrderBy {
			h.add(o.Qualified, o.Desc, o.NullsFirst)
			h.addNode(o.Expr)
		}
	}
	return sha256.Sum256(h.text)
}

// hasher computes a fingerprint.
type hasher struct {
	text   []byte
	schema *row.Schema
}

// add adds numbers, booleans and strings.
func (h *hasher) add(values ...any) {
	for _, v := range values {
		h.addText(fmt.Sprint(v))
	}
}

func (h *hasher) addText(text string) {
	h.text = append(append(strconv.AppendInt(h.text, int64(len(text)), 10), ':'), text...)
}

// addNode adds an expression, which may be nil, and the columns that its names refer to.
func (h *hasher) addNode(n expr.Node) {
	names := make([]string, 0, 8)
	h.addText(TextOf(expr.Rewrite(n, func(n expr.Node) expr.Node {
		if i, ok := parse.TermOf(n); ok {
			return expr.Column{Name: "\x00aggregate " + strconv.Itoa(i)}
		}
		if c, ok := n.(expr.Column); ok {
			names = append(names, c.Name)
		}
		return n
	})))
	for _, name := range names {
		h.addColumn(name)
	}
}

// addColumn adds the ID and type of the named column. It omits the parts of a type that can be
// altered without changing any value.
func (h *hasher) addColumn(name string) {
	i, ok := h.schema.Column(name)
	if !ok {
		return // an alias
	}
	switch c := h.schema.Columns[i]; {
	case c.Type.Kind.IsInteger():
		h.add(c.ID, "integer")
	case c.Type.Kind == datum.Decimal:
		h.add(c.ID, "decimal", c.Type.Scale)
	default:
		h.add(c.ID, c.Type.InDuckDB()) // it identifies the labels of an enum
	}
}

// TextOf returns n as SQL, or "" if n is nil.
func TextOf(n expr.Node) string {
	if n == nil {
		return ""
	}
	return expr.SQL(n)
}

// DiffersIn reports whether the text of q reads different columns in an earlier schema version.
func (q *Query) DiffersIn(schema *row.Schema) bool {
	items, err := expandItems(q.statement.Items, schema) // * may have had more columns
	return q.bound.fingerprint(q.Table, schema) != q.Fingerprint ||
		slices.ContainsFunc(q.statement.Items, func(item parse.SelectItem) bool { return item.Star }) &&
			(err != nil || len(items) != len(q.bound.Items))
}
