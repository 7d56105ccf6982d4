package write

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/privilege"
	"kalamlog.dev/kalam/query/write/returning"
)

// outline holds the parts of a write that determine its description.
type outline struct {
	table     parse.TableName
	columns   []string // that it assigns
	returning []parse.SelectItem
	search    parse.Search
	query     string // reads what the write reads; may be empty
}

func outlineOf(text string, of parse.Statement) (o outline) {
	var sets []parse.Set
	var where expr.Node
	switch x := of.(type) {
	case parse.Insert:
		if o, sets = (outline{table: x.Table, columns: slices.Clone(x.Columns), returning: x.Returning}), x.Update; !x.Select.Empty() {
			o.query = x.With.Of(text) + " SELECT 1 FROM (" + x.Select.Of(text) + ")"
		}
	case parse.Update:
		o, sets, where = outline{table: x.Table, returning: x.Returning, search: x.Search}, x.Set, x.Where
	case parse.Delete:
		o, where = outline{table: x.Table, returning: x.Returning, search: x.Search}, x.Where
	case parse.Merge:
		o = outline{table: x.Table, query: "SELECT 1 FROM " + x.Target.Of(text) + " JOIN " + x.Source.Of(text) + " ON " + x.On.Of(text)}
	case parse.Truncate:
		o.table = x.Table
	}
	items := []string{"1"}
	for _, set := range sets {
		if o.columns = append(o.columns, set.Column); set.Beyond && set.Of == 0 {
			items = append(items, set.Text.Of(text))
		}
	}
	if o.search.Beyond || privilege.UsesColumns(where) {
		o.query = o.selecting(text, items...)
	}
	return o
}

// selecting returns a query over the rows that an UPDATE or DELETE finds.
func (o *outline) selecting(text string, items ...string) string {
	query := o.search.With.Of(text) + " SELECT " + strings.Join(items, ", ") + " FROM " + o.search.Target.Of(text)
	if !o.search.From.Empty() {
		query += ", " + o.search.From.Of(text)
	}
	if !o.search.Where.Empty() {
		query += " WHERE " + o.search.Where.Of(text)
	}
	return query
}

// TableOf checks the privileges on the table of a write other than TAKE, and returns that table.
func (e *Engine) TableOf(st call.Statement, of parse.Statement) (*catalog.Table, error) {
	t, _, err := e.start(st, Terms{}, nil).writable(outlineOf(st.Text, of).table, of)
	return t, err
}

// Describe checks the names and privileges of such a write, and returns the columns of its result.
func (e *Engine) Describe(ctx context.Context, st call.Statement, of parse.Statement) ([]result.Column, error) {
	s, o := e.start(st, Terms{}, nil), outlineOf(st.Text, of)
	t, _, err := s.writable(o.table, of)
	if err != nil {
		return nil, err
	}
	for _, name := range o.columns {
		if _, ok := t.Schema().Column(t.Schema().Spelling(name)); !ok {
			return nil, call.UnknownColumn(t.Schema().Fields(), name, parse.Locate(st.Text, name))
		}
	}
	if o.query != "" { // other errors may be caused by what only a write allows, such as DEFAULT
		_, err := e.Reads.Describe(ctx, st.Call, o.query)
		if p := problem.As(err); p != nil && slices.Contains([]problem.Code{problem.Forbidden, problem.UnknownNamespace, problem.UnknownTable, problem.UnknownColumn}, p.Code) {
			return nil, p.At(0)
		}
	}
	others, err := o.otherFields(ctx, s, t)
	if err != nil {
		return nil, err
	}
	ret, err := returning.Compile(s.Statement, t, o.returning, others)
	if ret == nil {
		return nil, err
	}
	return ret.Columns, nil
}

// otherFields returns the columns of other tables that RETURNING uses.
func (o *outline) otherFields(ctx context.Context, s *statement, t *catalog.Table) (fields []datum.Field, err error) {
	finder := searcher{statement: s, search: search{Search: o.search, items: o.returning}, table: t}
	finder.nameOthers()
	for _, name := range finder.others {
		columns, err := s.Reads.Describe(ctx, s.Call, o.selecting(s.Text, strings.Replace(sqlquote.Ident(name), ".", `"."`, 1)))
		if err != nil {
			return nil, err
		}
		typ, err := datum.ParseType(columns[0].Type)
		if err != nil {
			return nil, err
		}
		fields = append(fields, datum.Field{Name: name, Type: typ})
	}
	return fields, nil
}
