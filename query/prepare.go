package query

import (
	"context"
	"slices"
	"strings"
	"weak"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// A session holds at most maxPrepared statements, whose texts have at most maxPreparedBytes together.
const (
	maxPrepared      = 1000
	maxPreparedBytes = 1 << 20
)

// preparer describes, prepares and executes the statements of a call.
type preparer struct {
	engine *Engine
	*call.Call
}

// prepare runs PREPARE, and returns the types of the parameters.
func (p preparer) prepare(ctx context.Context, x parse.Prepare) ([]string, error) {
	if p.Local.Prepared[x.Name] != nil {
		return nil, problem.New(problem.DuplicateStatement, "prepared statement %q already exists", x.Name)
	}
	pieces, err := parse.Split(x.Statement)
	if err != nil {
		return nil, session.Unnumbered(err)
	}
	types := make([]string, len(x.Types))
	for i, name := range x.Types {
		if types[i], err = p.typeOf(ctx, "SELECT CAST(NULL AS "+name+")"); err != nil {
			return nil, session.Unnumbered(err)
		}
	}
	st, err := p.describe(ctx, pieces[0], types)
	if err != nil {
		return nil, pieces[0].WithOriginalPosition(err)
	}
	st.SQL = strings.Clone(x.Statement)
	return st.Params, p.keep(strings.Clone(x.Name), st)
}

func (p preparer) keep(name string, st *call.Prepared) error {
	if p.Local.Prepared == nil {
		p.Local.Prepared = map[string]*call.Prepared{}
	}
	p.Local.Prepared[name] = st
	bytes := 0
	for name, st := range p.Local.Prepared {
		bytes += len(name) + len(st.SQL) + len(st.Params) + len(st.Columns)
	}
	if len(p.Local.Prepared) > maxPrepared || bytes > maxPreparedBytes {
		delete(p.Local.Prepared, name)
		return problem.New(problem.TooExpensive, "a session can prepare at most %d statements of %d MiB in total", maxPrepared, maxPreparedBytes>>20).
			WithHint("DEALLOCATE those that are no longer needed")
	}
	return nil
}

func errUnprepared(name string) error {
	return problem.New(problem.UnknownStatement, "prepared statement %q does not exist", name)
}

func (p preparer) deallocate(name string) error {
	if name == "" {
		clear(p.Local.Prepared)
	} else if p.Local.Prepared[name] == nil {
		return errUnprepared(name)
	}
	delete(p.Local.Prepared, name)
	return nil
}

// find returns a prepared statement whose description still holds.
func (p preparer) find(ctx context.Context, name string) (st *call.Prepared, piece parse.Piece, err error) {
	if st = p.Local.Prepared[name]; st == nil {
		return nil, piece, errUnprepared(name)
	}
	pieces, err := parse.Split(st.SQL)
	if err != nil {
		return nil, piece, err
	}
	if st.Catalog != weak.Make(p.Catalog(p.engine.Materializer)) || st.Namespace != p.Namespace {
		now, err := p.describe(ctx, pieces[0], st.Params)
		if err != nil {
			return nil, piece, session.Unnumbered(err)
		}
		if !slices.Equal(now.Columns, st.Columns) {
			return nil, piece, errResultChanged
		}
		st.Catalog, st.Namespace = now.Catalog, now.Namespace
	}
	return st, pieces[0], nil
}

var errResultChanged = problem.New(problem.Unsupported, "the result columns of the prepared statement have changed").WithHint("prepare it again")

// execute runs EXECUTE.
func (p preparer) execute(ctx context.Context, x parse.Execute, terms write.Terms, out Sink) error {
	st, piece, err := p.find(ctx, x.Name)
	if err != nil {
		return err
	}
	if len(x.Arguments) != len(st.Params) {
		return problem.New(problem.SyntaxError, "prepared statement %q takes %d parameters, not %d", x.Name, len(st.Params), len(x.Arguments))
	}
	c, budget := *p.Call, expr.DefaultBudget()
	c.Params = make([]expr.Value, len(st.Params))
	for i, argument := range x.Arguments {
		v, err := p.ConstantWithin(budget, argument)
		if err == nil {
			c.Params[i], err = asParam(v, st.Params[i])
		}
		if err != nil {
			return err
		}
	}
	out = &describedSink{Sink: out, columns: st.Columns}
	if terms.Interactive() == nil && piece.Locks() {
		return session.Unnumbered(p.engine.transactLocking(ctx, transaction{call: &c, once: terms.Once, pieces: []parse.Piece{piece}, out: out}))
	}
	return session.Unnumbered(p.engine.run(ctx, &c, piece, terms, out))
}

// describedSink gives a result the columns that were described, whichever path has produced it. The
// digits of a DECIMAL can depend on the values of parameters, so they are not changed.
type describedSink struct {
	Sink
	columns []Column
	casts   map[int]expr.Type
}

func (d *describedSink) Begin(actual []Column) error {
	if len(actual) != len(d.columns) {
		return errResultChanged
	}
	columns := slices.Clone(d.columns)
	d.casts = map[int]expr.Type{}
	for i, c := range actual {
		if c.Type == columns[i].Type {
			continue
		}
		if t, err := expr.ParseType(columns[i].Type); err != nil || t.Kind == expr.Decimal && strings.HasPrefix(c.Type, decimalParam) {
			columns[i].Type = c.Type
		} else {
			d.casts[i] = t
		}
	}
	return d.Sink.Begin(columns)
}

func (d *describedSink) Row(values []expr.Value) (err error) {
	if len(d.casts) > 0 {
		values = slices.Clone(values)
	}
	for i, t := range d.casts {
		if values[i], err = expr.CastValue(values[i], t); err != nil {
			return err
		}
	}
	return d.Sink.Row(values)
}
