package duck

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
	"kalamlog.dev/kalam/query/parse"
)

// bind gives a prepared statement its parameters. If the statement determines a parameter's type, a
// text is converted to it as a string literal would be.
func bind(stmt capi.PreparedStatement, sql string, params []datum.Value) error {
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

func bindOne(stmt capi.PreparedStatement, sql string, place capi.IdxT, params []datum.Value) error {
	n, err := parameterNumber(capi.ParameterName(stmt, place))
	if err != nil || n > len(params) {
		return problem.New(problem.BadRequest, "parameter %s has no value", capi.ParameterName(stmt, place)).
			WithHint("parameters are $1, $2, ...")
	}
	given := params[n-1]
	want := capi.ParamType(stmt, place)
	if want == capi.TypeBit && takesJSON(stmt, place) {
		want = capi.TypeVarchar
	}
	v, err := coerceText(given, want)
	if err != nil && len(parse.Keywords(sql, "try", "try_cast")) == 0 {
		return err
	}
	if err != nil {
		v = given // the statement casts it, and may turn the failure into NULL
	} else if losesPart(given, v) && !usedOnce(sql, n) {
		v = given // each use converts it
	}
	if document, ok := v.Document(); ok && takesJSON(stmt, place) {
		if usedOnce(sql, n) {
			v = document
		} else if err := datum.CheckSharedArray(v); err != nil {
			return err
		}
	}
	cv, err := newValue(v, datum.CommonType(v))
	if err != nil {
		return problem.New(problem.InvalidValue, "parameter $%d cannot be used in a query: %v", n, err)
	}
	defer capi.DestroyValue(&cv)
	if capi.BindValue(stmt, place, cv) == capi.StateError {
		return fmt.Errorf("bind parameter %d", n)
	}
	return nil
}

// losesPart reports whether v lacks a part of the text that it was converted from: leading zeros, a
// time of day or an offset from UTC.
func losesPart(text, v datum.Value) bool {
	switch k := v.Kind(); {
	case text.Kind() != datum.Text:
	case k.IsInteger():
		return v.String() != text.Str()
	case k == datum.Date || k == datum.Timestamp:
		instant := datum.Type{Kind: datum.TimestampTZ}
		whole, err := datum.CastInput(text, instant)
		part, other := datum.CastValue(v, instant)
		return err == nil && other == nil && whole.Int() != part.Int()
	}
	return false
}

// takesJSON reports whether the statement determines that a parameter is JSON.
func takesJSON(stmt capi.PreparedStatement, place capi.IdxT) bool {
	t := capi.ParamLogicalType(stmt, place)
	if t.Ptr == nil {
		return false
	}
	defer capi.DestroyLogicalType(&t)
	alias := capi.LogicalTypeGetAlias(t)
	return alias == "JSON" || alias == "JSONB"
}

// usedOnce reports whether a parameter has one place. DuckDB's type need not hold for the others.
func usedOnce(sql string, number int) bool {
	return len(slices.DeleteFunc(parse.ValueParameters(sql), func(p parse.Parameter) bool { return p.Number != number })) <= 1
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
func coerceText(v datum.Value, want capi.Type) (datum.Value, error) {
	if v.Kind() != datum.Text {
		return v, nil
	}
	k := vector.ParameterKind(want)
	if k == datum.Null {
		return v, nil
	}
	return datum.CastInput(v, datum.Type{Kind: k})
}

// newValue returns v, which has the type t, as a DuckDB value that the caller must destroy. DuckDB
// returns a nil handle for a value that it cannot create, and crashes if it is given one.
func newValue(v datum.Value, t datum.Type) (capi.Value, error) {
	var cv capi.Value
	switch k := v.Kind(); {
	case k != t.Kind && k != datum.Null:
		return cv, fmt.Errorf("a list of %s has an element of type %s", t, k)
	case k == datum.List:
		return newList(v.List(), *t.Elem)
	case (k == datum.Text || k == datum.JSON) && !utf8.ValidString(v.Str()):
		return cv, errors.New("the text is not valid UTF-8")
	}
	if cv = newScalar(v); cv.Ptr == nil {
		return cv, fmt.Errorf("the value is not a valid %s", t)
	}
	return cv, nil
}

func newScalar(v datum.Value) capi.Value {
	switch v.Kind() {
	case datum.Bool:
		return capi.CreateBool(v.Bool())
	case datum.SmallInt:
		return capi.CreateInt16(int16(v.Int()))
	case datum.Integer:
		return capi.CreateInt32(int32(v.Int()))
	case datum.BigInt:
		return capi.CreateInt64(v.Int())
	case datum.Real:
		return capi.CreateFloat(float32(v.Float()))
	case datum.Double:
		return capi.CreateDouble(v.Float())
	case datum.Decimal:
		if v.IsLong() { // no DECIMAL holds it
			return capi.CreateVarchar(v.String())
		}
		hi, lo, scale := v.DecimalParts()
		return capi.CreateDecimal(capi.NewDecimal(datum.CommonType(v).Precision, scale, capi.NewHugeInt(lo, int64(hi))))
	case datum.Interval:
		return capi.CreateInterval(capi.NewInterval(v.IntervalParts()))
	case datum.Text, datum.JSON, datum.JSONB:
		return capi.CreateVarchar(v.Str())
	case datum.Blob:
		return newBlob(v)
	case datum.Date:
		return capi.CreateDate(capi.NewDate(int32(v.Int())))
	case datum.Time:
		return capi.CreateTime(capi.NewTime(v.Int()))
	case datum.Timestamp:
		return capi.CreateTimestamp(capi.NewTimestamp(v.Int()))
	case datum.TimestampTZ:
		return capi.CreateTimestampTZ(capi.NewTimestamp(v.Int()))
	case datum.UUID:
		hi, lo := uuidWords(v)
		return capi.CreateUUID(capi.NewUHugeInt(lo, hi))
	case datum.Null, datum.List:
	}
	return capi.CreateNullValue()
}

// newBlob gives an empty blob a capacity: the bindings take the address of the first byte, which an
// empty slice may not have.
func newBlob(v datum.Value) capi.Value {
	if b := []byte(v.Str()); len(b) > 0 {
		return capi.CreateBlob(b)
	}
	return capi.CreateBlob(make([]byte, 0, 1))
}

func newList(vs []datum.Value, elem datum.Type) (list capi.Value, err error) {
	elems := make([]capi.Value, len(vs))
	defer func() {
		for i := range elems {
			capi.DestroyValue(&elems[i])
		}
	}()
	for i, v := range vs {
		if elems[i], err = newValue(v, elem); err != nil {
			return list, err
		}
	}
	var t capi.LogicalType
	if elem.Kind == datum.Null {
		t = capi.CreateLogicalType(capi.TypeSQLNull)
	} else {
		t = vector.LogicalType(elem)
	}
	defer capi.DestroyLogicalType(&t)
	if t.Ptr != nil {
		list = capi.CreateListValue(t, elems)
	}
	if list.Ptr == nil {
		return list, fmt.Errorf("the elements do not fit the type %s", elem)
	}
	return list, nil
}

func uuidWords(v datum.Value) (hi, lo uint64) {
	u := v.UUIDBytes()
	return binary.BigEndian.Uint64(u[:8]), binary.BigEndian.Uint64(u[8:])
}
