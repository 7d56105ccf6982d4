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
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

// This file presents the rows of earlier schema versions with the newest one.

// projection reads the columns of the last of some versions of a table from rows of the first.
type projection struct {
	table    *catalog.Table
	versions []*row.Schema
	digits   []uint32 // the columns whose own digits the rows have
}

// until returns the projection to an earlier version than the last.
func (p projection) until(n int) projection {
	p.versions = p.versions[:n]
	return p
}

// column returns the SQL for a column of the table's full view.
func (p projection) column(name string) string {
	s := p.table.Schema()
	if i, ok := s.Column(name); ok {
		return "CAST(" + p.value(s.Columns[i]) + " AS " + s.Columns[i].Type.InDuckDB() + ")"
	}
	if c := DigitsOwner(s, name); c != nil {
		return "CAST(" + p.ownDigits(*c) + " AS TEXT)"
	}
	return sqlquote.Ident(name)
}

// value returns the SQL for a column. The result may need a cast to the type of the column.
func (p projection) value(column row.Column) string {
	var value string
	if place := p.versions[0].ColumnByID(column.ID); place >= 0 {
		value = sqlquote.Ident(p.versions[0].Columns[place].Name)
	} else if i := row.ConvertedAt(p.versions, column.ID); i > 0 && p.versions[i].Conversion != nil {
		value = "CAST(" + p.until(i+1).converted() + " AS " + heldType(p.versions[i].Columns[p.versions[i].ColumnByID(column.ID)].Type).InDuckDB() + ")"
	} else if v := row.AddedDefault(p.versions, column); v.HasOwnDigits() {
		return sqlquote.String(v.OwnText())
	} else {
		return expr.SQL(expr.Literal{Value: v})
	}
	for _, c := range row.Casts(p.versions, column.ID) {
		value = "CAST(" + value + " AS " + c.To.String() + ")"
		if p.table.IsReplaced() || c.From != nil && p.table.HasGrownTo(*c.From, c.To) { // see catalog.Catalog.Earlier; expired rows need not fit
			value = "TRY_" + value
		}
		if c.To.Kind == datum.JSONB && !c.KeepsScales {
			value = comparableFunction + "(" + value + ")"
		}
	}
	return value
}

// ownDigits returns the SQL for the datafile.DigitsColumn of a column.
func (p projection) ownDigits(column row.Column) string {
	switch i := row.ConvertedAt(p.versions, column.ID); {
	case len(row.Casts(p.versions, column.ID)) > 0:
	case slices.Contains(p.digits, column.ID):
		return sqlquote.Ident(datafile.DigitsColumn(column.ID))
	case p.versions[0].ColumnByID(column.ID) >= 0 || !column.Type.KeepsDigits():
	case i > 0 && p.versions[i].Conversion != nil:
		return p.until(i + 1).converted()
	default:
		return expr.SQL(expr.Literal{Value: digitsOf(row.AddedDefault(p.versions, column))})
	}
	return "NULL"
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

// converted returns the SQL for the text of the result of the last version's Conversion.
func (p projection) converted() string {
	last := len(p.versions) - 1
	s, earlier := p.versions[last], p.until(last)
	converter, err := row.ConverterAt(p.versions, last)
	if err != nil { // as in row.Row.Column
		return "NULL"
	}
	call := conversionCall{
		Conversion: &row.Conversion{Expr: s.Conversion.Expr, Trims: s.Conversion.Trims}, // the rest affects no value
		Result:     row.Column{Type: s.Columns[s.ColumnByID(s.Conversion.Column)].Type},
	}
	var inputs strings.Builder
	for _, c := range converter.Inputs {
		input := "CAST(" + earlier.value(c) + " AS " + heldType(c.Type).InDuckDB() + ")"
		if digits := earlier.ownDigits(c); digits != "NULL" {
			input = "coalesce(" + digits + ", CAST(" + input + " AS TEXT))"
		}
		call.Inputs = append(call.Inputs, row.Column{Name: c.Name, Type: c.Type})
		inputs.WriteString(", " + input)
	}
	encoded, _ := json.Marshal(call) //nolint:errchkjson // the catalog stores the same values as JSON
	return fmt.Sprintf("%s(%s%s)", conversionCallback, sqlquote.String(string(encoded)), &inputs)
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
			if v := arguments.Column(i + 1); v.Kind() == datum.Text && c.Type.MayHaveDigits() {
				inputs[i], err = datum.ParseOwn(v.Str(), c.Type)
			} else {
				inputs[i], err = datum.CastExact(v, c.Type.Plain())
			}
			if err != nil {
				return datum.Value{}, err
			}
		}
		v, _ := converter.Convert(inputs) // a failure gives NULL
		if call.Result.Type.KeepsDigits() && !v.IsNull() {
			return datum.TextOf(v.OwnText()), nil
		}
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
