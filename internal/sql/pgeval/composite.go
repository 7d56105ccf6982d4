package pgeval

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func compositeFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_row_field(TEXT, BIGINT) TEXT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			if fields, i := pgvalue.SplitRecord(v[0].Str()), v[1].Int(); i >= 1 && i <= int64(len(fields)) {
				return fields[i-1], nil
			}
			return datum.Value{}, nil
		}),
		calledOnNull(define("pg_row_is(TEXT, BOOLEAN) BOOLEAN", testNulls)),
		calledOnNull(ofType("pg_row(TEXT, ANY...) TEXT", pgvalue.Type.Fit)),
		ofType("pg_row_key(TEXT, ANY) BLOB", func(t pgvalue.Type, v []datum.Value) (datum.Value, error) {
			key, err := appendKey(nil, v[0], t)
			return datum.BlobOf(key), err
		}),
		inStyle("pg_row_input", "TEXT", func(st pgvalue.Style, t pgvalue.Type, v []datum.Value) (datum.Value, error) {
			return st.Convert(v[0], t)
		}),
		inStyle("pg_row_output", "TEXT", func(st pgvalue.Style, t pgvalue.Type, v []datum.Value) (datum.Value, error) {
			return st.Restyle(v[0], t)
		}),
		calledOnNull(inStyle("pg_row_populate", "TEXT, TEXT", populateRecord)),
		calledOnNull(define("pg_domain_check(BOOLEAN, TEXT, TEXT) BOOLEAN", checkConstraint)),
		define("pg_bit_integer(TEXT, BIGINT) BIGINT", bitsToInteger),
		define("pg_integer_bits(BIGINT, INTEGER) TEXT", integerToBits),
	}
}

// testNulls is IS NULL if the second argument is true, and otherwise IS NOT NULL.
func testNulls(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	if v[0].IsNull() || v[1].IsNull() {
		return v[1], nil
	}
	return datum.BoolOf(!slices.ContainsFunc(pgvalue.SplitRecord(v[0].Str()), func(field datum.Value) bool { return field.IsNull() != v[1].Bool() })), nil
}

// Describe returns the argument that tells the functions of composite values their type.
func Describe(t pgvalue.Type) string {
	raw, _ := json.Marshal(t.Stored()) //nolint:errchkjson // the ranks of enums are finite
	return string(raw)
}

// CheckComposite returns an error if the values of a type could grow too much.
func CheckComposite(t pgvalue.Type) error {
	_, _, err := describedType(Describe(t))
	return err
}

// describedType is the inverse of Describe. It also returns how deeply the type is nested.
func describedType(text string) (_ pgvalue.Type, depth int, _ error) {
	const maxDepth, maxWidth = 8, 10 << 20 // each level doubles the quotes in a value
	var stored datum.Type
	valid, width := json.Unmarshal([]byte(text), &stored) == nil, 0
	stored.Map(func(t datum.Type) datum.Type {
		valid = valid && t.Valid() && (t.Enum == nil || len(t.Enum.Labels) == len(t.Enum.Ranks))
		if a := t.Alias; a != nil {
			width += choose(a.Name == "bpchar", int(t.Width), 0)
			most := choose(t.Kind == datum.Decimal, 1000, choose(t.Kind == datum.Interval, math.MaxInt32, maxWidth))
			valid = valid && !slices.ContainsFunc(a.Modifiers, func(n int) bool { return n > most })
		}
		return t
	})
	if depth = nesting(stored); !valid || width > maxWidth || depth > maxDepth {
		return pgvalue.Type{}, 0, unsupported("a composite type that is invalid, too wide or nested more than %d deep", maxDepth)
	}
	return pgvalue.Of(stored), depth, nil
}

func nesting(t datum.Type) (depth int) {
	if a := t.Base().WithoutDomain().Alias; a != nil {
		for _, f := range a.Fields {
			depth = max(depth, 1+nesting(f.Type))
		}
	}
	return depth
}

// ofType defines a function whose first argument comes from Describe. eval gets the others.
func ofType(declaration string, eval func(pgvalue.Type, []datum.Value) (datum.Value, error)) builtin.Extension {
	prepare := func(description datum.Value) builtin.Evaluator {
		t, depth, err := describedType(description.RawString())
		return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			if err := cmp.Or(err, b.Spend(datum.Cost{Steps: int64(depth) * datum.CostOf(datum.ListOf(v)).Steps})); err != nil {
				return datum.Value{}, err
			}
			return eval(t, v[1:])
		}
	}
	f := define(declaration, func(b *meter.Budget, v []datum.Value) (datum.Value, error) { return prepare(v[0])(b, v) })
	f.Prepare = func(_ *meter.Budget, constants []datum.Value) builtin.Evaluator {
		return choose(constants[0].IsNull(), nil, prepare(constants[0]))
	}
	return f
}

// inStyle is ofType for a function whose next arguments are a time zone, DateStyle and IntervalStyle.
func inStyle(name, parameters string, eval func(pgvalue.Style, pgvalue.Type, []datum.Value) (datum.Value, error)) builtin.Extension {
	return ofType(name+"(TEXT, TEXT, TEXT, TEXT, "+parameters+") TEXT", func(t pgvalue.Type, v []datum.Value) (datum.Value, error) {
		zone, err := pgvalue.PinnedZone(v[0].RawString())
		notation, _ := pgvalue.NotationOf(v[1].RawString()).WithIntervalStyle(v[2].RawString()) // an unknown style is the default
		if err != nil {
			return datum.Value{}, err
		}
		return eval(pgvalue.Style{Zone: zone, Notation: notation}, t, v[3:])
	})
}

