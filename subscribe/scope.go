package subscribe

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// scope resolves the column names of a live query. It includes the system columns only to reject
// them with an explanation: the old row of a change has no offset and no timestamp.
type scope struct {
	schema  *row.Schema
	fields  []expr.Field // columns of the table, then system columns
	columns int          // number of columns of the table
	cost    *queryCost
}

func newScope(s *row.Schema) scope {
	own := s.Fields()
	fields := slices.Clip(own)
	for _, f := range systemFields() {
		if _, taken := s.Column(f.Name); !taken {
			fields = append(fields, f)
		}
	}
	return scope{schema: s, fields: fields, columns: len(own), cost: newQueryCost(len(own))}
}

func systemFields() []expr.Field {
	return []expr.Field{
		{Name: "_partition", Type: expr.Type{Kind: expr.Integer}},
		{Name: "_offset", Type: expr.Type{Kind: expr.BigInt}},
		{Name: "_timestamp", Type: expr.Type{Kind: expr.TimestampTZ}},
		{Name: "_op", Type: expr.Type{Kind: expr.Text}},
	}
}

// isColumn reports whether n is a column of the table.
func (s scope) isColumn(n expr.Node) bool {
	c, ok := n.(expr.Column)
	if !ok {
		return false
	}
	for _, f := range s.fields[:s.columns] {
		if strings.EqualFold(f.Name, c.Name) {
			return true
		}
	}
	return false
}

// output compiles a selected column.
func (s scope) output(item parse.SelectItem, schema *row.Schema) (output, error) {
	o := output{name: item.Alias, member: append(appendString(nil, item.Alias), ':')}
	p, err := s.cost.compiling.Compile(item.Expr, s.fields)
	if err != nil {
		return output{}, err
	}
	if err := s.check(p); err != nil {
		return output{}, err
	}
	if _, ok := item.Expr.(expr.Column); ok {
		o.column = p.Columns()[0]
		o.typ = schema.Columns[o.column].Type
		return o, nil
	}
	o.program, o.typ = p, p.Type().Shown()
	return o, nil
}

// condition compiles a condition.
func (s scope) condition(n expr.Node) (*expr.Program, error) {
	p, err := s.cost.compiling.CompileFilter(n, s.fields)
	if err != nil {
		return nil, err
	}
	return p, s.check(p)
}

// expression compiles an expression.
func (s scope) expression(n expr.Node) (*expr.Program, error) {
	p, err := s.cost.compiling.Compile(n, s.fields)
	if err != nil {
		return nil, err
	}
	return p, s.check(p)
}

// check rejects a program that reads system columns or would misinterpret a string as a date. It
// adds the program to the query's cost.
func (s scope) check(p *expr.Program) error {
	s.cost.add(p)
	if err := p.Misread(); err != nil {
		return err
	}
	used := p.Columns()
	if len(used) == 0 || used[len(used)-1] < s.columns {
		return nil
	}
	return problem.New(problem.Unsupported, "system column %s cannot be used in a live query", s.fields[used[len(used)-1]].Name).
		WithHint("every event carries partition, offset and timestamp beside its row")
}
