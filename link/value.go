package link

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

// appendValue appends a value, as the server encodes it in JSON, to a column. raw says that the
// column has JSON texts. It fails if the value does not fit the type of the column.
func appendValue(to array.Builder, v gjson.Result, raw bool) error {
	if v.Type == gjson.Null {
		to.AppendNull()
		return nil
	}
	switch b := to.(type) {
	case *array.StringBuilder:
		if raw {
			b.Append(v.Raw)
		} else {
			b.Append(textOf(v))
		}
	case *array.BooleanBuilder:
		b.Append(v.Type == gjson.True)
	case *array.Int64Builder:
		return appendNumber(v, 64, b.Append)
	case *array.Int32Builder:
		return appendNumber(v, 32, func(n int64) { b.Append(int32(n)) })
	case *array.Int16Builder:
		return appendNumber(v, 16, func(n int64) { b.Append(int16(n)) })
	case *array.Float64Builder:
		return appendFloat(v, 64, b.Append)
	case *array.Float32Builder:
		return appendFloat(v, 32, func(f float64) { b.Append(float32(f)) })
	case *array.ListBuilder:
		b.Append(true)
		var err error
		v.ForEach(func(_, element gjson.Result) bool {
			err = appendValue(b.ValueBuilder(), element, raw)
			return err == nil
		})
		return err
	default:
		return appendText(to, textOf(v))
	}
	return nil
}

func appendNumber(v gjson.Result, bits int, add func(int64)) error {
	n, err := strconv.ParseInt(v.Raw, 10, bits)
	if err == nil {
		add(n)
	}
	return err
}

// appendFloat also accepts "NaN", "Infinity" and "-Infinity", for which JSON has no numbers.
func appendFloat(v gjson.Result, bits int, add func(float64)) error {
	f, err := strconv.ParseFloat(textOf(v), bits)
	if err == nil {
		add(f)
	}
	return err
}

// textOf returns a string without its quotes, and any other value as it is written.
func textOf(v gjson.Result) string {
	if v.Type == gjson.String {
		return v.Str
	}
	return v.Raw
}

// appendText appends a value of a type that JSON has as text.
func appendText(to array.Builder, s string) error {
	switch b := to.(type) {
	case *array.BinaryBuilder:
		return add(s, base64.StdEncoding.DecodeString, b.Append)
	case *array.Date32Builder:
		return add(s, parseDate, func(days int64) { b.Append(arrow.Date32(days)) })
	case *array.Time64Builder:
		return add(s, parseTime, func(us int64) { b.Append(arrow.Time64(us)) })
	case *array.TimestampBuilder:
		return add(s, parseTimestamp, func(us int64) { b.Append(arrow.Timestamp(us)) })
	case *array.FixedSizeBinaryBuilder:
		return add(s, uuid.Parse, func(u uuid.UUID) { b.Append(u[:]) })
	case *array.Decimal128Builder:
		scale := to.Type().(*arrow.Decimal128Type).Scale
		return add(s, func(s string) (decimal128.Num, error) { return parseDecimal(s, int(scale)) }, b.Append)
	}
	return fmt.Errorf("cannot read %s", to.Type())
}

// add passes the result of parse(s) to `to`.
func add[T any](s string, parse func(string) (T, error), to func(T)) error {
	v, err := parse(s)
	if err == nil {
		to(v)
	}
	return err
}

// parseDecimal parses a number with `scale` digits after the point.
func parseDecimal(s string, scale int) (decimal128.Num, error) {
	whole, fraction, _ := strings.Cut(s, ".")
	if len(fraction) > scale {
		return decimal128.Num{}, fmt.Errorf("%s has more than %d digits behind the point", s, scale)
	}
	digits := whole + fraction + strings.Repeat("0", scale-len(fraction))
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return decimal128.FromI64(n), nil
	}
	n, ok := new(big.Int).SetString(digits, 10)
	if !ok || n.BitLen() > 127 {
		return decimal128.Num{}, fmt.Errorf("%q is not a decimal", s)
	}
	return decimal128.FromBigInt(n), nil
}

var errNoTime = errors.New("not a date or time")

// numbers parses integers that are joined by a separator.
func numbers(s string, separator string, into ...*int64) error {
	for i, n := range into {
		part, rest, more := strings.Cut(s, separator)
		if more != (i < len(into)-1) {
			return errNoTime
		}
		var err error
		if *n, err = strconv.ParseInt(part, 10, 32); err != nil {
			return errNoTime
		}
		s = rest
	}
	return nil
}

// parseDate parses YYYY-MM-DD as days since 1970. A year may have more digits, and " (BC)" may
// follow the day.
func parseDate(s string) (int64, error) {
	switch s {
	case "infinity":
		return math.MaxInt32, nil
	case "-infinity":
		return -math.MaxInt32, nil
	}
	s, bc := strings.CutSuffix(s, " (BC)")
	var year, month, day int64
	if err := numbers(s, "-", &year, &month, &day); err != nil {
		return 0, err
	}
	if bc {
		year = 1 - year
	}
	seconds := time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC).Unix()
	return seconds / (24 * 60 * 60), nil
}

// parseTime parses HH:MM:SS, with up to 6 digits after a point, as microseconds.
func parseTime(s string) (int64, error) {
	clock, fraction, _ := strings.Cut(s, ".")
	var hours, minutes, seconds, micros int64
	if err := numbers(clock, ":", &hours, &minutes, &seconds); err != nil {
		return 0, err
	}
	if fraction != "" {
		if len(fraction) > 6 {
			return 0, errNoTime
		}
		if err := numbers(fraction+"000000"[len(fraction):], "-", &micros); err != nil {
			return 0, err
		}
	}
	return ((hours*60+minutes)*60+seconds)*1_000_000 + micros, nil
}

// parseTimestamp parses a date, T and a time, with or without a Z at the end, as microseconds since
// 1970.
func parseTimestamp(s string) (int64, error) {
	switch s {
	case "infinity":
		return math.MaxInt64, nil
	case "-infinity":
		return -math.MaxInt64, nil
	}
	date, clock, _ := strings.Cut(strings.TrimSuffix(s, "Z"), "T")
	days, err := parseDate(date)
	if err != nil {
		return 0, err
	}
	us, err := parseTime(clock)
	return days*24*60*60*1_000_000 + us, err
}
