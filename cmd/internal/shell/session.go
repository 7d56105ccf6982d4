package shell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/term"

	"kalamlog.dev/kalam/api/wire"
)

// ErrFailed ends a script of which a part has failed. The reason has been printed.
var ErrFailed = errors.New("a statement has failed")

// The formats of results.
const (
	Table    = "table"
	Vertical = "vertical"
	JSON     = "json" // the server's reply
	NDJSON   = "ndjson"
	CSV      = "csv"
)

// Formats are the names of all formats.
var Formats = []string{Table, Vertical, JSON, NDJSON, CSV}

// Options say whom a session talks to, and how.
type Options struct {
	// Connect returns the server at an address, or the one that was asked for first if it is "".
	Connect func(address string) (*Server, error)
	Request wire.SQLRequest // what every request has beside its text
	Key     string          // idempotency key of the first request; others add their number
	Format  string
	Live    func(context.Context, LiveQuery) error // shows a live query until its context ends

	In       io.Reader
	Out, Err io.Writer
}

// LiveQuery is a live query that is shown at a terminal.
type LiveQuery struct {
	Server  *Server
	Request wire.SubscribeRequest
	Out     io.Writer
	Size    func() (columns, rows int) // of the terminal, now
}

// session is what commands change.
type session struct {
	Options
	server   *Server
	sql      sqlSession
	person   bool           // somebody types
	screen   *os.File       // the terminal that results go to; nil: none
	to       io.WriteCloser // what \o names; nil: nothing
	expand   string         // \x: on, off or auto
	timing   bool
	rolling  bool // results follow one another without a pager, which would wait
	requests int
	last     string   // the statements that ran last
	names    *catalog // for completion
	history  *history // of a person
	depth    int      // of files that run files
}

func newSession(o Options) (*session, error) {
	s := &session{Options: o, expand: "off", names: &catalog{}}
	if f, ok := o.Out.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		s.screen = f
	}
	var err error
	s.server, err = o.Connect("")
	return s, err
}

