package loader

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// column is what the values of one column of a file have in common.
type column struct {
	name     string     // in the file
	declared datum.Type // by a file that has types; Null: none
	typed    bool       // the file has a schema

	values int // that are not NULL
	filled int // of them, those that are not blank cells
	texts  int // of them, those that the file marks as text

	numbers   numbers
	elements  *reading // of its arrays; nil unless it goes to a list of numbers
	dates     dates
	times     times
	booleans  int
	uuids     int
	markers   int    // values such as - or NA, counted while all others are numbers
	documents int    // cells that hold a JSON array or object
	nested    bool   // it has a JSON array or object
	null      bool   // a cell holds the word null
	other     string // the first value that is none of these

	keys []uint64 // hashes of the values, if the name suggests a key
}

func newColumn(name string) *column {
	c := &column{name: name}
	if slices.Contains([]string{"id", "_id", "uuid", "key", "guid"}, strings.ToLower(name)) {
		c.keys = []uint64{}
	}
	return c
}

// add looks at a value.
func (c *column) add(v *value) {
	if v.kind == nullValue {
		return
	}
	text := bytes.TrimSpace(v.text)
	if c.values++; c.keys != nil && len(text) > 0 {
		c.keys = append(c.keys, xxhash.Sum64(text))
	}
	if c.declared.Kind != datum.Null || len(text) == 0 && v.kind == cellValue {
		return
	}
	c.filled++
	c.null = c.null || v.json == nil && string(text) == "null"
	if c.elements != nil {
		eachElement(text, func(_ []byte, n tabular.Number) { c.elements.add(&n) })
	}
	switch {
	case v.kind == literalValue:
		c.addLiteral(text)
	case len(text) > 0 && c.addText(text, v):
	default:
		c.addOther(text)
	}
}

func (c *column) addOther(text []byte) {
	if c.other == "" {
		c.other = shortened(string(text))
	}
	if c.numbers.count+c.numbers.specials+c.markers+1 == c.filled && (lookOf(text) == looksMissing || abbreviation.Match(text)) {
		c.markers++
	}
}

// abbreviation matches markers of a missing value in other languages, such as k.A. and n.v.
var abbreviation = regexp.MustCompile(`^\pL\. ?\pL\.?$`)

func (c *column) addLiteral(text []byte) {
	switch text[0] {
	case '{', '[':
		c.nested = true
	case 't', 'f':
		c.booleans++
	default:
		c.numbers.addLiteral(text)
	}
}

// addText counts a text for the type that it may be, and reports whether there is one.
func (c *column) addText(text []byte, v *value) bool {
	switch first := text[0]; {
	case c.numbers.add(text):
		if v.kind == textValue && !special(text) {
			c.texts++
		}
	case first == '{' || first == '[':
		if v.json != nil || c.documents+1 < c.filled || !json.Valid(text) {
			return false
		}
		c.documents++
	case v.kind == cellValue && (bytes.EqualFold(text, []byte("true")) || bytes.EqualFold(text, []byte("false"))):
		c.booleans++
	case isUUID(text):
		c.uuids++
	case first > '9' && c.filled > sampleRecords && c.dates.count == 0: // spares columns of words the search for a month
		return false
	default:
		return c.times.add(text) || c.dates.add(text)
	}
	return true
}

func isUUID(text []byte) bool {
	if len(text) != 36 {
		return false
	}
	for i, c := range text {
		if dash := i == 8 || i == 13 || i == 18 || i == 23; dash != (c == '-') || !dash && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'f') {
			return false
		}
	}
	return true
}

// numeric reports whether all values are numbers, in one way of writing them or another.
func (c *column) numeric() bool {
	return c.numbers.count > 0 && c.numbers.count+c.numbers.specials == c.filled && c.texts == 0
}

// mostlyNumeric reports whether most values are numbers, or all others are markers of a missing one.
func (c *column) mostlyNumeric() bool {
	count := c.numbers.count + c.numbers.specials
	return c.numbers.count > 0 && c.texts == 0 && (2*count > c.filled || count+c.markers == c.filled)
}

// versioned reports whether the numbers may be versions, which a numeric type would change.
func (c *column) versioned() bool {
	v, name := &c.numbers.versions, strings.ToLower(c.name)
	named := strings.HasSuffix(name, "version") || strings.HasSuffix(name, "release") || name == "month" || name == "period"
	return !v.excluded && !c.numbers.commas && (v.merged || v.padded && named)
}

// mayBeText reports whether a numeric type may drop digits or signs that belong to a code or a
// version. Trailing zeros do not suggest a version if all values have equally many digits.
func (c *column) mayBeText() bool {
	v := &c.numbers.versions
	return c.numbers.codes() || c.numbers.coded || c.versioned() || !v.excluded && !c.numbers.commas && v.padded && v.uneven
}

// dated reports whether all values are dates, in one order or another.
func (c *column) dated() bool { return c.filled > 0 && c.dates.count == c.filled }

// plainType returns the type of a column that holds neither numbers nor dates.
func (c *column) plainType() datum.Type {
	switch {
	case c.declared.Kind != datum.Null:
		return c.declared
	case c.filled == 0:
	case c.nested, c.documents == c.filled:
		return datum.Type{Kind: datum.JSON}
	case c.booleans == c.filled:
		return datum.Type{Kind: datum.Bool}
	case c.uuids == c.filled:
		return datum.Type{Kind: datum.UUID}
	case c.times.count == c.filled && c.times.certain && !c.times.fine:
		return datum.Type{Kind: datum.Time}
	}
	return datum.Type{Kind: datum.Text}
}

// unique reports whether the name suggests a key and all values are different. If owners has a hash for
// each value, only those of one owner need to differ.
func (c *column) unique(owners []uint64) bool {
	if c.keys == nil || len(c.keys) != c.values {
		return false
	}
	keys := slices.Clone(c.keys)
	if len(owners) == len(keys) {
		for i, owner := range owners {
			keys[i] += 31 * owner
		}
	}
	slices.Sort(keys)
	return len(slices.Compact(keys)) == c.values
}
