package loader

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// remarks are the decisions about columns, each with the columns that it applies to.
type remarks map[string][]string

func (r remarks) add(f *field, example, format string, args ...any) {
	column := sqlquote.Ident(f.name)
	if example != "" {
		column += " (" + example + ")"
	}
	text := fmt.Sprintf(format, args...)
	r[text] = append(r[text], column)
}

func (r remarks) report(notes *notes) {
	for _, text := range slices.Sorted(maps.Keys(r)) {
		notes.add("%s: %s", listed(r[text]), text)
	}
}

var textType = datum.Type{Kind: datum.Text}

// spellNumbers gives a new numeric column its type, and remarks on what the file does not force.
// given says that the user has named the decimal separator. The error says that the numbers are
// ambiguous although the column needs them.
func (f *field) spellNumbers(given bool, remarks remarks) error {
	s := &f.column.numbers
	if f.typ.Kind == datum.Null {
		f.typ = textType
		switch {
		case s.codes():
			remarks.add(f, "", "stays TEXT, because a leading zero, a plus sign or an E suggests a code; --type changes that")
			return nil
		case s.ordinals && !s.point.fractions && !given:
			remarks.add(f, s.example, "stays TEXT, because a final point suggests an ordinal number; --type changes that")
			return nil
		case s.accounting == s.count && !s.dots && !given:
			remarks.add(f, s.negative, "stays TEXT, because the values may be pairs or negative numbers; --decimal or --type changes that")
			return nil
		case f.column.versioned() && !given:
			remarks.add(f, "", "stays TEXT, because versions such as 1.1 and 1.10 would be the same number; --type changes that")
			return nil
		case f.decimal == "":
			remarks.add(f, s.example, "stays TEXT, because the file does not show how to read it as a number; use --decimal point or --decimal comma")
			return nil
		}
		if f.typ = s.typeWith(f.decimal); f.typ.Kind == datum.Text {
			remarks.add(f, s.example, "stays TEXT, because no numeric type holds every value exactly; --type changes that")
			return nil
		}
	} else if f.decimal == "" {
		return ambiguousNumber(s.example)
	} else if f.column.mayBeText() {
		remarks.add(f, "", "read as numbers, because the column is a %s; a TEXT column would keep codes such as 007 or 32E01 and versions such as 1.10", f.typ)
	}
	r := s.with(f.decimal)
	doubt := s.dots && s.proven() == "" // each fraction may be a group of thousands
	if s.accounting > 0 {
		remarks.add(f, s.negative, tabular.AccountingNote)
	}
	switch {
	case given:
	case doubt && !s.commas && r.groups == 0 && f.decimal == tabular.Point:
		remarks.add(f, s.example, "%s", optionsAsFlags.Replace(tabular.DecimalPointNote))
	case s.commas || r.groups != 0 || doubt:
		groups := choice(r.groups == '.' || r.groups == ',', fmt.Sprintf(", and %q separates thousands", r.groups))
		remarks.add(f, s.example, "read with a decimal %s%s; --decimal or --type changes that", f.decimal, groups)
	}
	f.noteRounding(r, remarks)
	return nil
}

// noteRounding finds out whether the type of the field, or of its elements, rounds the numbers of r.
func (f *field) noteRounding(r *reading, remarks remarks) {
	t := tabular.Element(f.typ)
	f.rounds = t.Kind == datum.Decimal && t.Width == 0 && r.scale > int(t.Scale) || t.Kind == datum.Double && r.inexact ||
		t.Kind == datum.Real && (r.notReal || r.scale > realScale)
	if f.rounds {
		remarks.add(f, "", "some values have more digits than a %s keeps, and are rounded", t)
	}
}

// spellDates is spellNumbers for dates.
func (f *field) spellDates(given bool, remarks remarks) error {
	s := &f.column.dates
	if f.typ.Kind == datum.Null {
		f.typ = textType
		switch {
		case s.short && !given:
			remarks.add(f, s.example, "stays TEXT, because the year has two digits; --dates dmy, mdy or ymd reads it as one from 1970 to 2069")
			return nil
		case f.dates == "" || s.versions && !given:
			remarks.add(f, s.example, "stays TEXT, because the file does not show how to read it as a date; use --dates dmy, --dates mdy or --dates ymd")
			return nil
		}
		if f.typ = s.typeWith(f.dates); f.typ.Kind == datum.Text {
			remarks.add(f, s.example, "stays TEXT, because the values have nanoseconds, or differ in their order or in having a time zone; --type changes that")
			return nil
		}
	} else if f.dates == "" {
		return ambiguousDate(s.example)
	}
	if s.short {
		remarks.add(f, s.example, "years of two digits are read as 1970 to 2069")
	} else if !given && (s.ambiguous || s.proven() != "") {
		remarks.add(f, s.example, "read in the order %s; --dates or --type changes that", f.dates)
	}
	if s.fine {
		remarks.add(f, "", "times are cut to microseconds")
	}
	if s.offset && f.typ.Kind != datum.TimestampTZ {
		remarks.add(f, "", "time zones are dropped, because a %s has none", f.typ)
	}
	if s.zoned < s.count && f.typ.Kind == datum.TimestampTZ {
		remarks.add(f, "", "values without a time zone are read as UTC")
	}
	return nil
}

// remarkOnText says why a new column is TEXT, if it is empty or has mostly numbers or dates.
func (f *field) remarkOnText(remarks remarks) {
	switch c := f.column; {
	case f.typ.Kind != datum.Text:
	case c.filled == 0 && (c.declared.Kind == datum.Null || c.values == 0):
		remarks.add(f, "", "stays TEXT, because the file has no values there; --type changes that")
	case c.other != "" && c.texts == 0 && 2*max(c.numbers.count, c.dates.count) > c.filled:
		hint := choice(lookOf([]byte(c.other)) == looksMissing, "; --null VALUE reads it as NULL")
		remarks.add(f, strings.Join(strings.Fields(c.other), " "), "stays TEXT because of this value%s", hint)
	}
}
