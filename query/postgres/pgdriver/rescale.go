package pgdriver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/rescale"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/scratch"
)

// rescaling precedes a write, and returns the function that handles its error. If a numeric column lacks
// decimal places, that function undoes the write, changes the column, and has the write planned again.
func (p *processor) rescaling(ctx context.Context) func(*error) {
	var before write.Savepoint
	x := p.terms.Interactive()
	if x != nil {
		before = x.Savepoint()
	}
	return func(err *error) {
		if !problem.HasReason(*err, problem.TooManyPlaces) || p.terms.Steps || !p.driver.Writer.Has(feature.Routines) {
			return
		}
		switch need, ok := rescale.NeedOf(p.Catalog(p.driver.Materializer), problem.As(*err)); {
		case !ok:
		case x == nil:
			*err = write.ErrNeedsTransaction
		default:
			grow := p.grow
			if p.Block != nil && p.Block.IsImplicit() && p.Frame == nil { // it commits at once, or fails with the change
				grow = p.growUnlessBlocked
			}
			if *err = x.RollbackTo(ctx, before); *err == nil {
				*err = cmp.Or(grow(ctx, x, need), rescale.ErrGrown)
			}
		}
	}
}

// alterGrowing runs ALTER. It starts again with more decimal places for a column that becomes a plain
// numeric, because its constraints are translated for its scale.
func (p *processor) alterGrowing(ctx context.Context, piece parse.Piece, st *translation, out result.Sink) error {
	x := p.terms.Interactive()
	if x == nil || !p.driver.Writer.Has(feature.Routines) { // a conversion asks for a transaction
		return p.execute(ctx, piece, st, out)
	}
	p.Call = new(*p.Call)
	p.Grown = map[string]datum.Type{}
	for {
		before := x.Savepoint()
		err := p.execute(ctx, piece, st, out)
		to, ok := rescale.TypeFor(err)
		if !ok || to.Scale <= p.Grown[problem.As(err).Column].Scale {
			return err
		}
		p.Grown[problem.As(err).Column] = to
		if err := x.RollbackTo(ctx, before); err != nil {
			return err
		}
		o := p.withStatementTime(p.options(p.Catalog(p.driver.Materializer)), piece)
		o.Grown = p.Grown
		if st, err = newTranslation(piece.Text(), o); err != nil {
			return err
		}
	}
}

// heldInput is the input of COPY into a table whose numeric columns may have to grow. It is read in
// advance, because the client cannot repeat it.
type heldInput struct {
	rows *scratch.Rows // each is followed by its line
	next int
	end  error // io.EOF, or the error after the last row
	line int64 // of that error
}

// read returns the types that the columns need, by position. It omits those that would lose a value.
func (h *heldInput) read(source write.Source, columns []pgvalue.Column) []datum.Type {
	whole, places := make([]int, len(columns)), make([]int, len(columns))
	var values, row []datum.Value
	for h.end == nil {
		if values, h.line, h.end = source(); h.end != nil {
			break
		}
		for i, v := range values {
			if whole[i] = max(whole[i], v.WholeDigits()); int(v.Scale()) > max(places[i], int(columns[i].Type.Held.Scale)) {
				places[i] = max(places[i], v.Places())
			}
		}
		row = append(append(row[:0], values...), datum.IntOf(datum.BigInt, h.line))
		h.end = h.rows.Add(row)
	}
	types := make([]datum.Type, len(columns))
	for i, c := range columns {
		if t := datum.GrownTo(places[i]); places[i] > int(c.Type.Held.Scale) && places[i] <= int(t.Scale) && whole[i] <= int(t.Precision-t.Scale) {
			types[i] = t
		}
	}
	return types
}

func (h *heldInput) source() ([]datum.Value, int64, error) {
	if h.next == h.rows.Len() {
		return nil, h.line, h.end
	}
	row, err := h.rows.At(h.next)
	if err != nil {
		return nil, 0, err
	}
	h.next++
	return row[:len(row)-1], row[len(row)-1].Int(), nil
}

var errInputHeld = errors.New("the input of COPY has been read")

// copyGrowing runs COPY after it has given the numeric columns the decimal places of its rows.
func (p *processor) copyGrowing(ctx context.Context, table parse.TableName, columns []pgvalue.Column, open opener, run copier, out result.Sink) error {
	held := heldInput{rows: p.driver.Writes.Disk.NewRows()}
	defer held.rows.Close()
	var needs []rescale.Need
	var before write.Savepoint
	x := p.terms.Interactive()
	if x != nil {
		before = x.Savepoint()
	}
	err := run(nil, func() (write.Source, error) {
		source, err := open()
		if err != nil {
			return nil, err
		}
		for i, t := range held.read(source, columns) {
			if t.GrownFrom(columns[i].Type.Held) {
				needs = append(needs, rescale.Need{Namespace: table.Namespace, Table: table.Name, Column: columns[i].Name, To: t})
			}
		}
		if needs != nil {
			return nil, errInputHeld
		}
		return held.source, nil
	}, out)
	if errors.Is(err, errInputHeld) && !errors.Is(held.end, io.EOF) {
		return &write.CopyError{Err: held.end, Line: held.line}
	}
	for err != nil && errors.Is(held.end, io.EOF) {
		if !errors.Is(err, errInputHeld) { // only the write finds what an array or a generated column needs
			to, ok := rescale.TypeFor(err)
			if !ok {
				break
			}
			n := rescale.Need{Namespace: table.Namespace, Table: table.Name, Column: problem.As(err).Column, To: to}
			if slices.Contains(needs, n) || x != nil && x.RollbackTo(ctx, before) != nil {
				break
			}
			needs, held.next = append(needs, n), 0
		}
		err = p.growAndCopy(ctx, needs, func() (write.Source, error) { return held.source, nil }, run, out)
		if _, final := errors.AsType[*write.CopyError](err); err != nil && !final {
			return &write.CopyError{Err: err}
		}
	}
	return err
}

type opener = func() (write.Source, error)

// copier runs COPY in b, or with the terms of its statement if b is nil. It calls open once it has checked
// the privileges.
type copier = func(b *session.Block, open opener, out result.Sink) error

// growAndCopy uses a transaction of its own if the statement has none, so that refused rows change no column.
func (p *processor) growAndCopy(ctx context.Context, needs []rescale.Need, open opener, run copier, out result.Sink) error {
	var b *session.Block
	x := p.terms.Interactive()
	if x == nil {
		b = p.driver.Sessions.NewBlock(p.Local)
		defer b.End(ctx)
		if err := b.Begin(ctx, p.Call, p.Local.Settings.Modes()); err != nil {
			return err
		}
		x = write.TransactionOf(b.Within(p.Call))
		x.Terms(p.Call)
	}
	grow := p.grow
	if b != nil {
		grow = p.growUnlessBlocked
	}
	for _, n := range needs {
		if err := grow(ctx, x, n); err != nil {
			return err
		}
	}
	if b == nil {
		return run(nil, open, out)
	}
	held := p.driver.Writes.Disk.NewResults()
	defer held.Close()
	if err := run(b, open, held); err != nil {
		return err
	}
	var commit result.Summary
	err := b.Commit(ctx, p.Call, write.Once{}, &commit)
	if p.Local.Settings.End(err == nil); err != nil {
		return err
	}
	return held.Send(out, commit.Position)
}
