package define

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// This file makes the row.Conversion with which the earlier rows of a converted column are read.

// maxConversionSteps bounds row.ConversionSteps, which can double with each conversion that reads two
// converted columns.
const maxConversionSteps = 64

// maxSurveyedChanges is the length of the history that a conversion reads while it locks the table.
const maxSurveyedChanges = 4 << 20

// maxKnownRanges bounds row.Conversion.Known, which is part of the table's definition.
const maxKnownRanges = 256

// storedConversion returns the conversion of a valid action, or the reason why none can be stored.
func (p *stepper) storedConversion(ctx context.Context, t *catalog.Table, a parse.Alteration) (*row.Conversion, error) {
	if err := p.Writer.Require(ctx, feature.Conversions, "converting a column of "+t.QualifiedName()); err != nil {
		return nil, err
	}
	n := usingOf(a)
	if expr.Calls(n, funckind.Random) {
		return nil, problem.New(problem.Unsupported, "USING cannot be volatile, because the rows of %s are converted when they are read", t.QualifiedName())
	}
	n, err := p.Fix(n)
	if err != nil {
		return nil, err
	}
	program, err := expr.CompileLocal(n, t.Fields())
	if err != nil {
		return nil, err
	}
	steps, strict := 1, false
	for _, place := range t.Schema().PlacesIn(n) {
		strict = strict || !isAppendOnly(t) && t.Schema().Columns[place].Name != a.Name
		steps += row.ConversionSteps(t.Versions, t.Schema().Columns[place].ID)
	}
	if steps > maxConversionSteps {
		return nil, problem.New(problem.TooExpensive, "reading the oldest rows of %s would need more than %d conversions", t.QualifiedName(), maxConversionSteps).
			WithHint("copy the rows to a new table")
	}
	return &row.Conversion{Expr: expr.Encode(program.ToStore(n)), Trims: p.trims(a.Column), Strict: strict}, nil
}

// survey sets Partial and Known of the conversion of a column to a type. A history that is too long or
// cannot be read does not prevent a conversion, but makes it partial.
func (p *stepper) survey(ctx context.Context, t *catalog.Table, place int, to datum.Type, c *row.Conversion) error {
	result := t.Schema().Columns[place]
	result.Type = to
	converter, err := row.NewConverter(c, t.Schema().Columns, result)
	if err != nil {
		return err
	}
	var known []row.OffsetRange
	inputs, extends := make(datum.Values, len(converter.Inputs)), false
	stopped := p.eachVersion(ctx, t, func(r datum.Row, own *row.Change) error {
		for i, input := range converter.Inputs {
			inputs[i] = r.Column(t.Schema().ColumnByID(input.ID))
		}
		_, rejection := converter.Convert(inputs)
		c.Partial = c.Partial || rejection != nil
		switch last := len(known) - 1; {
		case rejection != nil || own == nil:
			extends = false
		case extends && known[last].Partition == own.Partition.ID:
			known[last].Last = own.Offset
		case c.Partial && len(known) >= maxKnownRanges:
			return errUnsurveyed
		default:
			known, extends = append(known, row.OffsetRange{Partition: own.Partition.ID, First: own.Offset, Last: own.Offset}), true
		}
		return nil
	})
	if c.Partial || stopped != nil {
		c.Partial, c.Known = true, known[:min(len(known), maxKnownRanges)]
	}
	return nil
}

// convertPast follows a USING that has changed no current row, so that widening the column is enough. It
// converts the column nevertheless if that changes a past version, and nothing prevents it.
func (p *stepper) convertPast(ctx context.Context, place int, a parse.Alteration) error {
	t := p.table()
	if onlyCasts(a.Using) || t.Schema().IsKey(place) {
		return nil
	}
	value, err := p.converter(t, a)
	if err != nil {
		return err
	}
	stored, _ := p.storedConversion(ctx, t, a)
	check := unchangedBy(value, t, place, a.Column.Type.Plain())
	if stored == nil || !errors.Is(p.eachVersion(ctx, t, func(r datum.Row, _ *row.Change) error { return check(r) }), errChanged) {
		return nil
	}
	before, converted := p.x.Savepoint(), p.converted
	err = p.rewriteColumn(ctx, place, a)
	p.converted = converted
	if problem.As(err) != nil { // for example, a view uses the column
		p.warnings = append(p.warnings, fmt.Sprintf("USING was not applied to the past versions of column %q: %s", a.Name, problem.As(err).Message))
		return p.x.RollbackTo(ctx, before)
	}
	return err
}

// convertStaged makes a change of type reach the records of open Kafka transactions, although the column
// gets no row.Conversion. Without a stored conversion, these records become invalid.
func (p *stepper) convertStaged(ctx context.Context, place int, to datum.Type, stored *row.Conversion) error {
	t := p.table()
	if p.x.Catalog().Topics().StagingOf(t) == nil || !p.Writer.Has(feature.Conversions) {
		return nil
	}
	a := ddl.Alter(t)
	a.SetUsing(&row.Using{Column: t.Schema().Columns[place].Number(), Type: to, Conversion: stored})
	return p.step(ctx, func(d *ddl.Editor) error { return d.ReplaceTable(a.Table(), p.Now).Err() })
}

// onlyCasts reports whether n is nil, or a column within any number of casts.
func onlyCasts(n expr.Node) bool {
	if cast, ok := n.(expr.Cast); ok {
		return onlyCasts(cast.X)
	}
	_, isColumn := n.(expr.Column)
	return isColumn || n == nil
}

var errUnsurveyed = errors.New("the history cannot be read completely")

// changeVisitor visits a change of a table.
type changeVisitor func(*row.Change) error

// eachVersion visits the kept versions of the rows of t, including those of its predecessors and of the
// transaction. own is the change that has written a version if it is a committed one of t itself, and else nil.
func (p *stepper) eachVersion(ctx context.Context, t *catalog.Table, visit func(r datum.Row, own *row.Change) error) error {
	room := maxSurveyedChanges
	decoding := func(of *catalog.Table, own bool) changeVisitor {
		return func(c *row.Change) error {
			room--
			if room < 0 {
				return errUnsurveyed
			}
			if c.New == nil {
				return nil
			}
			r, err := of.DecodeRow(c.New)
			if err != nil {
				return err
			}
			if !own {
				c = nil
			}
			return visit(r, c)
		}
	}
	for _, of := range p.x.Catalog().WithEarlier(t) {
		if err := p.eachCommitted(ctx, of, decoding(of, of.ID == t.ID)); err != nil {
			return err
		}
		if err := p.eachPending(of, decoding(of, false)); err != nil {
			return err
		}
	}
	return nil
}

func (p *stepper) eachCommitted(ctx context.Context, t *catalog.Table, visit changeVisitor) error {
	if p.x.Catalog().Committed().StoredTable(t.ID) == nil {
		return nil
	}
	if p.engine.Undo.Archive == nil {
		return errUnsurveyed
	}
	history, err := p.engine.Undo.Archive.StoredTable(t.ID)
	if err != nil {
		return err
	}
	for id := range log.PartitionID(t.Partitions) {
		for c, err := range history.Changes(ctx, id, 0) {
			if err == nil {
				err = visit(c)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *stepper) eachPending(t *catalog.Table, visit changeVisitor) error {
	changes := p.x.Changes()
	if !changes.Has(t) {
		return nil
	}
	if changes.Spilled() { // only the last change of each row can be read
		return errUnsurveyed
	}
	preview, err := changes.Preview()
	for _, c := range preview.Changes() {
		if err == nil && c.Partition.Table == t.ID {
			err = visit(c)
		}
	}
	return err
}
