package duck

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// This file presents the rows of earlier schema versions with the newest one.

// projectColumn returns the SQL for a column of t over rows of an earlier schema version.
func projectColumn(t *catalog.Table, then *row.Schema, name string) string {
	i, ok := t.Schema().Column(name)
	if !ok {
		return sqlquote.Ident(name)
	}
	column := t.Schema().Columns[i]
	return "CAST(" + projectValue(t, t.Versions[then.Version-1:], column) + " AS " + column.Type.InDuckDB() + ")"
}

// projectValue returns the SQL for a column of the last of versions over rows of the first. The result
// may need a cast to the type of the column.
func projectValue(t *catalog.Table, versions []*row.Schema, column row.Column) string {
	var value string
	if place := versions[0].ColumnByID(column.ID); place >= 0 {
		value = sqlquote.Ident(versions[0].Columns[place].Name)
	} else if i := row.ConvertedAt(versions, column.ID); i > 0 && versions[i].Conversion != nil {
		value = convertedValue(t, versions[:i+1])
	} else {
		return expr.SQL(expr.Literal{Value: row.AddedDefault(versions, column)})
	}
	for _, c := range row.Casts(versions, column.ID) {
		value = "CAST(" + value + " AS " + c.To.String() + ")"
		if t.IsReplaced() || c.From != nil && t.HasGrownTo(*c.From, c.To) { // see catalog.Catalog.Earlier; expired rows need not fit
			value = "TRY_" + value
		}
		if c.To.Kind == datum.JSONB && !c.KeepsScales {
			value = comparableFunction + "(" + value + ")"
		}
	}
	return value
}

// conversionCallback evaluates a row.Conversion with package row, so that all readers get the same values.
// Its arguments are a conversionCall and the inputs. It returns text, because a callback has one result type.
const conversionCallback = "kalam_converted"

// conversionCall has the arguments of row.NewConverter.
type conversionCall struct {
	Conversion *row.Conversion `json:"conversion"`
	Inputs     []row.Column    `json:"inputs"`
	Result     row.Column      `json:"result"`
}

// convertedValue returns the SQL for the Conversion of the last of versions over rows of the first.
func convertedValue(t *catalog.Table, versions []*row.Schema) string {
	last := len(versions) - 1
	s := versions[last]
	converter, err := row.ConverterAt(versions, last)
	if err != nil { // as in row.Row.Column
		return "NULL"
	}
	call := conversionCall{
		Conversion: &row.Conversion{Expr: s.Conversion.Expr, Trims: s.Conversion.Trims}, // the rest affects no value
		Result:     row.Column{Type: s.Columns[s.ColumnByID(s.Conversion.Column)].Type},
	}
	var inputs strings.Builder
	for _, c := range converter.Inputs {
		call.Inputs = append(call.Inputs, row.Column{Name: c.Name, Type: c.Type})
		inputs.WriteString(", CAST(" + projectValue(t, versions[:last], c) + " AS " + heldType(c.Type).InDuckDB() + ")")
	}
	encoded, _ := json.Marshal(call) //nolint:errchkjson // the catalog stores the same values as JSON
	return fmt.Sprintf("CAST(%s(%s%s) AS %s)", conversionCallback, sqlquote.String(string(encoded)), &inputs, heldType(call.Result.Type).InDuckDB())
}

// prepareConversion implements conversionCallback. A value that cannot be converted becomes NULL.
func prepareConversion(_ []datum.Type, constants []datum.Value) (evaluator, error) {
	var call conversionCall
	if len(constants) == 0 || json.Unmarshal([]byte(constants[0].Str()), &call) != nil || call.Conversion == nil {
		return nil, fmt.Errorf("%s has no conversion", conversionCallback)
	}
	converter, err := row.NewConverter(call.Conversion, call.Inputs, call.Result)
	if err != nil {
		return nil, err
	}
	inputs := make(datum.Values, len(converter.Inputs))
	return func(arguments datum.Row) (_ datum.Value, err error) {
		for i, c := range converter.Inputs {
			if inputs[i], err = datum.CastExact(arguments.Column(i+1), c.Type.Plain()); err != nil {
				return datum.Value{}, err
			}
		}
		v, _ := converter.Convert(inputs) // a failure gives NULL
		return datum.CastExact(heldValue(v), datum.Type{Kind: datum.Text})
	}, nil
}

// heldValue replaces the values that a data file holds as text with those texts.
func heldValue(v datum.Value) datum.Value {
	switch {
	case v.Kind() == datum.List:
		elements := slices.Clone(v.List())
		for i := range elements {
			elements[i] = heldValue(elements[i])
		}
		return datum.ListOf(elements)
	case v.Kind().Physical() == datum.PhysicalBytes && v.Kind() != datum.Blob:
		return datum.TextOf(v.Str())
	}
	return v
}

// withoutUnknown removes the rows that have an unknown value in a column of Past.Known from a query of p.
func (p *past) withoutUnknown(sql string) (string, error) {
	gaps, err := p.view.ConversionGaps(p.Table, p.Known)
	if err != nil || len(gaps) == 0 {
		return sql, err
	}
	conditions := make([]string, len(gaps))
	for i, g := range gaps {
		unknown := p.precedes(&g)
		if !g.Derived {
			unknown = "c." + sqlquote.Ident(p.Table.Schema().Columns[g.Place].Name) + " IS NULL AND " + unknown
		}
		if len(g.Known) > 0 {
			unknown += " AND NOT " + p.isKnown(g.Known)
		}
		conditions[i] = "NOT (" + unknown + ")"
	}
	return "SELECT * FROM (" + sql + ") c WHERE " + strings.Join(conditions, " AND "), nil
}

// precedes returns the condition that the row c may precede the conversion of g. A deletion has the values
// of the version that it has replaced.
func (p *past) precedes(g *materializer.ConversionGap) string {
	if g.Began == materializer.Endless {
		return "true"
	}
	return fmt.Sprintf("(epoch_us(c._timestamp) < %d OR epoch_us(c._timestamp) <= %d AND (c._op = 'delete' OR EXISTS (SELECT 1 FROM (%s) r "+
		"WHERE epoch_us(r._timestamp) BETWEEN %[1]d AND %[2]d AND r._partition = c._partition AND r.%[4]s = c._offset)))",
		g.Began, g.Ended, p.changes(append(SystemColumns(), previousColumn)), previousColumn)
}

// isKnown returns the condition that the values of the row c were written by one of some changes.
func (p *past) isKnown(known []row.OffsetRange) string {
	includes := func(table, offset string) string {
		terms := make([]string, len(known))
		for i, r := range known {
			terms[i] = fmt.Sprintf("%s._partition = %d AND %[1]s.%[3]s BETWEEN %d AND %d", table, r.Partition, offset, r.First, r.Last)
		}
		return "(" + strings.Join(terms, " OR ") + ")"
	}
	return fmt.Sprintf("(c._op <> 'delete' AND %s OR EXISTS (SELECT 1 FROM (%s) r "+
		"WHERE r._op = 'delete' AND %s AND r._partition = c._partition AND r._offset = c._offset))",
		includes("c", "_offset"), p.changes(append(SystemColumns(), previousColumn)), includes("r", previousColumn))
}
