package livetable

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/cmd/internal/terminal"
)

const (
	around    = 5 // lines of a frame other than rows: three borders, the header, the status
	narrowest = 6 // minimum column width before whole columns are omitted
)

// frame is a rendered table.
type frame struct {
	lines   []string
	summary string // the number of rows, and how many of them are not shown
	first   int    // index of the first row shown
}

// render draws as much of the table as fits in the window: the first rows of an ordered result, or
// else the newest rows.
func (s *screen) render(now time.Time) frame {
	t := s.table
	room := max(s.rows-around, 1)
	visible, first := t.rows, 0
	if len(visible) > room {
		if !t.ordered {
			first = len(visible) - room
		}
		visible = visible[first : first+room]
	}
	p := frame{first: first, summary: summary(len(t.rows)+t.others, len(visible))}
	if len(t.columns) == 0 {
		return p
	}
	header := make([]string, len(t.columns))
	for i, c := range t.columns {
		header[i] = clean(c.Name)
	}
	texts := [][]string{header}
	for _, r := range visible {
		texts = append(texts, cells(r.text, len(header)))
	}
	widths := fit(texts, s.columns)
	if missing := len(header) - len(widths); missing > 0 {
		p.summary += fmt.Sprintf(", %s not shown", count(missing, "column"))
	}
	p.lines = append(p.lines, border(widths, "┌", "┬", "┐"), s.line(header, widths, unmarked, bold), border(widths, "├", "┼", "┤"))
	for i, r := range visible {
		m := r.mark
		if !now.Before(r.until) || now.IsZero() {
			m = unmarked
		}
		p.lines = append(p.lines, s.line(texts[i+1], widths, m, [...]string{"", green, yellow}[m]))
	}
	p.lines = append(p.lines, border(widths, "└", "┴", "┘"))
	return p
}

func summary(all, visible int) string {
	if all == visible {
		return count(all, "row")
	}
	return fmt.Sprintf("%s, %d not shown", count(all, "row"), all-visible)
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// line draws a row. Without colours, a leading symbol shows how the row has changed.
func (s *screen) line(texts []string, widths []int, m mark, colour string) string {
	var b strings.Builder
	end := plain
	if !s.colour || colour == "" {
		colour, end = "", ""
	}
	if s.colour {
		m = unmarked
	}
	b.WriteString([...]string{"│", "+", "~"}[m])
	at := 2
	for i, w := range widths {
		shown := cut(texts[i], w)
		space := strings.Repeat(" ", w-width(shown))
		if terminal.RightAligned(s.table.columns[i].Type) {
			shown = space + shown
		} else {
			shown += space
		}
		b.WriteString(" " + colour + shown + end)
		at += w + 3
		if !simple(shown) {
			fmt.Fprintf(&b, "\x1b[%dG", at-2) // terminals disagree on some character widths
		}
		b.WriteString(" │")
	}
	return b.String()
}

func border(widths []int, left, between, right string) string {
	parts := make([]string, len(widths))
	for i, w := range widths {
		parts[i] = strings.Repeat("─", w+2)
	}
	return left + strings.Join(parts, between) + right
}

// fit returns the widths of the columns that fit in a window. The widest are truncated first.
func fit(texts [][]string, window int) []int {
	widths := make([]int, len(texts[0]))
	for _, row := range texts {
		for i, s := range row {
			widths[i] = max(widths[i], width(s), 1)
		}
	}
	for len(widths) > 1 && total(widths, narrowest) > window {
		widths = widths[:len(widths)-1]
	}
	limit := slices.Max(widths)
	for limit > 2 && total(widths, limit) > window {
		limit--
	}
	for i := range widths {
		widths[i] = min(widths[i], limit)
	}
	return widths
}

// total returns the width of a table whose columns are truncated to limit.
func total(widths []int, limit int) int {
	sum := 1
	for _, w := range widths {
		sum += min(w, limit) + 3
	}
	return sum
}
