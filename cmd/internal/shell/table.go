package shell

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/text"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// narrowest is how far a column is cut to let a table fit.
const narrowest = 6

// look is how results are shown.
type look struct {
	width    int // of the terminal; 0: nothing is cut
	colour   bool
	terminal bool // it obeys control characters
}

// table returns the table of a result, with its head. Numbers are aligned to the right.
func (l look) table(out io.Writer, r *wire.Result) *drawing {
	w := &drawing{look: l, out: bufio.NewWriter(out), widths: l.widths(r)}
	cells := make([]string, len(r.Columns))
	for i, c := range r.Columns {
		cells[i] = terminal.Clean(c.Name)
	}
	w.border("┌", "┬", "┐")
	_ = w.row(cells) // the next row tells the error
	w.border("├", "┼", "┤")
	for _, c := range r.Columns {
		w.right = append(w.right, terminal.RightAligned(c.Type))
	}
	return w
}

// rows draws rows. If they need more room than those before them the columns become wider. It ends
// early if nobody reads on.
func (w *drawing) rows(r *wire.Result) error {
	if w.drawn > 0 {
		w.widen(w.look.widths(r))
	}
	w.drawn += len(r.Rows)
	cells := make([]string, len(r.Columns))
	for _, values := range r.Rows {
		for i, v := range values {
			cells[i] = cellText(v)
			if w.look.colour && isNull(v) {
				cells[i] = faint + cells[i] + plain
			}
		}
		if err := w.row(cells); err != nil {
			return err
		}
	}
	return nil
}

// widen takes the widths that further rows need, if those of the rows before are too small.
func (w *drawing) widen(widths []int) {
	for i, width := range widths {
		if width > w.widths[i] {
			w.widths = widths
			return
		}
	}
}

// end closes the table.
func (w *drawing) end() error {
	w.border("└", "┴", "┘")
	return w.out.Flush()
}

// drawing is a table on its way.
type drawing struct {
	look   look
	drawn  int           // rows
	out    *bufio.Writer // keeps its first error
	widths []int
	right  []bool // columns that are aligned to the right; nil: none
}

func (w *drawing) put(s string) { _, _ = w.out.WriteString(s) } // row tells the error

func (w *drawing) border(left, between, right string) {
	for i, width := range w.widths {
		if i == 0 {
			w.put(left)
		} else {
			w.put(between)
		}
		w.put(strings.Repeat("─", width+2))
	}
	w.put(right + "\n")
}

// row writes the cells of a row, which may have several lines.
func (w *drawing) row(cells []string) error {
	for more := true; more; {
		more = false
		for i, c := range cells {
			line, rest, found := strings.Cut(c, "\n")
			cells[i], more = rest, more || found
			w.put("│ ")
			w.cell(line, w.widths[i], w.right != nil && w.right[i])
			w.put(" ")
		}
		w.put("│\n")
	}
	_, err := w.out.Write(nil)
	return err
}

func (w *drawing) cell(line string, width int, right bool) {
	has := widthOf(line)
	if has > width {
		line = text.Snip(line, width, "…")
		has = widthOf(line)
	}
	room := strings.Repeat(" ", max(0, width-has))
	if right {
		line = room + line
	} else {
		line += room
	}
	w.put(line)
}

// widthOf returns how much room a line takes.
func widthOf(line string) int {
	for i := range len(line) {
		if line[i] >= utf8.RuneSelf || line[i] == '\x1b' {
			return text.StringWidthWithoutEscSequences(line)
		}
	}
	return len(line)
}

// widest returns the room that the widest line of a text takes.
func widest(s string) int {
	width := 0
	for line := range strings.SplitSeq(s, "\n") {
		width = max(width, widthOf(line))
	}
	return width
}

// widths returns how wide each column is, so that the table fits if it can.
func (l look) widths(r *wire.Result) []int {
	widths := fullWidths(r)
	room := l.width - 1 - 3*len(widths)
	if l.width == 0 || len(widths) == 0 || total(widths, slices.Max(widths)) <= room {
		return widths
	}
	limit := narrowest
	for total(widths, limit+1) <= room {
		limit++
	}
	for i := range widths {
		widths[i] = min(widths[i], limit)
	}
	return widths
}

// fullWidths returns how wide each column is if nothing is cut.
func fullWidths(r *wire.Result) []int {
	widths := make([]int, len(r.Columns))
	for i, c := range r.Columns {
		widths[i] = widest(terminal.Clean(c.Name))
	}
	for _, values := range r.Rows {
		for i, v := range values {
			widths[i] = max(widths[i], widest(cellText(v)))
		}
	}
	return widths
}

// total returns the sum of widths that are cut at a limit.
func total(widths []int, limit int) int {
	sum := 0
	for _, w := range widths {
		sum += min(w, limit)
	}
	return sum
}

// lines are rows on their way that are written as lines of a name and a value, which is never cut.
type lines struct {
	look  look
	out   *bufio.Writer // keeps its first error
	width int           // of the names
	count int           // of rows so far
}

// vertical returns the lines of a result.
func (l look) vertical(out io.Writer, r *wire.Result) *lines {
	w := &lines{look: l, out: bufio.NewWriter(out)}
	for _, c := range r.Columns {
		w.width = max(w.width, widthOf(terminal.Clean(c.Name)))
	}
	return w
}

func (w *lines) rows(r *wire.Result) error {
	for _, values := range r.Rows {
		w.count++
		title := fmt.Sprintf("-[ row %d ]", w.count)
		fmt.Fprintln(w.out, title+strings.Repeat("-", max(0, w.width+3-len(title))))
		for j, v := range values {
			s := strings.ReplaceAll(cellText(v), "\n", "\n"+strings.Repeat(" ", w.width)+" | ")
			if w.look.colour && isNull(v) {
				s = faint + s + plain
			}
			if _, err := w.out.WriteString(text.Pad(terminal.Clean(r.Columns[j].Name), w.width, ' ') + " | " + s + "\n"); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *lines) end() error { return w.out.Flush() }

func isNull(v json.RawMessage) bool { return string(v) == "null" }

// cellText shows texts without their quotes and NULL as such.
func cellText(v json.RawMessage) string {
	if isNull(v) {
		return "NULL"
	}
	if len(v) < 2 || v[0] != '"' {
		return terminal.Clean(string(v))
	}
	if !bytes.ContainsRune(v, '\\') {
		return terminal.Clean(string(v[1 : len(v)-1]))
	}
	return terminal.Clean(textOf(v))
}

// fits reports whether a table needs no cut.
func (l look) fits(r *wire.Result) bool {
	return l.width == 0 || 1+3*len(r.Columns)+total(fullWidths(r), math.MaxInt) <= l.width
}

// safe returns what a text can be copied to as it is.
func (l look) safe(out io.Writer) io.Writer {
	if l.terminal {
		return &terminal.Writer{Out: out}
	}
	return out
}

// indent writes JSON for people.
func indent(out io.Writer, raw []byte) error {
	var b bytes.Buffer
	if err := json.Indent(&b, raw, "", "  "); err != nil {
		return err
	}
	_, err := io.WriteString(out, terminal.Clean(b.String())+"\n")
	return err
}
