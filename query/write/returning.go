package write

import (
	"strings"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// returning is a compiled RETURNING clause.
type returning struct {
	columns  []result.Column
	programs []*expr.Program
	budget   *meter.Budget // for compiling them, and then for each row
	limit    int           // bytes of one row
	fields   []datum.Field // columns that the clause may use
	items    []parse.SelectItem
	// others has, for each mutation of the batch, the values of other tables' columns. It is nil if
	// the clause uses none.
	others [][]datum.Value
}

// returning compiles a RETURNING clause. It returns nil if there is none.
func (s *statement) returning(t *catalog.Table, items []parse.SelectItem) (*returning, error) {
	return s.returningWith(t, items, nil)
}

// returningWith compiles a RETURNING clause that may also use others, which are columns of other
// tables.
func (s *statement) returningWith(t *catalog.Table, items []parse.SelectItem, others []datum.Field) (*returning, error) {
	if len(items) == 0 {
		return nil, nil //nolint:nilnil // no clause is not an error
	}
	r := &returning{fields: append(changeFields(t.Schema()), others...), budget: meter.DefaultBudget(), limit: s.RowLimit(), items: items}
	for _, item := range items {
		if !item.Star {
			if err := r.add(s, item.Expr, item.Alias); err != nil {
				return nil, s.Locate(parse.ExplainSelectOnly(expr.InReturning, s.Text, err))
			}
			continue
		}
		for _, c := range t.Schema().Columns {
			if c.Hidden {
				continue
			}
			if err := r.add(s, expr.Column{Name: c.Name}, ""); err != nil {
				return nil, err
			}
		}
	}
	return r, nil
}

func (r *returning) add(s *statement, n expr.Node, alias string) error {
	fixed, err := s.Fix(s.Widen(n, r.fields))
	if err != nil {
		return err
	}
	program, err := expr.CompileWithin(r.budget, fixed, r.fields)
	if err == nil {
		err = program.Misread()
	}
	if err != nil {
		return err
	}
	if alias == "" {
		alias = nameOf(n)
	}
	r.programs = append(r.programs, program)
	r.columns = append(r.columns, result.Column{Name: alias, Type: program.Type().Shown().String()})
	return nil
}

// checkUncommitted refuses the columns whose values are known only after the commit. r may be nil.
func (r *returning) checkUncommitted() error {
	for i := 0; r != nil && i < len(r.items); i++ {
		for _, name := range columnsIn(r.items[i].Expr) {
			if name == offsetColumn || name == "_timestamp" {
				return problem.New(problem.Unsupported, "%s is not known before the transaction commits", name).WithHint("read it after COMMIT")
			}
		}
	}
	return nil
}

// changeFields returns the columns that RETURNING may use: those of the table, _partition, _offset
// and _timestamp. _offset is the new version of the row.
func changeFields(s *row.Schema) []datum.Field {
	return append(s.Fields(),
		datum.Field{Name: "_partition", Type: datum.Type{Kind: datum.Integer}},
		datum.Field{Name: offsetColumn, Type: datum.Type{Kind: datum.BigInt}},
		datum.Field{Name: "_timestamp", Type: datum.Type{Kind: datum.TimestampTZ}})
}

// changedRow is a row with the columns that changeFields returns, followed by those of other
// tables.
type changedRow struct {
	datum.Row
	columns int
	change  row.Change
	others  []datum.Value
}

// Column implements expr.Row.
func (r *changedRow) Column(i int) datum.Value {
	switch i - r.columns {
	case 0:
		return datum.IntOf(datum.Integer, int64(r.change.Partition.ID))
	case 1:
		return datum.IntOf(datum.BigInt, int64(r.change.Offset))
	case 2:
		return datum.IntOf(datum.TimestampTZ, r.change.Timestamp)
	}
	if i > r.columns {
		return r.others[i-r.columns-3]
	}
	return r.Row.Column(i)
}

// nameOf returns the column name of an output without alias.
func nameOf(n expr.Node) string {
	switch n := n.(type) {
	case expr.Column:
		return n.Name[strings.LastIndexByte(n.Name, '.')+1:]
	case expr.Call:
		return n.Name
	}
	return expr.SQL(n)
}

// values evaluates the clause for the row after a change. For a delete it uses the row before it.
func (r *returning) values(changed changedRow, place int) (_ []datum.Value, err error) {
	values := make([]datum.Value, len(r.programs))
	if r.others != nil {
		changed.others = r.others[place]
	}
	r.budget.Reset(meter.AllowanceOf(meter.DefaultSteps))
	over, room := r.budget.Over(&changed), r.limit
	for i, p := range r.programs {
		if values[i], err = p.Eval(over); err != nil {
			if cause := problem.As(err); cause != nil {
				err = cause.WithHint("this error in RETURNING does not undo the write")
			}
			return nil, err
		}
		if room -= values[i].Size(); room < 0 {
			return nil, problem.New(problem.TooExpensive, "a row of RETURNING takes more than %s", size.Bytes(r.limit)).
				WithHint("this error does not undo the write; return fewer or shorter values")
		}
	}
	return values, nil
}
