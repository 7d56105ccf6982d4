package loader

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
)

// maxHeld is the most lines that are held back because they may be a footer.
const maxHeld = 100

// grid reads the rows of a CSV or a sheet, without the lines that are not rows.
type grid struct {
	*layout
	records records
	heading *record // the header, or else the names of the columns that the cells fill; may be nil

	null     []string
	typed    bool // a sheet: quoted cells are texts, and the others JSON literals
	allLines bool // only empty lines are skipped
	strict   bool // short rows are refused
	rejects  bool // lines that would be skipped are set aside

	held    []*record // lines that may be a footer unless a row follows
	ready   []*record // lines that turned out to be rows
	run     int       // how many consecutive lines may be a footer, held or not
	gap     bool      // empty lines precede the next record
	caption bool      // only captions stand between empty lines and the next record
	current row
	hashed  []byte

	multiline bool // a row spans several lines

	empty, comments, repeated, footer, between, short, long, total, controls tally

	likeComment, likeHeader, likeSecond, likeFooter tally // rows that may be something else
}

func (g *grid) names() []string { return g.layout.names }

func (g *grid) next() (*row, error) {
	for len(g.ready) == 0 {
		r, err := g.records()
		if errors.Is(err, io.EOF) && len(g.held) > 0 {
			g.endTable()
			continue
		}
		if err != nil {
			return nil, err
		}
		if g.skips(r) {
			continue
		}
		if err := g.checkSecondHeader(r); err != nil {
			return nil, err
		}
		r.gap, g.gap = r.gap || g.gap, false
		g.caption = (r.gap || g.caption) && r.filled() == 1
		if g.run++; g.allLines || !g.mayBeFooter(r) {
			g.run = 0
		}
		footer := g.run > 0 && len(g.held) < maxHeld
		if !footer && len(g.held) == 0 {
			if r.gap && r.extent() == 1 && len(g.columns) > 2 {
				g.between.add(r)
			}
			return g.row(r), nil
		}
		if g.held = append(g.held, r.clone()); !footer {
			if g.ready, g.held = g.held, nil; g.ready[0].gap {
				g.between.add(g.ready[0])
			}
		}
	}
	r := g.ready[0]
	g.ready = g.ready[1:]
	return g.row(r), nil
}

// skips reports whether r is not a row, wherever it stands.
func (g *grid) skips(r *record) bool {
	marked, spaced := r.commented()
	switch {
	case r.line < g.first:
	case tabular.Blank(r.cells...) && (!g.allLines || len(r.cells) == 1):
		g.empty.add(r)
		g.gap = true
	case g.allLines:
		return false
	case g.header != nil && r.repeats(g.header):
		if !g.distinct {
			g.likeHeader.add(r)
			return false
		}
		if g.rejects {
			r.fault = doubtful(r, "a repeated header")
			return false
		}
		g.repeated.add(r)
	case marked && g.isComment(r, spaced):
		if g.fits(r) {
			g.likeComment.add(r)
			return false
		}
		if g.rejects || !spaced && r.filled() > 1 {
			r.fault = doubtful(r, "a comment")
			return false
		}
		g.comments.add(r)
	default:
		return false
	}
	return true
}

// doubtful is the fault of a line that is neither skipped nor loaded.
func doubtful(r *record, kind string) error {
	return invalid("line %d may be a row or %s: %q", r.line, kind, shortened(r.String())).
		WithHint("--all-lines loads it as a row")
}

// isComment reports whether a line that begins with # looks like a comment.
func (g *grid) isComment(r *record, spaced bool) bool {
	narrow := r.filled() == 1 && len(g.columns) > 1
	misshapen := len(r.cells) != len(g.columns) && len(r.cells) != g.trailing
	misplaced := g.columns[0] != looksLabel
	if r.cells[0].Quoted && (!g.typed || !misplaced) { // a sheet marks all texts as quoted
		return false
	}
	return spaced && (narrow || misshapen || misplaced) || misplaced && misshapen
}

