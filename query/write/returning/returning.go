// Package returning evaluates RETURNING on the changes of a write, and reads them from the log.
package returning

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/compiled"
)

// Clause is a compiled RETURNING clause.
type Clause struct {
	Columns  []result.Column
	programs []compiled.Program
	kept     []compiled.Expression // of the columns; may be nil
	budget   *meter.Budget         // for compiling them, and then for each row
	limit    int                   // bytes of one row
	fields   func() []datum.Field  // returns the columns that the clause may use
	Items    []parse.SelectItem
	// Others has, for each mutation of the batch, the values of other tables' columns. It is nil if
	// the clause uses none.
	Others [][]datum.Value
	// Compilations is the number of columns that had no kept program.
	Compilations int64

	call *call.Call // generates the IDs of each row
}

// Compile compiles a RETURNING clause that may also use others, which are columns of other
// tables. It returns nil if there is no clause.
func Compile(s call.Statement, t *catalog.Table, items []parse.SelectItem, others []datum.Field) (*Clause, error) {
	return Recall(s, t, items, others, nil)
}

// Width returns the number of columns of a clause, including the hidden ones that * omits.
func Width(t *catalog.Table, items []parse.SelectItem) int {
	n := len(items)
	for _, item := range items {
		if item.Star {
			n += len(t.Schema().Columns) - 1
		}
	}
	return n
}

// Recall is Compile for a prepared statement. kept is nil, or has the Width of the clause.
func Recall(s call.Statement, t *catalog.Table, items []parse.SelectItem, others []datum.Field, kept []compiled.Expression) (*Clause, error) {
	if len(items) == 0 {
		return nil, nil //nolint:nilnil // no clause is not an error
	}
	r := &Clause{call: s.Call, kept: kept, budget: meter.DefaultBudget(), limit: s.RowLimit(), Items: items}
	r.fields = sync.OnceValue(func() []datum.Field {
		fields := append(Fields(t.Schema()), others...)
		if _, taken := t.Schema().Column(parse.Xmax); s.Translated && !taken && len(others) == 0 {
			fields = append(fields, datum.Field{Name: parse.Xmax, Type: datum.Type{Kind: datum.BigInt}})
		}
		return fields
	})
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

func (r *Clause) add(s call.Statement, n expr.Node, alias string) error {
	compile := func(n expr.Node, fields []datum.Field) (expr.Node, *expr.Program, error) {
		r.Compilations++
		program, err := expr.CompileWithin(r.budget, n, fields)
		if err != nil && s.Translated {
			program, err = expr.CompileLocalWithin(r.budget, expr.Extend(n), fields)
		}
		if err == nil {
			err = program.Misread()
		}
		return n, program, err
	}
	var kept *compiled.Expression
	if r.kept != nil {
		kept = &r.kept[len(r.programs)]
	}
	program, ok := kept.For(s.Call, n, r.fields, compile)
	if !ok {
		var err error
		if program, err = compiled.ForCall(s.Call, n, r.fields(), compile); err != nil {
			return err
		}
	}
	if alias == "" {
		alias = nameOf(n)
	}
	r.programs = append(r.programs, program)
	r.Columns = append(r.Columns, result.Column{Name: alias, Type: program.Type().Shown().String()})
	return nil
}

// CheckUncommitted refuses the columns whose values are known only after the commit. r may be nil.
func (r *Clause) CheckUncommitted() error {
	for i := 0; r != nil && i < len(r.Items); i++ {
		for _, name := range expr.ColumnsIn(expr.Rewrite(r.Items[i].Expr, withoutVersion)) {
			if name == datafile.OffsetColumn || name == "_timestamp" {
				return problem.New(problem.Unsupported, "%s is not known before the transaction commits", name).WithHint("read it after COMMIT")
			}
		}
	}
	return nil
}

// withoutVersion hides xmin, which may be an estimate: one that is too low can only cause a conflict.
func withoutVersion(n expr.Node) expr.Node {
	if c, ok := n.(expr.Call); ok && c.Name == pgeval.RowVersion {
		return expr.Literal{}
	}
	return n
}

// Fields returns the columns that RETURNING may use: those of the table, _partition, _offset
// and _timestamp. _offset is the new version of the row.
func Fields(s *row.Schema) []datum.Field {
	return append(s.Fields(),
		datum.Field{Name: "_partition", Type: datum.Type{Kind: datum.Integer}},
		datum.Field{Name: datafile.OffsetColumn, Type: datum.Type{Kind: datum.BigInt}},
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
	if i > r.columns && len(r.others) == 0 {
		return xmax(&r.change)
	}
	if i > r.columns {
		return r.others[i-r.columns-3]
	}
	return r.Row.Column(i)
}

func xmax(c *row.Change) datum.Value {
	if c.Op == row.Inserted {
		return datum.IntOf(datum.BigInt, 0)
	}
	return datum.IntOf(datum.BigInt, 1)
}

// ReadsXmax reports whether the clause, which may be nil, names parse.Xmax.
func (r *Clause) ReadsXmax() bool {
	return r != nil && slices.ContainsFunc(r.Items, func(item parse.SelectItem) bool { return slices.Contains(expr.ColumnsIn(item.Expr), parse.Xmax) })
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

// Values evaluates the clause for the row after a change. For a delete it uses the row before it.
// columns is the width of that row, and place is that of its mutation.
func (r *Clause) Values(of datum.Row, columns int, c row.Change, place int) (_ []datum.Value, err error) {
	changed := changedRow{Row: of, columns: columns, change: c}
	values := make([]datum.Value, len(r.programs))
	if r.Others != nil {
		changed.others = r.Others[place]
	}
	r.budget.Reset(meter.AllowanceOf(meter.DefaultSteps))
	over, room := r.budget.Over(&changed), r.limit
	for i, p := range r.programs {
		if p.HasInputs() {
			p.Redraw(r.call)
			over = r.budget.Over(p.Over(&changed))
		}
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

// CanFail reports whether the clause, which may be nil, has more than plain columns.
func (r *Clause) CanFail() bool {
	return r != nil && slices.ContainsFunc(r.Items, func(item parse.SelectItem) bool {
		_, plain := item.Expr.(expr.Column)
		return !plain && !item.Star
	})
}
