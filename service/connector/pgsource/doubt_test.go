package pgsource

import (
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// plainTable describes a table whose columns are given by their names in the order of their numbers. A dash is a
// dropped one.
func plainTable(names string) *table {
	self := &relation{OID: 1, File: 1}
	self.line = []*relation{self}
	t := &table{OID: 1, root: self}
	t.addLeaf(self)
	for name := range strings.FieldsSeq(names) {
		t.LastNumber++
		if name != "-" {
			t.Columns = append(t.Columns, column{Name: name, Number: t.LastNumber, Local: "text"})
		}
	}
	return t
}

func TestColumnsInDoubt(t *testing.T) {
	for change, copies := range map[string]bool{
		"a b > a b c":   false,
		"a b > a -":     false,
		"a b > b a":     false,
		"a b > a c b":   false,
		"a - > a - b":   false,
		"a b > a - b":   true,
		"a b > a - c":   true, // c may have been named b
		"a b > a b - c": true, // so may the column before it
		"a - > a b":     true, // it has entered the column list
	} {
		before, after, _ := strings.Cut(change, ">")
		if why := plainTable(before).whyCopy(plainTable(after)); (why != "") != copies {
			t.Errorf("%s: %q", change, why)
		}
	}
}

func TestNewPartitionsInDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		leaf, middle relation
		copies       bool
	}{
		"created":             {leaf: relation{Born: true}, middle: relation{Born: true}},
		"attached":            {middle: relation{Born: true}, copies: true},
		"attached empty":      {leaf: relation{Empty: true}},
		"within attached":     {leaf: relation{Born: true}, copies: true},
		"truncated":           {leaf: relation{Born: true, Empty: true, File: 9}, middle: relation{Born: true}, copies: true},
		"moved into a schema": {leaf: relation{Born: true, Placed: "9"}, middle: relation{Born: true}, copies: true},
	} {
		root := &relation{OID: 1}
		c.middle.OID, c.leaf.OID, c.leaf.File = 2, 3, max(c.leaf.File, 3)
		c.leaf.line = []*relation{&c.leaf, &c.middle, root}
		next := &table{OID: 1, root: root}
		next.addLeaf(&c.leaf)
		if why := (&table{OID: 1}).whyCopy(next); (why != "") != c.copies {
			t.Errorf("%s: %q", name, why)
		}
	}
}

func TestBounds(t *testing.T) {
	integer := datum.Type{Kind: datum.Integer}
	for text, want := range map[string]string{
		"FOR VALUES FROM ('-1') TO (2)":            "-1 0 1 overlaps",
		"FOR VALUES FROM (MINVALUE) TO (1)":        "-2 -1 0",
		"FOR VALUES FROM (2) TO (MAXVALUE)":        "2 3",
		"FOR VALUES IN ('-2', NULL, 3)":            "-2 3 NULL",
		"FOR VALUES IN (1)":                        "1 overlaps",
		"FOR VALUES WITH (modulus 2, remainder 0)": "unknown",
		"DEFAULT": "unknown",
	} {
		got := []string{"unknown"}
		if b := parseBound(text, integer); b != nil {
			got = nil
			for n := -2; n <= 3; n++ {
				if b.contains(datum.IntOf(datum.Integer, int64(n))) {
					got = append(got, strconv.Itoa(n))
				}
			}
			if b.contains(datum.Value{}) {
				got = append(got, "NULL")
			}
			other := "FOR VALUES FROM (1) TO (2)"
			if b.listed {
				other = "FOR VALUES IN (0, 1)"
			}
			if b.overlaps(parseBound(other, integer)) {
				got = append(got, "overlaps")
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", text, got, want)
		}
	}
	if parseBound("FOR VALUES FROM ('a') TO ('B')", datum.Type{Kind: datum.Text}) != nil {
		t.Error("a range of text depends on its collation")
	}
}

// Release 0.4 has stored this form, after a schema version.
func TestFingerprintKeepsItsForm(t *testing.T) {
	if got := fingerprintOf([]log.Offset{0, 17}); got != "[0 17]" {
		t.Error(got)
	}
}
