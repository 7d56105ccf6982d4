package shell

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/cmd/internal/reach"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// Script runs texts one after the other, until one fails. Each is a request, so that it ends where
// its first error is.
func Script(ctx context.Context, o Options, texts []string) error {
	for _, t := range texts {
		if err := checkEncoding(t); err != nil {
			return err
		}
	}
	s, err := newSession(o)
	if err != nil {
		return err
	}
	for _, t := range texts {
		if err := s.script(ctx, t); errors.Is(err, errQuit) {
			break
		} else if err != nil {
			_ = s.sql.close(ctx, s.server) // err is the reason for the rollback
			return s.told(err)
		}
	}
	return errors.Join(s.sql.close(ctx, s.server), s.output(ctx, ""))
}

// told reports what a server has refused, and returns ErrFailed for it. Other errors are the
// caller's to tell.
func (s *session) told(err error) error {
	if _, refused := errors.AsType[*RefusedError](err); !refused {
		return err
	}
	s.report(err)
	return ErrFailed
}

// script runs a text. Backslash commands stand on lines of their own between statements. A
// byte-order mark at the beginning is ignored.
func (s *session) script(ctx context.Context, sql string) error {
	if err := checkEncoding(sql); err != nil {
		return err
	}
	part, commands := "", 0
	flush := func() error {
		statements, _ := split(part)
		text := part
		part = ""
		if len(statements) == 0 && (commands > 0 || s.depth > 0 || s.person) {
			return nil // an empty text alone is refused, by the server
		}
		return s.run(ctx, text)
	}
	for line := range strings.Lines(strings.TrimPrefix(sql, "\uFEFF")) {
		if !strings.HasPrefix(line, `\`) || !between(part) {
			part += line
			continue
		}
		commands++
		if err := flush(); err != nil {
			return err
		}
		if err := s.command(ctx, line); err != nil {
			return err
		}
	}
	return flush()
}

// between reports whether a text ends outside of texts, names and comments, where SQL has no
// backslash.
func between(sql string) bool {
	_, lacks := split(sql)
	return lacks == nothing || lacks == semicolon
}

// report prints an error of the session's own, if it is one.
func (s *session) report(err error) {
	if err == nil || errors.Is(err, ErrFailed) || errors.Is(err, errQuit) {
		return
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		printError(s.Err, &refused.Reply, "", s.coloured(), false)
		return
	}
	if away, ok := errors.AsType[*reach.Error](err); ok {
		err = away // without what was about to be done
	}
	label := "error:"
	if s.coloured() {
		label = red + label + plain
	}
	fmt.Fprintln(s.Err, label, terminal.Clean(err.Error()))
}

// checkEncoding refuses a script that is not UTF-8, since JSON would replace its invalid bytes.
func checkEncoding(sql string) error {
	if strings.HasPrefix(sql, "\xff\xfe") || strings.HasPrefix(sql, "\xfe\xff") ||
		len(sql) > 3 && (sql[0] == 0 && sql[2] == 0 || sql[1] == 0 && sql[3] == 0) {
		return errors.New("the script is UTF-16: save it as UTF-8")
	}
	number := 0
	for line := range strings.Lines(sql) {
		if number++; !utf8.ValidString(line) {
			return fmt.Errorf("line %d of the SQL text is not valid UTF-8: convert it from its encoding, such as windows-1252", number)
		}
	}
	return nil
}
