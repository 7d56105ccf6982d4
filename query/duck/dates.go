package duck

// #include "dates.h"
import "C"

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"runtime/cgo"
	"strings"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// DuckDB reads the text '1/2/24' as a day in the year 1, and it casts texts on its own in many
// places: where = compares a text with a date, in USING, IN and UNION, in lists. So its casts of
// texts and JSON to dates and timestamps are replaced by those of package expr, which refuse that.
// The casts are written in C (dates.c), which leaves to Go what is not written like 2024-01-31.

// openReadingDates opens a database whose casts are replaced.
func (d *DB) openReadingDates(config capi.Config) error {
	// The casts have to be there before those of DuckDB's extensions, so an extension of ours brings
	// them. DuckDB loads it on this thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	C.kalam_dates_for(C.uintptr_t(d.self))
	defer C.kalam_dates_for(0)
	var message string
	if capi.OpenExt(":memory:", &d.mu.db, config, &message) == capi.StateError {
		return errors.New(message)
	}
	return nil
}

// kalam_read_dates casts the texts or JSON values of a vector from first on. DuckDB calls it on its own threads.
//
//export kalam_read_dates
func kalam_read_dates(info unsafe.Pointer, owner C.uintptr_t, to C.int, fromJSON C.bool, first, count C.uint64_t, input, output unsafe.Pointer) C.bool {
	defer exemptThread()()
	d := cgo.Handle(owner).Value().(*DB) //nolint:forcetypeassert // registerDates gives it
	kind := vector.ParameterKind(capi.Type(to))
	in, out := capi.Vector{Ptr: input}, capi.Vector{Ptr: output}
	texts, valid, values := capi.VectorGetData(in), capi.VectorGetValidity(in), capi.VectorGetData(out)
	all := true
	for i := int(first); i < int(count); i++ {
		if valid != nil && !capi.ValidityRowIsValid(valid, capi.IdxT(i)) {
			continue
		}
		text := new(string(vector.BytesAt(texts, i)))
		if fromJSON {
			text = textOfJSON(*text)
		}
		if text == nil {
			capi.VectorEnsureValidityWritable(out)
			capi.ValiditySetRowInvalid(capi.VectorGetValidity(out), capi.IdxT(i))
			continue
		}
		v, err := d.readDate(*text, kind)
		switch {
		case err != nil:
			if all = false; !failCast(info, output, i, err.Error()) {
				return false
			}
		case kind == datum.Date:
			*vector.At[int32](values, i) = int32(v)
		default:
			*vector.At[int64](values, i) = v
		}
	}
	return C.bool(all)
}

// textOfJSON returns the content of a JSON string, nil for null, and any other JSON as it is.
func textOfJSON(raw string) *string {
	var text *string
	if json.Unmarshal([]byte(raw), &text) != nil {
		return &raw
	}
	return text
}

// readDate reads a text as a date or timestamp, in DuckDB's numbers.
func (d *DB) readDate(text string, kind datum.Kind) (int64, error) {
	to := datum.Type{Kind: kind}
	if p := datum.CheckCast(text, to); p != nil {
		return 0, errors.New(p.Message)
	}
	v, err := datum.CastExact(datum.TextOf(text), to)
	if err == nil {
		return v.Int(), nil
	}
	if errors.Is(err, calendar.ErrZoneRules) {
		return d.readZoned(strings.TrimSpace(text))
	}
	if kind == datum.Date {
		return 0, fmt.Errorf("invalid date field format: \"%s\"", text)
	}
	return 0, fmt.Errorf("invalid timestamp field format: \"%s\"", text) // as DuckDB says it
}

// readZoned reads a TIMESTAMPTZ that ends with a time zone whose rules package expr lacks.
func (d *DB) readZoned(text string) (moment int64, _ error) {
	space := strings.LastIndexByte(text, ' ')
	local, err := datum.CastValue(datum.TextOf(text[:space]), datum.Type{Kind: datum.Timestamp})
	if err != nil {
		return 0, err
	}
	err = d.maintain(func(c *Conn) error {
		rows, err := c.Query(context.Background(), "SELECT epoch_us(timezone($1, $2))", []datum.Value{datum.TextOf(text[space+1:]), local})
		if err != nil {
			return err
		}
		defer rows.Close()
		ok, err := rows.Next()
		if ok {
			moment = rows.Values()[0].Int()
		}
		return err
	})
	return moment, err
}
