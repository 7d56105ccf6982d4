package shell

import (
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
)

// margin keeps a free row below the entry that is being edited. The line editor needs that row to
// redraw the entry, and cannot tell that it is at the bottom of the screen without asking the
// terminal for the cursor position.
type margin struct {
	session   *session
	cursorRow int // within the entry, from 0, as of the last redraw
}

// reserve scrolls the screen if the entry would reach its last row. It returns no hint.
func (m *margin) reserve(entry []rune, cursor int) []rune {
	columns, height := m.session.size()
	const spare = 2 // the free row, and one for wide characters that wrap early
	rows := min(max(m.lastRow(entry, columns)-m.cursorRow, 0)+spare, height-1)
	m.cursorRow = m.lastRow(entry[:min(cursor, len(entry))], columns)
	// ESC D moves the cursor down and scrolls at the bottom of the screen. CSI A moves it back up.
	fmt.Fprintf(m.session.Out, "%s\x1b[%dA", strings.Repeat("\x1bD", rows), rows)
	return nil
}

// lastRow returns the row, from 0, in which an entry ends on a screen with so many columns.
func (m *margin) lastRow(entry []rune, columns int) int {
	const tab = "     " // as the editor shows it
	rows := 0
	for line := range strings.SplitSeq(strings.ReplaceAll(string(entry), "\t", tab), "\n") {
		rows += 1 + text.StringWidthWithoutEscSequences(m.session.prompt(nothing)+line)/columns
	}
	return rows - 1
}
