package rowjson

import (
	"context"
	"errors"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
)

// Grower gives plain NUMERIC columns more decimal places: *query.Engine.
type Grower interface {
	// Grow returns the definition of t after it has changed the column of an error with the reason
	// TooManyPlaces. It fails with the code OutOfRange if that is impossible.
	Grow(ctx context.Context, t *catalog.Table, cause *problem.Error) (*catalog.Table, error)
}

// errNotGrown is in the chain of an error that says that a column could not grow for now.
var errNotGrown = errors.New("rowjson: the column has not grown")

// Fault returns the error of Draft if the row has caused it. Otherwise it returns nil, and the row must
// not be put aside.
func Fault(err error) *problem.Error {
	if errors.Is(err, drafting.ErrNoNumber) || errors.Is(err, errNotGrown) {
		return nil
	}
	return problem.As(err)
}

// growth is the state of a Drafter whose table has plain NUMERIC columns.
type growth struct {
	grow    func(*problem.Error) (*catalog.Table, error)
	columns []growingColumn
}

type growingColumn struct {
	place   int
	whole   int             // the most digits before the point in the rows so far, which may be unwritten
	refused map[uint8]error // by scale, because each attempt reads the table
}

// GrowWith lets plain NUMERIC columns get the decimal places that rows need. Without it, such rows are
// refused.
func (d *Drafter) GrowWith(ctx context.Context, g Grower) {
	for place := range d.decoder.columns {
		if d.decoder.columns[place].Type.CanGrow() {
			d.growth.columns = append(d.growth.columns, growingColumn{place: place})
		}
	}
	if d.growth.columns != nil {
		d.growth.grow = func(cause *problem.Error) (*catalog.Table, error) { return g.Grow(ctx, d.Table, cause) }
	}
}

// noteDigits records the size of the numbers in the decoded row.
func (d *Drafter) noteDigits() {
	for i := range d.growth.columns {
		if c := &d.growth.columns[i]; d.decoder.set[c.place] {
			c.whole = max(c.whole, d.decoder.values[c.place].WholeDigits())
		}
	}
}

// grow returns nil if it has removed the cause of an error by changing a column.
func (d *Drafter) grow(err error) error {
	if d.Mode == Delete || !problem.HasReason(err, problem.TooManyPlaces) {
		return err
	}
	cause := problem.As(err)
	places, _ := strconv.Atoi(cause.Subject) // 0 if it is unknown
	for i := range d.growth.columns {
		if c := &d.growth.columns[i]; d.decoder.columns[c.place].Name == cause.Column && places > 0 && places <= datum.FineScale {
			return d.growColumn(c, datum.GrownTo(places), cause)
		}
	}
	return err
}

func (d *Drafter) growColumn(c *growingColumn, to datum.Type, cause *problem.Error) error {
	column := &d.decoder.columns[c.place]
	if d.Columns != nil && column.Generated == nil && !d.Columns.Has(identity.Insert, column) && !d.Columns.Has(identity.Update, column) {
		return d.Columns.Require(AccessOf[d.Mode], column)
	}
	if c.whole > int(to.Precision-to.Scale) {
		return cause
	}
	if refusal := c.refused[to.Scale]; refusal != nil {
		return refusal
	}
	t, err := d.growth.grow(cause)
	if err == nil && (!t.OnlyGrownSince(d.Table.Schema().Version) || !t.Schema().Columns[c.place].Type.GrownFrom(column.Type)) {
		err = problem.New(problem.Overloaded, "the table was altered during the write").WithHint("try again")
	}
	switch p := problem.As(err); {
	case err == nil:
		d.Table, d.decoder.table, d.decoder.columns = t, t, t.Schema().Columns
		d.drafter.Adopt(t)
	case p == nil:
	case p.Code != problem.OutOfRange:
		return p.Because(errors.Join(errNotGrown, p.Err))
	case c.refused == nil:
		c.refused = map[uint8]error{to.Scale: err}
	default:
		c.refused[to.Scale] = err
	}
	return err
}
