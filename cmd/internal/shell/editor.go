package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"unicode/utf8"
	_ "unsafe" // for go:linkname

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/reeflective/readline"
	"github.com/reeflective/readline/inputrc"

	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// Run talks to a person at the terminal of standard input, until they leave.
func Run(ctx context.Context, o Options) error {
	s, err := newSession(o)
	if err != nil {
		return err
	}
	s.person, s.timing = true, true
	if err := s.connect(ctx, ""); err != nil {
		return s.told(err)
	}
	fmt.Fprintln(s.Out, `\? lists the commands, \h statements, Ctrl-D ends.`)
	h, err := openHistory(historyFile())
	s.report(err) // it works without
	s.history = h
	defer func() { s.report(s.sql.close(ctx, s.server)) }()
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)
	editor, below := s.editor(h), &margin{session: s}
	if os.Getenv("TERM") != "dumb" {
		editor.Hint.SetProvider(below.reserve) // the editor calls it before each redraw
	}
	for {
		below.cursorRow = 0
		entry, err := editor.Readline()
		switch {
		case errors.Is(err, readline.ErrInterrupt):
			continue
		case errors.Is(err, io.EOF):
			return s.output(ctx, "")
		case err != nil:
			return fmt.Errorf("read the terminal: %w", err)
		}
		if err := s.entry(ctx, entry, interrupts); errors.Is(err, errQuit) {
			return s.output(ctx, "")
		}
	}
}

// entry runs what was typed. Ctrl-C cancels it.
func (s *session) entry(ctx context.Context, typed string, interrupts <-chan os.Signal) error {
	select {
	case <-interrupts: // came before
	default:
	}
	ctx, cancel := context.WithCancel(ctx)
	done, watched := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-interrupts:
			cancel()
		case <-done:
		}
	}()
	err := s.typed(ctx, strings.TrimSpace(typed))
	if ctx.Err() != nil && err != nil {
		err = errors.New("cancelled")
	}
	close(done)
	<-watched
	cancel()
	s.report(err)
	return err
}

