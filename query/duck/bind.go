package duck

import (
	"fmt"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
)

// bind gives a prepared statement its parameters. If the statement determines a parameter's type, a
// text is converted to it as a string literal would be.
func bind(stmt capi.PreparedStatement, sql string, params []expr.Value) error {
	want := int(capi.NParams(stmt))
	if want > len(params) {
		return problem.New(problem.BadRequest, "not every parameter has a value: the statement takes %d, the request gives %d", want, len(params))
	}
	for i := range want {
		if err := bindOne(stmt, sql, capi.IdxT(i+1), params); err != nil {
			return err
		}
	}
	return nil
}

func bindOne(stmt capi.PreparedStatement, sql string, place capi.IdxT, params []expr.Value) error {
	n, err := parameterNumber(capi.ParameterName(stmt, place))
	if err != nil || n > len(params) {
		return problem.New(problem.BadRequest, "parameter %s has no value", capi.ParameterName(stmt, place)).
			WithHint("parameters are $1, $2, ...")
	}
	v, err := coerceText(params[n-1], capi.ParamType(stmt, place))
	if err != nil && len(parse.Keywords(sql, "try", "try_cast")) == 0 {
		return err
	}
	if err != nil {
		v = params[n-1] // the statement casts it, and may turn the failure into NULL
	}
	cv := newValue(v)
	defer capi.DestroyValue(&cv)
	if capi.BindValue(stmt, place, cv) == capi.StateError {
		return fmt.Errorf("bind parameter %d", n)
	}
	return nil
}

func parameterNumber(name string) (int, error) {
	var n int
	_, err := fmt.Sscanf(name, "%d", &n)
	if err == nil && n < 1 {
		err = fmt.Errorf("parameter %q", name)
	}
	return n, err
}

// coerceText converts a text to the type that a statement expects of a parameter, if that is a type
// that Kalam has.
func coerceText(v expr.Value, want capi.Type) (expr.Value, error) {
	if v.Kind() != expr.Text {
		return v, nil
	}
	k := parameterKind(want)
	if k == expr.Null {
		return v, nil
	}
	return expr.CastInput(v, expr.Type{Kind: k})
}

// newValue returns v as a DuckDB value, which the caller must destroy.
func newValue(v expr.Value) capi.Value {
	switch v.Kind() {
	case expr.Bool:
		return capi.CreateBool(v.Bool())
	case expr.SmallInt:
		return capi.CreateInt16(int16(v.Int()))
	case expr.Integer:
		return capi.CreateInt32(int32(v.Int()))
	case expr.BigInt:
		return capi.CreateInt64(v.Int())
	case expr.Real:
		return capi.CreateFloat(float32(v.Float()))
	case expr.Double:
		return capi.CreateDouble(v.Float())
	case expr.Decimal:
		hi, lo, scale := v.DecimalParts()
		return capi.CreateDecimal(capi.NewDecimal(decimalWidth(v, scale), scale, capi.NewHugeInt(lo, int64(hi))))
	case expr.Text, expr.JSON:
		return capi.CreateVarchar(v.Str())
	case expr.Blob:
		return newBlob(v)
	case expr.List:
		return newList(v.List())
	case expr.Date:
		return capi.CreateDate(capi.NewDate(int32(v.Int())))
	case expr.Time:
		return capi.CreateTime(capi.NewTime(v.Int()))
	case expr.Timestamp:
		return capi.CreateTimestamp(capi.NewTimestamp(v.Int()))
	case expr.TimestampTZ:
		return capi.CreateTimestampTZ(capi.NewTimestamp(v.Int()))
	case expr.UUID:
		hi, lo := uuidWords(v)
		return capi.CreateUUID(capi.NewUHugeInt(lo, hi))
	case expr.Null:
	}
	return capi.CreateNullValue()
}

// newBlob gives an empty blob a capacity: the bindings take the address of the first byte, which an
// empty slice may not have.
func newBlob(v expr.Value) capi.Value {
	if b := []byte(v.Str()); len(b) > 0 {
		return capi.CreateBlob(b)
	}
	return capi.CreateBlob(make([]byte, 0, 1))
}

func newList(vs []expr.Value) capi.Value {
	elems := make([]capi.Value, len(vs))
	t := capi.CreateLogicalType(capi.TypeSQLNull)
	for i, v := range vs {
		elems[i] = newValue(v)
		defer capi.DestroyValue(&elems[i])
		if !v.IsNull() {
			capi.DestroyLogicalType(&t)
			t = logicalType(typeOf(v))
		}
	}
	defer capi.DestroyLogicalType(&t)
	return capi.CreateListValue(t, elems)
}

// typeOf returns a type that holds v.
func typeOf(v expr.Value) expr.Type {
	if v.Kind() == expr.Decimal {
		_, _, scale := v.DecimalParts()
		return expr.Type{Kind: expr.Decimal, Precision: decimalWidth(v, scale), Scale: scale}
	}
	if v.Kind() == expr.List {
		t := expr.Type{Kind: expr.Text}
		for _, e := range v.List() {
			if !e.IsNull() {
				t = typeOf(e)
			}
		}
		return expr.Type{Kind: expr.List, Elem: &t}
	}
	return expr.Type{Kind: v.Kind()}
}

// decimalWidth returns the number of digits of a decimal, but at least scale+1, so that 0.5 has a
// whole part.
func decimalWidth(v expr.Value, scale uint8) uint8 {
	digits := len(strings.TrimLeft(strings.NewReplacer("-", "", ".", "").Replace(v.String()), "0"))
	return uint8(min(max(digits, int(scale)+1), 38))
}

func uuidWords(v expr.Value) (hi, lo uint64) {
	u := v.UUIDBytes()
	for i := range 8 {
		hi, lo = hi<<8|uint64(u[i]), lo<<8|uint64(u[8+i])
	}
	return hi, lo
}