// fits reports whether r has the table's number of cells. Such a line is a row, whatever it says.
func (g *grid) fits(r *record) bool {
	return r.fault == nil && (len(r.cells) == len(g.columns) || len(r.cells) == g.trailing && g.trailing > 1)
}

// endTable decides on the lines that are held at the end of the file. All lines of a sheet have
// equally many cells, so there an empty row must set the footer apart.
func (g *grid) endTable() {
	apart := false
	for _, r := range g.held {
		apart = apart || r.gap
		text, values := r.cell(r.firstFilled()), r.filled()
		worded := remark.Match(text) || sentence.Match(text)
		footer := isTotal(r) || worded || values == 1 || apart && values == 2
		if g.fits(r) {
			footer = g.typed && apart && (isTotal(r) || worded && values == 1)
		}
		evident := isTotal(r) || closing.Match(text) || apart && worded
		switch {
		case footer && evident && !g.rejects && g.run <= maxRemarks && r.singleText(g.header):
			g.footer.add(r)
			continue
		case string(text) == "\x1a" && values == 1 && !g.fits(r):
			r.fault = invalid("line %d is a Ctrl-Z, with which DOS programs end a file", r.line).WithHint("remove it")
		case footer:
			r.fault = doubtful(r, "a footer")
		case apart && !g.fits(r):
			r.fault = invalid("line %d follows an empty line and has %d of %d cells, so it may belong to another table", r.line, len(r.cells), len(g.columns)).
				WithHint("--all-lines loads it as a row")
		default:
			g.likeFooter.add(r)
		}
		g.ready = append(g.ready, r)
	}
	g.held = nil
}

var (
	totalLabel = regexp.MustCompile(`(?i)^(grand |sub)?(totals?|sum|summe|gesamt|totale|totaal):?$`)
	remark     = regexp.MustCompile(`^[\pL ]+:( |$)|^[-*=(]|^[0-9]+ (rows?|records?|lines?)\b`)
	closing    = regexp.MustCompile(`(?i)^((sources?|notes?|total|sum):( |$)|[-*=]{3}|\(?[0-9]+ (rows?|records?|lines?)\b)`)
	sentence   = regexp.MustCompile(`\S+ +\S+ +\S`)
)

// isTotal reports whether r begins with a word such as Total.
func isTotal(r *record) bool {
	cell := r.cell(r.firstFilled())
	if len(cell) < 3 || len(cell) > 13 {
		return false
	}
	first := cell[0] | 0x20
	return (first == 't' || first == 's' || first == 'g') && bytes.ContainsAny(cell[1:3], "mMtTsSaAbB") && totalLabel.Match(cell)
}

// mayBeFooter reports whether r looks like a footer if nothing but such lines follow it.
func (g *grid) mayBeFooter(r *record) bool {
	at, width := r.firstFilled(), len(g.columns)
	if width == 1 || at >= width || r.fault != nil && !r.gap {
		return false
	}
	apart, misplaced := r.gap || len(g.held) > 0, g.columns[at] != looksLabel
	if isTotal(r) {
		return apart || misplaced || at > 0
	}
	narrow, alone := len(r.cells) < width, r.extent() == at+1
	if cell := r.cell(at); !apart && !narrow && !alone || lookOf(cell) != looksLabel && !bytes.HasPrefix(cell, []byte("---")) {
		return false
	}
	if !alone {
		return (narrow || 2*r.filled() <= width) && (misplaced || remark.Match(r.cell(at)))
	}
	return at == 0 && (misplaced || remark.Match(r.cell(0)) && (narrow || width > 2) || narrow && sentence.Match(r.cell(0))) ||
		apart && (sentence.Match(r.cell(at)) || remark.Match(r.cell(at)))
}

