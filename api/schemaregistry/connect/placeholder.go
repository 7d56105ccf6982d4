package connect

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// Placeholder is what Debezium sends for a large (TOAST) value that an update did not change.
const Placeholder = "__debezium_unavailable_value"

const (
	placeholderBase64 = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
	placeholderUUID   = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" // version 3, from the bytes of Placeholder
	// maxPlaceholderBytes exceeds the length of every form, including white space.
	maxPlaceholderBytes = 1024
)

// placeholderForms lists the placeholder for each column type as JSON; see Debezium's class
// UnchangedToastedPlaceholder.
var placeholderForms = func() []string {
	var numbers, dates []string // arrays of these types have one element for each byte
	for _, b := range []byte(Placeholder) {
		numbers = append(numbers, strconv.Itoa(int(b)))
		dates = append(dates, string(datum.AppendJSON(nil, datum.IntOf(datum.Date, int64(b)))))
	}
	array := func(elements ...string) string { return "[" + strings.Join(elements, ",") + "]" }
	text, binary := strconv.Quote(Placeholder), strconv.Quote(placeholderBase64)
	hstore := "{" + text + ":" + text + "}"
	return []string{
		text, binary, array(text), array(binary), array(strconv.Quote(placeholderUUID)), array(numbers...), array(dates...),
		hstore, strconv.Quote(hstore), array(`{"key":` + text + `,"value":` + text + `}`),
	}
}()

// Each form contains one of these parts, so most rows are excluded without parsing. The parts of
// arrays begin with common bytes, which makes the search for them slow.
var (
	textParts  = [][]byte{[]byte(Placeholder), []byte(placeholderBase64)}
	arrayParts = [][]byte{[]byte(placeholderUUID), []byte("95,95,100"), []byte("95, 95, 100"), []byte("1970-04-06")}
)

func mayHavePlaceholder(text []byte) bool {
	occurs := func(part []byte) bool { return bytes.Contains(text, part) }
	return slices.ContainsFunc(textParts, occurs) || bytes.IndexByte(text, '[') >= 0 && slices.ContainsFunc(arrayParts, occurs)
}

func isPlaceholder(value []byte) bool {
	if len(value) > maxPlaceholderBytes || !mayHavePlaceholder(value) {
		return false
	}
	var compact bytes.Buffer
	return json.Compact(&compact, value) == nil && slices.Contains(placeholderForms, compact.String())
}

// CutPlaceholders removes the members of a row whose value is the placeholder, and returns the
// positions of their columns.
func CutPlaceholders(columns *row.Schema, object []byte) (rest []byte, unchanged []int, err error) {
	if !mayHavePlaceholder(object) {
		return object, nil, nil
	}
	rest, err = mapMembers(object, func(name string, value []byte) ([]byte, error) {
		if i, ok := columns.Column(name); ok && isPlaceholder(value) {
			unchanged = append(unchanged, i)
			return nil, nil
		}
		return value, nil
	})
	return rest, unchanged, err
}