// coloured reports whether output has colours.
func (s *session) coloured() bool {
	return s.screen != nil && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// size returns that of the terminal.
func (s *session) size() (columns, rows int) {
	if s.screen != nil {
		if columns, rows, err := term.GetSize(int(s.screen.Fd())); err == nil && columns > 0 && rows > 0 {
			return columns, rows
		}
	}
	return 80, 24
}

// show gives results a place to go: the file of \o, the terminal, through a pager if somebody
// types, or standard output as it is. It is no error that somebody has seen enough and ends the
// program that reads them.
func (s *session) show(write func(io.Writer, look) error) error {
	err := s.place(write)
	if errors.Is(err, syscall.EPIPE) {
		return nil
	}
	return err
}

func (s *session) place(write func(io.Writer, look) error) error {
	switch {
	case s.to != nil:
		return write(s.to, look{})
	case s.screen == nil:
		return write(s.Out, look{})
	}
	columns, rows := s.size()
	l := look{colour: s.coloured(), terminal: true}
	if !s.person {
		return write(s.screen, l)
	}
	l.width = columns
	if s.rolling {
		return write(s.screen, l)
	}
	p := &pager{terminal: s.screen, rows: rows, command: pagerCommand()}
	err := write(p, l)
	if closed := p.Close(); err == nil {
		err = closed
	}
	return err
}

// run sends statements and shows their results. An error that the server tells is printed, and
// ErrFailed returned.
func (s *session) run(ctx context.Context, sql string) error {
	s.last = sql
	request, key := s.Request, s.Key
	request.SQL = sql
	s.requests++
	if key != "" && s.requests > 1 {
		key = fmt.Sprintf("%s-%d", key, s.requests)
	}
	s.names.stale()
	return s.sql.run(ctx, s.server, sql, func(id string) error {
		request.Session = id
		return s.send(ctx, key, &request)
	})
}

func (s *session) send(ctx context.Context, key string, request *wire.SQLRequest) error {
	accept := mediaJSON
	switch s.Format {
	case CSV:
		accept = mediaCSV
	case NDJSON:
		accept = mediaNDJSON
	}
	began := time.Now()
	reply, err := s.server.post(ctx, accept, key, request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	s.sql.observe(reply)
	if accept != mediaJSON && reply.StatusCode < http.StatusMultipleChoices {
		if err := s.stream(reply.Body); err != nil {
			return err
		}
		PrintWarnings(s.Err, reply)
		return nil
	}
	var fault *wire.Error
	if s.Format == JSON {
		fault, err = s.verbatim(reply.Body)
	} else {
		fault, err = s.receive(reply.Body, request.SQL, began)
	}
	if err != nil || fault == nil {
		return err
	}
	if accept != mediaJSON && strings.HasPrefix(fault.Hint, "accept "+mediaJSON) { // advice for HTTP clients
		fault.Hint = "give each query its own -c, or use the format table or json"
		if s.person {
			fault.Hint = `enter one query at a time, or use \format table`
		}
	}
	s.complain(fault, request.SQL)
	return ErrFailed
}

// verbatim shows a reply as it is, and returns the error that it has.
func (s *session) verbatim(body io.Reader) (*wire.Error, error) {
	raw, answer, err := decode(body)
	if err != nil {
		return nil, err
	}
	return answer.Error, s.show(func(out io.Writer, l look) error {
		if s.person {
			return indent(out, raw)
		}
		_, err := l.safe(out).Write(raw)
		return err
	})
}

// stream copies a result that comes as text.
func (s *session) stream(body io.Reader) error {
	fault := &lastLine{}
	err := s.show(func(out io.Writer, l look) error {
		out = l.safe(out)
		if s.Format == CSV {
			out = &unixLines{out: out}
		} else {
			body = io.TeeReader(body, fault)
		}
		_, err := io.Copy(out, body)
		return err
	})
	if err != nil {
		return fmt.Errorf("the result ended early: %w", err)
	}
	var reply wire.ErrorReply
	if json.Unmarshal(fault.line, &reply) == nil && reply.Error.Code != "" && reply.Error.SQLState != "" {
		s.complain(&reply.Error, "")
		return ErrFailed
	}
	return nil
}

func (s *session) complain(e *wire.Error, sql string) {
	printError(s.Err, e, sql, s.coloured(), !s.person)
}

// lastLine keeps the last line of what is written to it, which tells whether a stream has failed.
type lastLine struct{ line []byte }

// longestFault is how many bytes the line of an error has at most; longer lines are rows.
const longestFault = 64 << 10

// Write implements io.Writer.
func (l *lastLine) Write(p []byte) (int, error) {
	for _, c := range p {
		if n := len(l.line); n > 0 && l.line[n-1] == '\n' {
			l.line = l.line[:0]
		}
		if len(l.line) <= longestFault {
			l.line = append(l.line, c)
		}
	}
	return len(p), nil
}

// writes are the statements that tell how many rows they changed, even if there were none.
var writes = []string{"INSERT", "UPDATE", "DELETE", "MERGE", "WITH"}

// footer is the line below a result.
type footer struct {
	statement string // "" if it is not known
	rows      int64
	columns   int
	position  string
	took      time.Duration // 0: not told
}

func (f footer) String() string {
	var parts []string
	verb := ""
	if f.columns == 0 && f.statement != "" {
		verb = verbOf(f.statement)
	}
	if verb == "" || f.rows > 0 || slices.Contains(writes, verb) {
		unit := "rows"
		if f.rows == 1 {
			unit = "row"
		}
		parts = append(parts, fmt.Sprintf("%d %s", f.rows, unit))
	}
	if f.position != "" {
		parts = append(parts, "position "+f.position)
	}
	if f.took > 0 {
		parts = append(parts, readable(f.took))
	}
	about := "(" + strings.Join(parts, ", ") + ")"
	switch {
	case verb == "":
		return about
	case len(parts) == 0:
		return verb
	}
	return verb + " " + about
}

// readable writes a duration with three digits.
func readable(d time.Duration) string {
	for unit := time.Duration(1); ; unit *= 10 {
		if d/unit < 1000 {
			return d.Round(unit).String()
		}
	}
}

// verbOf names a statement as PostgreSQL does: CREATE TABLE, INSERT.
func verbOf(statement string) string {
	var words []string
	for _, t := range scan(statement) {
		switch {
		case t.kind == space || t.kind == comment || t.is("OR", "REPLACE", "UNIQUE"):
			continue
		case t.kind != word:
			return strings.Join(words, " ")
		}
		words = append(words, strings.ToUpper(t.text))
		if len(words) >= 2 && !t.is("MATERIALIZED") || slices.Contains(writes, words[0]) || t.is("TRUNCATE", "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "SET", "RESET", "PREPARE", "DEALLOCATE") {
			break
		}
	}
	return strings.Join(words, " ")
}
