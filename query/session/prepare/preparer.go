package prepare

import (
	"context"
	"slices"
	"strings"
	"weak"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session"
)

// A session holds at most maxPrepared statements, whose texts have at most maxPreparedBytes together.
const (
	maxPrepared      = 1000
	maxPreparedBytes = 1 << 20
)

// Preparer describes, prepares and binds the statements of a call.
type Preparer struct {
	engine *Engine
	*call.Call
}

// Prepare runs PREPARE, and returns the types of the parameters.
func (p Preparer) Prepare(ctx context.Context, x parse.Prepare) ([]string, error) {
	if p.Local.Prepared[x.Name] != nil {
		return nil, problem.New(problem.DuplicateStatement, "prepared statement %q already exists", x.Name)
	}
	pieces, err := parse.Split(strings.Clone(x.Statement))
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
	st.Piece = pieces[0].WithNormalForm()
	return st.Params, p.keep(strings.Clone(x.Name), st)
}

func (p Preparer) keep(name string, st *call.Prepared) error {
	if p.Local.Prepared == nil {
		p.Local.Prepared = map[string]*call.Prepared{}
	}
	p.Local.Prepared[name] = st
	bytes := 0
	for name, st := range p.Local.Prepared {
		bytes += len(name) + len(st.Piece.Original()) + len(st.Params) + len(st.Columns)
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

// Deallocate removes a prepared statement, or all of them if name is empty.
func (p Preparer) Deallocate(name string) error {
	if name == "" {
		clear(p.Local.Prepared)
	} else if p.Local.Prepared[name] == nil {
		return errUnprepared(name)
	}
	delete(p.Local.Prepared, name)
	return nil
}

// find returns a prepared statement whose description still holds.
func (p Preparer) find(ctx context.Context, name string) (*call.Prepared, error) {
	st := p.Local.Prepared[name]
	if st == nil {
		return nil, errUnprepared(name)
	}
	if st.Catalog != weak.Make(p.Catalog(p.engine.Materializer)) || st.Namespace != p.Namespace {
		now, err := p.describe(ctx, st.Piece, st.Params)
		if err != nil {
			return nil, session.Unnumbered(err)
		}
		if !slices.Equal(now.Columns, st.Columns) {
			return nil, errResultChanged
		}
		st.Catalog, st.Namespace = now.Catalog, now.Namespace
	}
	return st, nil
}

var errResultChanged = problem.New(problem.Unsupported, "the result columns of the prepared statement have changed").WithHint("prepare it again")

// Bound is a prepared statement that is ready to run.
type Bound struct {
	Call  *call.Call // with the arguments as its parameters
	Piece parse.Piece
	Out   result.Sink // converts the result to the described columns
}

// Bind finds the statement of EXECUTE and evaluates its arguments.
func (p Preparer) Bind(ctx context.Context, x parse.Execute, out result.Sink) (Bound, error) {
	st, err := p.find(ctx, x.Name)
	if err != nil {
		return Bound{}, err
	}
	if len(x.Arguments) != len(st.Params) {
		return Bound{}, problem.New(problem.SyntaxError, "prepared statement %q takes %d parameters, not %d", x.Name, len(st.Params), len(x.Arguments))
	}
	c, budget := *p.Call, meter.DefaultBudget()
	c.Params = make([]datum.Value, len(st.Params))
	for i, argument := range x.Arguments {
		v, err := p.ConstantWithin(budget, argument)
		if err == nil {
			c.Params[i], err = asParam(v, st.Params[i])
		}
		if err != nil {
			return Bound{}, err
		}
	}
	return Bound{&c, st.Piece, &describedSink{Sink: out, columns: st.Columns}}, nil
}

// describedSink gives a result the columns that were described, whichever path has produced it. The
// digits of a DECIMAL can depend on the values of parameters, so they are not changed.
type describedSink struct {
	result.Sink
	columns []result.Column
	casts   map[int]datum.Type
}

func (d *describedSink) Begin(actual []result.Column) error {
	if len(actual) != len(d.columns) {
		return errResultChanged
	}
	columns := slices.Clone(d.columns)
	d.casts = map[int]datum.Type{}
	for i, c := range actual {
		if c.Type == columns[i].Type {
			continue
		}
		if t, err := datum.ParseType(columns[i].Type); err != nil || t.Kind == datum.Decimal && strings.HasPrefix(c.Type, decimalParam) {
			columns[i].Type = c.Type
		} else {
			d.casts[i] = t
		}
	}
	return d.Sink.Begin(columns)
}

func (d *describedSink) Row(values []datum.Value) (err error) {
	if len(d.casts) > 0 {
		values = slices.Clone(values)
	}
	for i, t := range d.casts {
		if values[i], err = datum.CastValue(values[i], t); err != nil {
			return err
		}
	}
	return d.Sink.Row(values)
}
