package rowjson

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// watcher finds the first value of each column that loses digits or its time zone when it is
// stored.
type watcher struct {
	enabled bool
	found   []warning // in the last row
	warned  []int     // columns that Warnings has reported
}

type warning struct {
	column int
	text   string
}

// Watch makes the Drafter collect Warnings.
func (d *Drafter) Watch() { d.decoder.watcher.enabled = true }

// Warnings describes the values of the last drafted row that their columns round or strip of a time
// zone. It reports each column once, and does not examine the elements of lists.
func (d *Drafter) Warnings() (texts []string) {
	w := &d.decoder.watcher
	for _, found := range w.found {
		texts, w.warned = append(texts, found.text), append(w.warned, found.column)
	}
	return texts
}

// mayAlter is a cheap test that avoids calling watch for the most common types.
func (d *decoder) mayAlter(column int) bool {
	k := d.columns[column].Type.Kind
	return k != datum.Text && k != datum.BigInt && k != datum.Integer
}

// watch compares the value of a column with the text that it was read from.
func (d *decoder) watch(column int, text []byte) {
	w, v := &d.watcher, &d.values[column]
	if !w.enabled || slices.Contains(w.warned, column) {
		return
	}
	var change string
	switch k := v.Kind(); {
	case k == datum.Decimal && !v.IsLong() && decimalRounds(v, text), (k == datum.Real || k == datum.Double) && floatRounds(v, text):
		change = "is rounded to"
	case (k == datum.Timestamp || k == datum.Time || k == datum.Date) && hasOffset(text):
		change = "loses its time zone and is stored as"
	default:
		return
	}
	c := &d.columns[column]
	w.found = append(w.found, warning{column, fmt.Sprintf("column %q: %s %s %s, because the column is a %s",
		c.Name, jsontext.Shortened(bytes.TrimSpace(text)), change, v.String(), c.Type)})
}

func decimalRounds(v *datum.Value, text []byte) bool {
	_, _, scale := v.DecimalParts()
	at := len(text)
	for at > 0 && text[at-1]-'0' <= 9 {
		at--
	}
	if at == 0 || text[at-1] == '.' && len(text)-at <= int(scale) {
		return false
	}
	var given, stored [48]byte
	return !bytes.Equal(significand(given[:0], text), significand(stored[:0], datum.AppendJSON(stored[:0], *v)))
}

// floatRounds reports whether v loses digits of text. It accepts a float that was printed with more
// digits than it needs, such as 0.10000000000000001. To save time, it assumes this of any DOUBLE
// with a decimal point and up to 17 digits.
func floatRounds(v *datum.Value, text []byte) bool {
	var given, stored [48]byte
	f, digits := v.Float(), significand(given[:0], text)
	bits, safe, smallest := 32, 6, 1e-37
	if v.Kind() == datum.Double {
		if bits, safe, smallest = 64, exactDigits, 1e-307; bytes.IndexByte(text, '.') >= 0 {
			safe = 17
		}
	}
	if len(digits) == 0 || len(digits) <= safe && math.Abs(f) >= smallest {
		return false
	}
	for _, precision := range [...]int{-1, len(digits) - 1} {
		if bytes.Equal(digits, significand(stored[:0], strconv.AppendFloat(stored[:0], f, 'e', precision, bits))) {
			return false
		}
	}
	return true
}

// significand appends the digits of a number without leading and trailing zeros. dst may be
// number[:0].
func significand(dst, number []byte) []byte {
	for _, c := range number {
		if c == 'e' || c == 'E' {
			break
		}
		if c-'0' <= 9 && (c != '0' || len(dst) > 0) {
			dst = append(dst, c)
		}
	}
	return bytes.TrimRight(dst, "0")
}

// hasOffset reports whether a time of day is followed by an offset from UTC that is not zero.
func hasOffset(text []byte) bool {
	_, clock, _ := bytes.Cut(text, []byte(":"))
	for i, c := range clock {
		if c == '+' || c == '-' {
			return bytes.ContainsAny(clock[i:], "123456789")
		}
	}
	return false
}
