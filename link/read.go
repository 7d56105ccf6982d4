package link

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/tidwall/gjson"
)

// Read reads the row with a key into row, and reports whether there is one. key is the value of the
// key column, or a []any with those of several columns. Give a BLOB as a []byte: a string is not
// decoded from base64.
//
// row is a pointer to a struct, whose fields are matched and converted as Rows does it, or to a
// map[string]any, in which dates, times and blobs are texts. A field with the name _version gets the
// version of the row: with it Upsert and Patch fail if somebody else has changed the row meanwhile.
//
// In browsers and Node the keys "." and ".." cannot be read.
func (t *Table) Read(ctx context.Context, key, row any, options ...Option) (found bool, err error) {
	s, err := t.client.settingsFor(forRead, options)
	if err != nil {
		return false, err
	}
	into := reflect.ValueOf(row)
	if into.Kind() != reflect.Pointer || into.IsNil() || !isRecord(into.Type().Elem()) && into.Type().Elem() != reflect.TypeFor[map[string]any]() {
		return false, fmt.Errorf("link: a row is read into a pointer to a struct or to a map[string]any, not into %T", row)
	}
	path, err := keyPath(key)
	if err != nil {
		return false, fmt.Errorf("link: key of %s: %w", t.name, err)
	}
	path = t.path(s) + path
	if s.atLeast != "" {
		path += "?at_least=" + url.QueryEscape(s.atLeast)
	}
	var reply []byte // a wire.RowReply
	r := &request{method: http.MethodGet, path: path}
	err = t.client.again(ctx, s, r, func(ctx context.Context) error {
		reply, err = t.client.ask(ctx, s, *r)
		if err == nil && !gjson.ValidBytes(reply) {
			err = errForeign
		}
		return err
	})
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Code == "key_not_found" {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := t.client.readRow(into.Elem(), gjson.GetBytes(reply, "row"), gjson.GetBytes(reply, "version")); err != nil {
		return false, fmt.Errorf("link: row of %s: %w", t.name, err)
	}
	return true, nil
}

// keyPath returns a key as the end of a path.
func keyPath(key any) (string, error) {
	columns, several := key.([]any)
	if !several {
		columns = []any{key}
	}
	var path strings.Builder
	for _, v := range columns {
		text, err := keyText(v)
		if err != nil {
			return "", err
		}
		if dotsVanish && (text == "." || text == "..") {
			return "", fmt.Errorf("browsers take %q out of addresses: read the row with Query", text)
		}
		path.WriteByte('/')
		path.WriteString(url.PathEscape(text))
	}
	return path.String(), nil
}

// keyText returns the value of a key column as the server reads it in a path.
func keyText(v any) (string, error) {
	raw, err := encode(v)
	if err != nil {
		return "", err
	}
	value := gjson.ParseBytes(raw)
	if value.Type == gjson.Null {
		return "", errors.New("a key cannot be nil")
	}
	// a slice of bytes is a BLOB unless its type encodes itself in another way
	if b := reflect.Indirect(reflect.ValueOf(v)); b.Kind() == reflect.Slice && b.Type().Elem().Kind() == reflect.Uint8 &&
		value.Type == gjson.String && value.Str == base64.StdEncoding.EncodeToString(b.Bytes()) {
		return `\x` + hex.EncodeToString(b.Bytes()), nil
	}
	return textOf(value), nil
}

// readRow stores a row, as the server encodes it in JSON, in a variable.
func (c *Client) readRow(into reflect.Value, row, version gjson.Result) error {
	if into.Kind() == reflect.Map {
		return readMap(into, row)
	}
	known, ok := c.members.Load(into.Type())
	if !ok {
		known, _ = c.members.LoadOrStore(into.Type(), membersOf(into.Type()))
	}
	var err error
	set := func(name, value gjson.Result) bool {
		if f, ok := known.(*members).find(name.Str); ok {
			err = readColumn(into, &column{name: name.Str, field: f.Index}, f.Type, value)
		}
		return err == nil
	}
	if row.ForEach(set); err == nil {
		set(gjson.Result{Str: "_version"}, version)
	}
	return err
}

func readMap(into reflect.Value, row gjson.Result) (err error) {
	into.SetZero()
	row.ForEach(func(name, value gjson.Result) bool {
		err = readColumn(into, &column{name: name.Str}, reflect.TypeFor[any](), value)
		return err == nil
	})
	return err
}

// readColumn stores a value in a row, where its type is t.
func readColumn(into reflect.Value, c *column, t reflect.Type, value gjson.Result) error {
	v, err := valueFor(t, value)
	if err == nil {
		err = c.set(into, v)
	}
	if err != nil {
		return fmt.Errorf("column %q: %w", c.name, err)
	}
	return nil
}

// valueFor returns a value in JSON in the form in which assign takes it for a variable of type t.
func valueFor(t reflect.Type, v gjson.Result) (any, error) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case v.Type == gjson.Null:
		return nil, nil
	case t == reflect.TypeFor[time.Time]():
		return parseMoment(v.Str)
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) && !reflect.PointerTo(t).Implements(reflect.TypeFor[scanner]()):
		return json.RawMessage(v.Raw), nil
	case v.Type == gjson.True, v.Type == gjson.False:
		return v.Bool(), nil
	case v.Type == gjson.Number && t.Kind() == reflect.Float32:
		return nearestReal(v), nil
	case v.Type == gjson.Number && t.Kind() != reflect.Float64:
		if n, err := strconv.ParseInt(v.Raw, 10, 64); err == nil {
			return n, nil
		}
		return v.Num, nil
	case v.Type == gjson.Number:
		return v.Num, nil
	case v.Type == gjson.String && t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return base64.StdEncoding.DecodeString(v.Str)
	case v.Type == gjson.String:
		return v.Str, nil
	case v.IsArray() && (t.Kind() == reflect.Slice || t.Kind() == reflect.Interface):
		list, element := []any{}, t
		if t.Kind() == reflect.Slice {
			element = t.Elem()
		}
		for _, e := range v.Array() {
			one, err := valueFor(element, e)
			if err != nil {
				return nil, err
			}
			list = append(list, one)
		}
		return list, nil
	}
	return json.RawMessage(v.Raw), nil
}

// nearestReal returns the REAL that is written as the number v, such as 0.1. JSON does not show the
// column's type, so a number with more precision is returned unchanged for assign to check.
func nearestReal(v gjson.Result) float64 {
	f, err := strconv.ParseFloat(v.Raw, 32)
	if err == nil && strconv.FormatFloat(f, 'e', -1, 32) == strconv.FormatFloat(v.Num, 'e', -1, 64) {
		return f
	}
	return v.Num
}

// parseMoment parses a DATE, TIMESTAMP or TIMESTAMPTZ.
func parseMoment(s string) (time.Time, error) {
	if !strings.Contains(s, "T") {
		days, err := parseDate(s)
		return arrow.Date32(days).ToTime(), err
	}
	us, err := parseTimestamp(s)
	return time.UnixMicro(us).UTC(), err
}