// appendKey appends bytes that have the equality and the order of v. NULL is the greatest value.
func appendKey(dst []byte, v datum.Value, t pgvalue.Type) (_ []byte, err error) {
	const end, present, missing = 0, 1, 2
	if v.IsNull() {
		return append(dst, missing), nil
	}
	dst = append(dst, present)
	switch {
	case v.Kind() == datum.List && t.IsArray():
		for i := 0; i < len(v.List()) && err == nil; i++ {
			dst, err = appendKey(dst, v.List()[i], t.Element())
		}
		return append(dst, end), err
	case t.IsComposite():
		fields, err := t.Unpack(v)
		for i := 0; i < len(fields) && err == nil; i++ {
			dst, err = appendKey(dst, fields[i], t.Fields[i].Type)
		}
		return dst, err
	case t.OID == pgvalue.Citext:
		v = datum.TextOf(strings.ToLower(v.Str()))
	case t.IsKeyed():
		v, err = pgvalue.ParseText(v.RawString(), pgvalue.Builtin(t.OID), time.UTC)
	}
	return append(hex.AppendEncode(dst, scalarKey(t.Held.Ranked(v))), end), err
}

func scalarKey(v datum.Value) []byte {
	const sign = 1 << 63
	switch k := v.Kind(); {
	case k.Physical().IsInt():
		return binary.BigEndian.AppendUint64(nil, uint64(v.Int())^sign)
	case k.IsFloat():
		bits := math.Float64bits(math.Abs(v.Float())) | sign
		return binary.BigEndian.AppendUint64(nil, choose(v.Float() < 0, ^bits, bits))
	case k == datum.Decimal:
		return []byte(pgvalue.BoundAt(v, pgvalue.Builtin(pgvalue.Numeric)))
	case k.HasSortKey():
		return []byte(v.SortKey())
	}
	return []byte(cmp.Or(v.RawString(), v.String()))
}

// populateRecord replaces the fields of a composite value with the members of a JSON object.
func populateRecord(st pgvalue.Style, t pgvalue.Type, v []datum.Value) (datum.Value, error) {
	if v[1].IsNull() {
		return v[0], nil
	}
	object := gjson.Parse(v[1].Str())
	if !object.IsObject() {
		return datum.Value{}, invalid("22023", "cannot call populate_composite on %s", choose(object.IsArray(), "an array", "a scalar"))
	}
	members := map[string]gjson.Result{}
	for name, member := range object.ForEach {
		members[name.Str] = member
	}
	fields, err := t.Unpack(v[0])
	for i, f := range t.Fields {
		if member, ok := members[f.Name]; ok && err == nil {
			fields[i], err = populateField(st, f.Type, fields[i], member)
		}
	}
	if err != nil {
		return datum.Value{}, err
	}
	return t.Fit(fields)
}

// FromJSON converts a document to a type as json_populate_record converts a member.
func FromJSON(st pgvalue.Style, t pgvalue.Type, document string) (datum.Value, error) {
	return populateField(st, t, datum.Value{}, gjson.Parse(document))
}

func populateField(st pgvalue.Style, t pgvalue.Type, old datum.Value, member gjson.Result) (_ datum.Value, err error) {
	switch {
	case member.Type == gjson.Null:
		return datum.Value{}, nil
	case t.Held.Kind.IsJSON():
		return st.ParseText(member.Raw, t)
	case t.IsComposite() && member.Type != gjson.String:
		return populateRecord(st, t, []datum.Value{old, datum.TextOf(member.Raw)})
	case t.IsArray() && member.IsArray():
		elements := member.Array()
		items := make([]datum.Value, len(elements))
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = populateField(st, t.Element(), datum.Value{}, elements[i])
		}
		return datum.ListOf(items), err
	}
	return st.ParseText(textOrEmpty(jsonUnquoted(member)), t)
}

// checkConstraint takes the result of a constraint, the domain, and the constraint, which is empty for NOT NULL.
func checkConstraint(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	switch {
	case v[0].IsNull() || v[0].Bool():
		return datum.BoolOf(true), nil
	case v[2].RawString() == "":
		return datum.Value{}, invalid("23502", "domain %s does not allow null values", v[1])
	}
	return datum.Value{}, invalid("23514", "value for domain %s violates check constraint %q", v[1], v[2])
}

// bitsToInteger reads a bit string as a signed integer of the given width.
func bitsToInteger(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	width := choose(v[1].Int() == 32, 32, 64)
	n, err := strconv.ParseUint("0"+v[0].Str(), 2, width)
	if err != nil || len(v[0].Str()) > width {
		return datum.Value{}, invalid("22003", "%s out of range", choose(width == 32, "integer", "bigint"))
	}
	return datum.IntOf(datum.BigInt, int64(n)<<(64-width)>>(64-width)), nil
}

// integerToBits returns the lowest bits of an integer, whose sign it extends.
func integerToBits(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	width := max(v[1].Int(), 1)
	if err := cmp.Or(datum.CheckTextSize(int(width)), b.Spend(datum.Cost{Steps: width})); err != nil {
		return datum.Value{}, err
	}
	bits := make([]byte, width)
	for i := range width {
		bits[width-1-i] = '0' + byte(v[0].Int()>>i&1)
	}
	return datum.TextOf(string(bits)), nil
}
