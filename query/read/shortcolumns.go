package read

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/bind"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// In Kalam's dialect, DuckDB defines which queries are valid and how their columns are named. It
// therefore binds each query once, over empty tables, unless the query is plain.

// confirmedColumns are the columns of one text of a variant.
type confirmedColumns struct {
	text    string
	columns []result.Column
}

func (v *variant) findColumns(q *parse.Relational) {
	v.certain = (v.Plain || v.translated) && !q.Respelled
	for _, o := range v.Outputs {
		t := v.Fields[o.Column].Type
		v.columns = append(v.columns, result.Column{Name: o.Name, Type: t.String()})
		v.certain = v.certain && o.Name != "" && !bind.IsUntyped(t)
	}
}

// columnsOf returns the columns of a short query. It fails if DuckDB does not agree on them.
func (e *Engine) columnsOf(ctx context.Context, st call.Statement, p *Plan, v *variant) ([]result.Column, error) {
	if v.certain {
		return v.columns, nil
	}
	if last := v.confirmed.Load(); last != nil && last.text == p.Text {
		return last.columns, nil
	}
	key := fmt.Sprint(v.signature, v.columns, v.namingText(p.Text))
	columns, err := p.planner.short.columns.get(key, func() ([]result.Column, error) { return e.describeEmpty(ctx, st, p) })
	if err != nil {
		return nil, err
	}
	if len(columns) != len(v.columns) {
		return nil, fallback("DuckDB gives it other columns")
	}
	for i, own := range v.columns {
		c := columns[i]
		if c.Type != own.Type && !bind.IsUntyped(v.Fields[v.Outputs[i].Column].Type) ||
			!strings.Contains(c.Name, "(") && !strings.HasPrefix(strings.ToLower(c.Name), strings.ToLower(own.Name)) {
			return nil, fallback(fmt.Sprintf("DuckDB gives its column %d another name or type", i+1))
		}
	}
	v.confirmed.Store(&confirmedColumns{p.Text, columns})
	return columns, nil
}

// namingText returns a query without the literals that cannot be part of the name of a column.
func (v *variant) namingText(query string) string {
	var text strings.Builder
	var last parse.Token
	naming := slices.ContainsFunc(v.columns, func(c result.Column) bool { return c.Name == "" })
	depth := 0
	for t := range parse.Tokens(query) {
		switch {
		case t.IsSymbol("("):
			depth++
		case t.IsSymbol(")"):
			depth--
		case t.Is("from") && depth == 0 && !last.Is("distinct") && !last.IsSymbol(".") && !last.Is("as"):
			naming = naming && v.Unnamed
		}
		if naming || t.Kind != parse.TokenString && t.Kind != parse.TokenNumber {
			text.WriteString(t.Text + " ")
		}
		last = t
	}
	return text.String()
}

// describeEmpty returns the columns of a query. Unlike Describe, it loads no table into DuckDB.
func (e *Engine) describeEmpty(ctx context.Context, st call.Statement, p *Plan) (columns []result.Column, err error) {
	r := duck.Read{Caller: st.Caller, Catalog: p.catalog, Text: p.sql, Now: &st.Now, Enums: slices.Clip(p.enums), Quota: st.Quota.Within(e.PerQuery), Host: st.Host}
	for _, t := range p.Tables {
		r.Enums = append(r.Enums, t.Enums()...)
	}
	err = p.withParameters(st, func(p *Plan, st call.Statement) error {
		snap, err := p.reader.mirrors.Open(ctx, r)
		if err != nil {
			return err
		}
		defer snap.Close()
		if p, err = p.overEmpty(ctx, snap); err == nil {
			columns, err = p.describe(ctx, st, snap)
		}
		return err
	})
	return columns, err
}

// overEmpty returns the plan with an empty view in place of each table.
func (p *Plan) overEmpty(ctx context.Context, snap *duck.Snapshot) (*Plan, error) {
	q := *p
	q.edits = slices.Clone(p.edits)
	for i := range q.edits {
		e := &q.edits[i]
		for _, s := range slices.Backward(e.scans) {
			if s.barrier != nil {
				continue
			}
			name, err := snap.Name(ctx, s.table.ID, duck.EmptyTable(s.table, s.full))
			if err != nil {
				return nil, err
			}
			e.with = e.with[:s.at] + name + e.with[s.at+len(s.view):]
		}
	}
	return &q, q.apply()
}