// row turns a record into a row with one value for each column.
func (g *grid) row(r *record) *row {
	g.current = row{line: r.line, values: g.current.values[:0], source: r, fault: r.fault}
	if r.fault == nil {
		g.current.fault = g.checkWidth(r)
	}
	if g.total = (tally{}); g.current.fault == nil && isTotal(r) {
		g.total.add(r)
	}
	if hasControl(r.text) {
		g.controls.add(r)
	}
	g.multiline = g.multiline || bytes.IndexByte(r.text, '\n') >= 0 || bytes.IndexByte(r.text, '\r') >= 0
	g.hashed = g.hashed[:0]
	for i := range r.extent() {
		g.hashed = append(appendUnskipped(g.hashed, r.cells[i]), 0)
	}
	g.current.identify(g.hashed)
	for i := range g.columns {
		v := value{column: i}
		if i < len(r.cells) {
			v.text, v.kind = r.cells[i].Text, g.kindOf(r.cells[i])
		}
		g.current.values = append(g.current.values, v)
	}
	return &g.current
}

// hasControl reports whether text has a character from U+0080 to U+009F. Dashes and quotes become
// these when windows-1252 is converted to UTF-8 as if it were ISO 8859-1.
func hasControl(text []byte) bool {
	for {
		_, after, found := bytes.Cut(text, []byte{0xC2})
		if text = after; !found || len(text) > 0 && text[0] >= 0x80 && text[0] <= 0x9F {
			return found
		}
	}
}

func (g *grid) kindOf(c tabular.Cell) valueKind {
	switch {
	case (!c.Quoted || g.typed) && slices.Contains(g.null, string(c.Text)), !c.Quoted && len(c.Text) == 0:
		return nullValue
	case !g.typed:
		return cellValue
	case c.Quoted:
		return textValue
	}
	return literalValue
}

func (g *grid) checkWidth(r *record) error {
	cells, width := len(r.cells), len(g.columns)
	switch {
	case cells == width:
	case cells > width && r.extent() > width:
		others := "the first rows have"
		if g.header != nil {
			others = fmt.Sprintf("the header in line %d gives", g.header.line)
		}
		return invalid("line %d has %d cells, but %s %d", r.line, r.extent(), others, width).
			WithHint("a cell that contains the separator must be in double quotes, with no space before them; --separator, --skip and --header correct what was detected")
	case cells > width && cells != g.trailing:
		g.long.add(r)
	case cells < width && slices.ContainsFunc(g.layout.names[cells:], func(name string) bool { return name != "" || g.header == nil }):
		if g.strict {
			return invalid("line %d has %d of %d cells", r.line, cells, width)
		}
		g.short.add(r)
	}
	return nil
}

func (g *grid) report(notes *notes) {
	notes.tally(&g.empty, "skipped as empty"+choice(strings.TrimSpace(g.empty.text) != "", " (--all-lines loads it)"))
	notes.tally(&g.comments, "skipped as a comment (--all-lines loads it)")
	notes.tally(&g.repeated, "skipped as a repeated header (--all-lines loads it)")
	notes.tally(&g.footer, "skipped as a footer (--all-lines loads it)")
	notes.tally(&g.likeComment, "read as a row, although it may be a comment")
	notes.tally(&g.likeHeader, "read as a row, although it may be a repeated header")
	notes.tally(&g.likeSecond, "treated as a row, although it may be a second header (if so, load the parts as separate files)")
	notes.tally(&g.likeFooter, "read as a row, although it may be a footer")
	notes.tally(&g.between, "read as a row, although it may be a remark or the title of another table")
	notes.tally(&g.short, "too few cells, so the last columns are NULL")
	notes.tally(&g.long, "empty cells after the last column are ignored")
	notes.tally(&g.controls, "control characters are kept, although they may be dashes or quotes that were converted wrongly")
	if g.likeFooter.count == 0 {
		notes.tally(&g.total, "the last row looks like a total, and is loaded like the others")
	}
}
