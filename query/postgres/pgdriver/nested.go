package pgdriver

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// Nested is the translation of a statement in a routine. It is immutable.
type Nested struct {
	*translation
	// Shareable reports that it is valid for all calls with the same Basis and types of variables.
	Shareable bool

	original parse.Piece
	simple   *simpleQuery // may be nil
}

// Options returns the context in which the names of a call are resolved.
func (d *Driver) Options(c *call.Call) pgsql.Options {
	return (&processor{driver: d, Call: c}).options(c.Catalog(d.Materializer))
}

// Translate translates a statement of a routine.
func (d *Driver) Translate(c *call.Call, piece parse.Piece, e *pgsql.Embedding) (*Nested, error) {
	p := &processor{driver: d, Call: c}
	o := p.withStatementTime(p.options(c.Catalog(d.Materializer)), piece)
	p.variables, o.Embedding, e.Conflict = e.Variables, e, cmp.Or(e.Conflict, c.Local.Settings.VariableConflict())
	t, err := newTranslation(piece.Text(), o)
	if err = cmp.Or(p.checkInlined(piece), err); err != nil {
		return nil, call.WithPendingHint(c.Catalog(d.Materializer), err)
	}
	return &Nested{t, t.Analyzed && !p.volatile && piece.FirstWord() != "create", piece, newSimpleQuery(c, t.Statement)}, nil
}

// Evaluate runs n without the engine, and reports whether it could. n may be nil.
func (n *Nested) Evaluate(c *call.Call, params []datum.Value, out result.Sink) (done bool, _ error) {
	if n == nil || n.simple == nil {
		return false, nil
	}
	row, done, err := n.simple.evaluate(c, params)
	if !done || err != nil {
		return done, err
	}
	sink := postgresSink{Sink: out, statement: n.translation}
	if err := sink.Begin(nil); err != nil {
		return true, err
	}
	return true, cmp.Or(sink.Row(row), out.End(result.Summary{RowCount: 1}))
}

// RunNested makes one attempt to run n, whose variables are the parameters of c. c must have Names and Long.
func (d *Driver) RunNested(ctx context.Context, c *call.Call, n *Nested, terms write.Terms, out result.Sink) error {
	ctx, c, cancel := session.WithSettings(ctx, c)
	defer cancel()
	return (&processor{driver: d, Call: c, terms: terms, names: c.Names, long: c.Long, converted: true}).execute(ctx, n.original, n.translation, out)
}
