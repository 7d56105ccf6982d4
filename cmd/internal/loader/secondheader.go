package loader

import (
	"bytes"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/tabular"
)

// heading returns the header, or else the names of the table's columns that the cells fill. It
// returns nil if there is neither.
func (s *source) heading() *record {
	if s.layout.header != nil || s.table == nil {
		return s.layout.header
	}
	names := &record{}
	for _, name := range s.table.positional(len(s.layout.names)) {
		names.cells = append(names.cells, tabular.Cell{Text: []byte(name)})
	}
	return names
}

var keyName = regexp.MustCompile(`(?i)^(sku|uuid|(.*[ _])?id)$`)

// checkSecondHeader refuses a line that seems to give the rows below it other columns, as in files
// that were concatenated. A line that is as likely to be a row gets a note.
func (g *grid) checkSecondHeader(r *record) error {
	header := g.heading
	if g.allLines || header != nil && r.repeats(header) {
		return nil
	}
	if header == nil || header.placeOf(r.cell(0)) < 0 && header.placeOf(r.cell(1)) < 0 {
		return g.checkOtherNames(r)
	}
	named, misfit, misplaced := make(map[int]bool), false, false
	for i := range r.cells {
		odd := i < len(g.columns) && g.columns[i] != looksLabel && lookOf(r.cell(i)) == looksLabel
		if at := header.placeOf(r.cell(i)); at >= 0 && lookOf(header.cell(at)) == looksLabel {
			named[at], misplaced = true, misplaced || odd
		}
		misfit = misfit || odd
	}
	possible := len(named) > 0 && len(header.cell(0)) > 1 && r.filled() > 1 && allLabels(r)
	mostly := possible && 2*len(named) > r.filled()
	renamed := possible && misfit && header.placeOf(r.cell(0)) == 0
	switch {
	case len(named) > 1 && len(named) == r.filled(),
		mostly && (misplaced || named[0] && (misfit || !g.fits(r) || keyName.Match(header.cell(0)))),
		renamed && g.rejects: // setting it aside would let the rows below it pass
		return secondHeader(r)
	case mostly, possible && misfit:
		g.likeSecond.add(r)
	}
	return nil
}

// checkOtherNames looks for a second header that shares no name with the first: a line of texts in
// numeric columns. Unless an empty line precedes it, it is as likely to be a bad row.
func (g *grid) checkOtherNames(r *record) error {
	apart := r.gap || g.gap || g.caption
	if !apart && !g.rejects || r.fault != nil {
		return nil //nolint:nilerr // the caller reports the fault of the row
	}
	misfits := 0
	for i, column := range g.columns {
		if cell := r.cell(i); column == looksNumber && len(cell) > 0 && cell[0] > '9' && lookOf(cell) == looksLabel {
			misfits++
		}
	}
	switch {
	case misfits == 0, r.singleText(g.header), !allLabels(r):
	case misfits > 1 && apart && g.rejects && g.fits(r): // setting it aside would let the rows below it pass
		return secondHeader(r)
	case r.filled() > 1 && (misfits > 1 || apart):
		g.likeSecond.add(r)
	}
	return nil
}

func secondHeader(r *record) error {
	return invalid("line %d may be a second header, with other names or another order than the rows above it: %q", r.line, shortened(r.String())).
		WithHint("load the parts as separate files; --all-lines loads it as a row")
}

// placeOf returns the first cell that has a name in any spelling, or -1.
func (r *record) placeOf(name []byte) int {
	if name = bytes.TrimPrefix(name, []byte("\uFEFF")); len(name) == 0 || name[0] <= '9' && name[0] >= '0' {
		return -1
	}
	return slices.IndexFunc(r.cells, func(c tabular.Cell) bool { return sameName(bytes.TrimSpace(c.Text), name) })
}

// sameName compares names without regard to letter case. Unless one of them is a single character,
// it also ignores spaces, underscores, hyphens and number signs.
func sameName(a, b []byte) bool {
	if len(a) < 2 || len(b) < 2 {
		return bytes.EqualFold(a, b)
	}
	for compared := false; ; compared = true {
		if a, b = skipFillers(a), skipFillers(b); len(a) == 0 || len(b) == 0 {
			return compared && len(a) == len(b)
		}
		x, n := utf8.DecodeRune(a)
		y, m := utf8.DecodeRune(b)
		if unicode.ToLower(x) != unicode.ToLower(y) {
			return false
		}
		a, b = a[n:], b[m:]
	}
}

func skipFillers(name []byte) []byte {
	for len(name) > 0 && (name[0] == ' ' || name[0] == '_' || name[0] == '-' || name[0] == '#') {
		name = name[1:]
	}
	return name
}
