package pgeval

import (
	"encoding/hex"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// stepsOfParsing is the cost of each byte that pgvalue reads.
const stepsOfParsing = 100

func castFunctions() []builtin.Extension {
	return []builtin.Extension{
		inUTC("pg_input(TEXT, BIGINT, TEXT?) TEXT", styled(2, castInput)),
		withZone("pg_input_in_zone(TEXT, BIGINT, TEXT, TEXT?) TEXT", 2, styled(2, castInput)),
		inUTC("pg_output(ANY, BIGINT, BOOLEAN, TEXT?) TEXT", styled(3, castOutput)),
		withZone("pg_output_in_zone(ANY, BIGINT, BOOLEAN, TEXT, TEXT?) TEXT", 3, styled(3, castOutput)),
		define("pg_array_input(TEXT) JSON", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			return parseCharged(b, v[0].Str(), pgvalue.Builtin(pgvalue.Text).Array(), pgvalue.Style{})
		}),
		extended(define("pg_record_output(LIST) TEXT", recordOutput)),
		extended(define("pg_join_pairs(LIST) TEXT", joinPairs)),
		define("pg_float_digits(DOUBLE, BOOLEAN) TEXT", floatDigits),
		define("pg_jsonb_scalar(TEXT, TEXT) TEXT", jsonbScalar),
		define("pg_round_time(TIME, BIGINT) TIME", roundSeconds),
		define("pg_round_timestamp(TIMESTAMP, BIGINT) TIMESTAMP", roundSeconds),
		define("pg_round_timestamptz(TIMESTAMPTZ, BIGINT) TIMESTAMPTZ", roundSeconds),
	}
}

func timeTZFunctions() []builtin.Extension {
	return []builtin.Extension{define("pg_round_timetz(BLOB, BIGINT) BLOB", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		return pgvalue.RoundTimeTZ(v[0], int(v[1].Int())), nil
	})}
}

// styled passes f the type whose OID is the second argument, and a style. The fixed arguments are
// optionally followed by a DateStyle or IntervalStyle.
func styled(fixed int, f func(*meter.Budget, []datum.Value, pgvalue.Type, pgvalue.Style) (datum.Value, error)) zonedEvaluator {
	return func(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
		t := pgvalue.Builtin(uint32(v[1].Int()))
		if t.OID == 0 {
			return datum.Value{}, invalid("42704", "type with OID %d does not exist", v[1].Int())
		}
		return f(b, v, t, pgvalue.Style{Zone: zone, Notation: pgvalue.NotationOf(optionalText(v, fixed, ""))})
	}
}

func parseCharged(b *meter.Budget, text string, t pgvalue.Type, st pgvalue.Style) (datum.Value, error) {
	if err := b.Spend(datum.Cost{Steps: stepsOfParsing * int64(len(text))}); err != nil {
		return datum.Value{}, err
	}
	return st.ParseText(text, t)
}

// castInput converts PostgreSQL's text format of a type to Kalam's.
func castInput(b *meter.Budget, v []datum.Value, t pgvalue.Type, st pgvalue.Style) (datum.Value, error) {
	r, err := parseCharged(b, v[0].Str(), t, st)
	if r.Kind() == datum.Blob {
		return datum.TextOf(`\x` + hex.EncodeToString([]byte(r.Str()))), err
	}
	return datum.TextOf(r.String()), err
}

// castOutput takes a value, its type, and whether decimals lose their trailing zeros.
func castOutput(b *meter.Budget, v []datum.Value, t pgvalue.Type, st pgvalue.Style) (datum.Value, error) {
	if err := b.Spend(datum.CastCost(v[0], datum.Type{Kind: datum.Text})); err != nil {
		return datum.Value{}, err
	}
	for inner := v[0]; inner.Kind() == datum.List && len(inner.List()) > 0; {
		if inner = inner.List()[0]; inner.Kind() == datum.List {
			t = t.Array()
		}
	}
	if !v[2].Bool() {
		t.Held = t.Held.Plain()
	}
	return datum.TextOf(string(st.AppendText(nil, v[0], &t))), nil
}

func recordOutput(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	return pgvalue.JoinRecord(v[0].List()), nil
}

// joinPairs is string_agg for a list in which separators and values alternate.
func joinPairs(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	var parts []string
	for pair := range slices.Chunk(v[0].List(), 2) {
		if len(pair) < 2 || pair[1].IsNull() {
			continue
		}
		if parts != nil && !pair[0].IsNull() {
			parts = append(parts, pair[0].String())
		}
		parts = append(parts, pair[1].String())
	}
	if parts == nil {
		return datum.Value{}, nil
	}
	return datum.TextOf(strings.Join(parts, "")), nil
}

// floatDigits returns the digits that a cast to numeric keeps. The second argument marks a real.
func floatDigits(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	digits := 15
	if v[1].Bool() {
		digits = 6
	}
	r, ok := new(big.Rat).SetString(strconv.FormatFloat(v[0].Float(), 'g', digits, 64))
	if !ok {
		return datum.Value{}, unsupported("the numeric value %s", v[0])
	}
	scale, _ := r.FloatPrec()
	return datum.TextOf(r.FloatString(scale)), nil
}

// jsonbScalar returns the text of a document that is a number or a boolean, as required.
func jsonbScalar(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	first := "-0123456789"
	if v[1].Str() == "boolean" {
		first = "tf"
	}
	if strings.IndexAny(v[0].Str(), first) != 0 {
		return datum.Value{}, invalid("22023", "cannot cast a jsonb value that is not a %s", v[1])
	}
	return v[0], nil
}

// roundSeconds rounds ties away from the year 2000, from which PostgreSQL counts.
func roundSeconds(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	const year2000 = 946_684_800_000_000
	micros, unit := v[0].Int(), int64(math.Pow10(6-int(min(max(v[1].Int(), 0), 6))))
	if max(micros, -micros) > math.MaxInt64-unit { // infinite
		return v[0], nil
	}
	rest := (micros%unit + unit) % unit
	if 2*rest > unit || 2*rest == unit && (micros >= year2000 || v[0].Kind() == datum.Time) {
		micros += unit
	}
	return datum.IntOf(v[0].Kind(), micros-rest), nil
}
