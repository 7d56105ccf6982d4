package shell

import (
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// PrintError writes a refusal of a request that has no text to show its place in.
func PrintError(out io.Writer, e *wire.Error) { printError(out, e, "", false, true) }

// printError writes a refusal, and marks its place in the text that was sent. Scripts read the place
// as numbers too.
func printError(out io.Writer, e *wire.Error, sql string, colour, numbers bool) {
	label := "error:"
	if colour {
		label = red + label + plain
	}
	fmt.Fprintf(out, "%s %s [%s, SQLSTATE %s]\n", label, terminal.Clean(e.Message), e.Code, e.SQLState)
	var where []string
	if e.Statement > 0 {
		where = append(where, fmt.Sprintf("statement %d", e.Statement))
	}
	if e.Position > 0 {
		where = append(where, fmt.Sprintf("character %d", e.Position))
	}
	line := mark(e, sql)
	if len(where) > 0 && (numbers || line == "") {
		fmt.Fprintf(out, "at:    %s\n", strings.Join(where, ", "))
	}
	fmt.Fprint(out, line)
	if e.Hint != "" {
		fmt.Fprintf(out, "hint:  %s\n", terminal.Clean(e.Hint))
	}
}

// mark returns the line in which an error is, and below it a mark at its place. It is empty if the
// error has none.
func mark(e *wire.Error, sql string) string {
	statements, _ := split(sql)
	if e.Position < 1 || e.Statement < 1 || e.Statement > len(statements) {
		return ""
	}
	at := statements[e.Statement-1].at
	characters := []rune(sql[at:])
	if e.Position > len(characters)+1 {
		return ""
	}
	at += len(string(characters[:e.Position-1]))
	begin := strings.LastIndexByte(sql[:at], '\n') + 1
	line, _, _ := strings.Cut(sql[begin:], "\n")
	line = strings.TrimRight(line, "\r")
	label := fmt.Sprintf("line %d: ", strings.Count(sql[:at], "\n")+1)
	before, after := around(line, at-begin)
	return label + before + after + "\n" + strings.Repeat(" ", len(label)+text.StringWidthWithoutEscSequences(before)) + "^\n"
}

// around returns what is near a place of a line, before and behind it.
func around(line string, at int) (before, after string) {
	const near = 60
	characters := []rune(terminal.Clean(line[:min(at, len(line))]))
	if len(characters) > near {
		characters = append([]rune("…"), characters[len(characters)-near:]...)
	}
	return string(characters), text.Snip(terminal.Clean(line[min(at, len(line)):]), near, "…")
}