// typed runs an entry: a command, words that people try, or statements.
func (s *session) typed(ctx context.Context, entry string) error {
	switch strings.ToLower(strings.TrimRight(entry, "; ")) {
	case "":
		return nil
	case "quit", "exit":
		return errQuit
	case "help":
		return s.commands(ctx, "")
	}
	if strings.HasPrefix(entry, `\`) {
		return s.command(ctx, entry)
	}
	if sql, ok := strings.CutSuffix(entry, `\gx`); ok && between(sql) {
		expand := s.expand
		s.expand = "on"
		defer func() { s.expand = expand }()
		entry = sql
	}
	if query, ok := subscription(entry); ok && s.Live != nil {
		return s.live(ctx, query)
	}
	return s.script(ctx, entry)
}

// subscription returns the query of SUBSCRIBE TO SELECT ...
func subscription(entry string) (string, bool) {
	statements, _ := split(entry)
	if len(statements) != 1 {
		return "", false
	}
	words := strings.Fields(statements[0].text)
	if len(words) < 3 || !strings.EqualFold(words[0], "SUBSCRIBE") || !strings.EqualFold(words[1], "TO") {
		return "", false
	}
	_, rest, _ := strings.Cut(statements[0].text, words[1])
	return strings.TrimSpace(rest), true
}

// complete reports whether Enter sends an entry instead of beginning a new line.
func complete(entry string) bool {
	entry = strings.TrimSpace(entry)
	switch strings.ToLower(entry) {
	case "quit", "exit", "help":
		return true
	}
	_, lacks := split(entry)
	sql, goes := strings.CutSuffix(entry, `\gx`)
	return lacks == nothing || strings.HasPrefix(entry, `\`) || goes && between(sql)
}

// editor returns the line editor, which reads ~/.inputrc too.
func (s *session) editor(h *history) *readline.Shell {
	rl := readline.NewShell(inputrc.WithApp("kalam"))
	acceptUnicode(rl)
	for _, keymap := range []string{"emacs", "vi-insert"} {
		for _, key := range []string{`\M-[A`, `\M-OA`} {
			_ = rl.Config.Bind(keymap, inputrc.Unescape(key), "up-line-or-history", false) // it never fails
		}
		for _, key := range []string{`\M-[B`, `\M-OB`} {
			_ = rl.Config.Bind(keymap, inputrc.Unescape(key), "down-line-or-history", false) // as above
		}
	}
	_ = rl.Config.Set("multiline-column", true) // as above
	_ = rl.Config.Set("menu-complete-display-prefix", true)
	_ = rl.Config.Set("completion-ignore-case", true)
	rl.Prompt.Primary(func() string { return s.prompt(nothing) })
	rl.Prompt.Secondary(func() string {
		entry := string(*rl.Line())
		_, lacks := split(entry[:strings.LastIndexByte(entry, '\n')+1])
		return s.prompt(lacks)
	})
	rl.AcceptMultiline = func(line []rune) bool { return complete(string(line)) }
	// The editor would wait for the terminal to report the cursor position after each key, and discard
	// the keys that arrive together with the report.
	_ = rl.Config.Set("cursor-position-probe", false)
	if s.coloured() {
		rl.SyntaxHighlighter = func(line []rune) string { return highlight(string(line)) }
	}
	rl.Completer = func(line []rune, cursor int) readline.Completions {
		s.names.refresh(s.server)
		before := string(line[:cursor])
		word, found := s.names.candidates(before, string(line[cursor:]), s.schema())
		if needQuote(word, found) {
			rl.Line().Insert(cursor-len([]rune(word)), '"')
			rl.Cursor().Inc()
			before = before[:len(before)-len(word)] + `"` + word
			word = `"` + word
		}
		return completions(before, word, found)
	}
	rl.History.Add("history", h)
	return rl
}

// needQuote reports whether a word only goes on with a quote in front of it. The editor adds to
// words, and does not change them.
func needQuote(word string, found []string) bool {
	return word != "" && len(found) > 0 && word[0] != '"' &&
		!slices.ContainsFunc(found, func(f string) bool { return f[0] != '"' })
}

// completions says how the last word of a text may go on. The editor replaces what stands behind the
// last space, which may be more than the word.
func completions(before, word string, found []string) readline.Completions {
	together := before[strings.LastIndexAny(before, " \t\n")+1:]
	if len(together) < len(word) {
		together = word // a name in quotes with a space
	}
	lead := strings.TrimSuffix(together, word)
	var all []readline.Completion
	for _, f := range found {
		all = append(all, readline.Completion{Value: lead + f, Display: f})
	}
	c := readline.CompleteRaw(all)
	c.PREFIX = together
	return c
}

// prompt returns the one of a line. It names the schema, if that is another than default.
func (s *session) prompt(lacks lack) string {
	name := "kalam"
	if s.schema() != "default" {
		name = terminal.Clean(s.schema())
	}
	return fmt.Sprintf("%s%c%s> ", name, lacks, s.sql.mark())
}

// editorInput is what the line editor reads. Its library documents that the variable may be
// replaced, but keeps it in an internal package.
//
//go:linkname editorInput github.com/reeflective/readline/internal/core.Stdin
var editorInput io.ReadCloser

// acceptUnicode makes the editor insert all characters as they are typed. By default it takes
// U+0080 to U+00FF for keys pressed with Meta, drops combining marks, and loses a character whose
// bytes arrive in two reads.
func acceptUnicode(rl *readline.Shell) {
	editorInput = wholeCharacters{os.Stdin}
	_ = rl.Config.Set("convert-meta", false) // it never fails
	insertASCII := rl.Keymap.Commands()["self-insert"]
	rl.Keymap.Register(map[string]func(){"self-insert": func() {
		keys := rl.Keys.Caller()
		if len(keys) == 0 || keys[len(keys)-1] < utf8.RuneSelf {
			insertASCII()
			return
		}
		rl.History.SkipSave()
		rl.Cursor().InsertAt(keys...)
	}})
}

// wholeCharacters is a terminal whose reads do not end within a UTF-8 sequence.
type wholeCharacters struct{ *os.File }

// Read implements io.Reader.
func (w wholeCharacters) Read(p []byte) (int, error) {
	n, err := w.File.Read(p[:max(len(p)-utf8.UTFMax, min(len(p), 1))])
	for err == nil && n < len(p) && endsWithinCharacter(p[:n]) {
		var more int
		more, err = w.File.Read(p[n : n+1])
		n += more
	}
	return n, err
}

func endsWithinCharacter(b []byte) bool {
	for i := len(b) - 1; i >= max(0, len(b)-utf8.UTFMax); i-- {
		if utf8.RuneStart(b[i]) {
			return !utf8.FullRune(b[i:])
		}
	}
	return false
}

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
