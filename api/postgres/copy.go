package postgres

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/api/postgres/copyformat"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
)

// copy runs COPY and returns the number of rows.
func (c *conn) copy(ctx context.Context, sql string) (int64, error) {
	st, err := parseCopy(sql)
	if err != nil {
		return 0, err
	}
	out := &copyOut{conn: c, format: st.Format}
	switch {
	case st.from:
		return (&copyIn{conn: c, copyStatement: st, done: make(chan struct{})}).run(ctx, sql)
	case st.live:
		defer c.session.Busy(ctx)()
		defer c.session.ListSubscription(sql)()
		err = after(st.prefix, c.subscribe(ctx, query.Request{SQL: st.query}, out))
	case st.query != "":
		if !parse.TokenAt(st.query, 0).Is("select") { // a write must be undone if its rows cannot be sent
			if err := c.begin(ctx); err != nil {
				return 0, err
			}
		}
		err = after(st.prefix, c.run(ctx, query.Request{SQL: st.query}, out))
	default:
		err = withoutPosition(c.run(ctx, query.Request{SQL: sql, Task: st.table}, out))
	}
	return out.rows, err
}

// copyResponse returns the message that begins the data in either direction.
func copyResponse(f *copyformat.Format, columns int) *pgproto3.CopyInResponse {
	var code byte
	if f.Binary {
		code = pgproto3.BinaryFormat
	}
	return &pgproto3.CopyInResponse{OverallFormat: code, ColumnFormatCodes: slices.Repeat([]uint16{uint16(code)}, columns)}
}

// copyIn runs COPY FROM.
type copyIn struct {
	copyStatement
	conn   *conn
	reader *copyformat.Reader
	memory copyMemory
	done   chan struct{}
}

func (in *copyIn) run(ctx context.Context, sql string) (int64, error) {
	defer close(in.done)
	s := in.conn.session
	in.conn.memory.free()
	defer in.conn.memory.free()
	if s.Status() == query.Idle {
		in.memory = copyMemory{input: in.conn.memory.input, steps: in.Steps || !in.Atomic && s.CopiesInSteps()}
	}
	task, out := &pgdriver.CopyFrom{Table: in.table, Steps: in.Steps, Atomic: in.Atomic, Open: in.open}, &rowWriter{conn: in.conn}
	err := withoutPosition(in.conn.run(ctx, query.Request{SQL: sql, Task: task}, out))
	if task.Failure == nil {
		return out.count, err
	}
	where := "COPY " + in.table.Name
	if task.Failure.Line > 0 {
		where += fmt.Sprint(", line ", task.Failure.Line)
	}
	if in.reader.Column != "" && task.Failure.Line == in.reader.Line {
		where += ", column " + in.reader.Column
	}
	if task.Failure.Kept > 0 {
		where += fmt.Sprintf("; the first %d rows were committed", task.Failure.Kept)
	}
	return 0, &contextError{err, where}
}

func (in *copyIn) open(ctx context.Context, columns []pgvalue.Column) (_ write.Source, err error) {
	c := in.conn
	data := &copyData{receive: func() (byte, []byte, error) { return c.receive(ctx) }}
	if in.reader, err = in.NewReader(data, columns, c.session.Style()); err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, in.endIfStalled)
	c.send(copyResponse(in.Format, len(columns)))
	waiting := c.withLocks(ctx)
	return func() ([]datum.Value, int64, error) {
		before := data.read
		values, err := in.reader.Read()
		if err == nil {
			err = in.memory.add(waiting, data.read-before)
		}
		return values, in.reader.Line, err
	}, c.flush()
}

// endIfStalled runs after a timeout or cancellation, which the statement notices only with the client's
// next message. Until then it may hold locks.
func (in *copyIn) endIfStalled() {
	select {
	case <-in.done:
	case <-time.After(in.conn.server.ClientTimeout):
		in.conn.terminate(problem.New(problem.Timeout, "terminating connection because a canceled COPY is still waiting for data"))
	}
}

// contextError adds the CONTEXT field to an error.
type contextError struct {
	error
	where string
}

func (e *contextError) Unwrap() error { return e.error }

// copyData reads the contents of CopyData messages. Only CopyDone gives io.EOF.
type copyData struct {
	receive func() (kind byte, body []byte, err error)
	rest    []byte
	read    int // bytes so far
	err     error
}

func (d *copyData) Read(p []byte) (int, error) {
	for len(d.rest) == 0 && d.err == nil {
		switch kind, body, err := d.receive(); {
		case err != nil:
			d.err = err
		case kind == 'd':
			d.rest = body
		case kind == 'c':
			d.err = io.EOF
		case kind == 'f':
			d.err = pgError("57014", "COPY from stdin failed: %.1000s", strings.TrimSuffix(string(body), "\x00"))
		case kind != 'H' && kind != 'S':
			d.err = violation("unexpected message type 0x%02X during COPY from stdin", kind)
		}
	}
	n := copy(p, d.rest)
	d.rest, d.read = d.rest[n:], d.read+n
	return n, d.err
}

// copyOut is the stream of COPY TO. It sends one message for each row.
type copyOut struct {
	conn   *conn
	format *copyformat.Format
	writer *copyformat.Writer
	rows   int64
}

func (o *copyOut) Begin(result []query.Column) (err error) {
	columns := make([]pgvalue.Column, len(result))
	for i, c := range result {
		columns[i] = *c.Postgres
	}
	if o.writer, err = o.format.NewWriter(columns, o.conn.session.Style()); err != nil {
		return err
	}
	o.conn.send((*pgproto3.CopyOutResponse)(copyResponse(o.format, len(columns))))
	header, err := o.writer.Header()
	if header != nil && err == nil {
		o.conn.send(&pgproto3.CopyData{Data: header})
	}
	return err
}

func (o *copyOut) Row(values []datum.Value) error {
	start := len(o.conn.out) + 1
	b, err := o.writer.AppendRow(append(o.conn.out, 'd', 0, 0, 0, 0), values)
	if err != nil {
		return err
	}
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start))
	o.conn.out = b
	o.rows++
	return o.conn.flushIfFull()
}

func (o *copyOut) Flush() error { return o.conn.flush() }

func (o *copyOut) End(s query.Summary) error {
	for _, text := range s.Warnings {
		o.conn.notice(text)
	}
	if trailer := o.writer.Trailer(); trailer != nil {
		o.conn.send(&pgproto3.CopyData{Data: trailer})
	}
	o.conn.sendEmpty('c')
	return o.conn.flush()
}

// copyStatement is a parsed COPY.
type copyStatement struct {
	*copyformat.Format
	from, live    bool
	table         pgdriver.CopyTable
	prefix, query string // the query instead of a table, and the text before it
}

func parseCopy(sql string) (st copyStatement, err error) {
	if open := parse.TokenAt(sql, parse.TokenAt(sql, 0).End); open.IsSymbol("(") {
		end := closing(sql, open).Start
		st.prefix, st.query = sql[:open.End], sql[open.End:end]
		if st.live = parse.TokenAt(st.query, 0).Is("subscribe"); st.live { // PostgreSQL's grammar lacks it
			sql = st.prefix + "SELECT" + strings.Repeat(" ", utf8.RuneCountInString(st.query)-len("SELECT")) + sql[end:]
		}
	}
	tree, err := pgsql.Parse(sql)
	if err != nil {
		return st, err
	}
	s := tree.GetCopyStmt()
	if err := checkCopy(s); err != nil {
		return st, err
	}
	st.from = s.IsFrom
	st.table = pgdriver.CopyTable{Schema: s.Relation.GetSchemaname(), Name: s.Relation.GetRelname(), Columns: columnNames(s.Attlist)}
	st.Format, err = copyformat.New(copyOptions(s.Options), s.IsFrom)
	return st, err
}

func checkCopy(s *pg.CopyStmt) error {
	q := s.Query
	returned := len(q.GetInsertStmt().GetReturningList()) + len(q.GetUpdateStmt().GetReturningList()) + len(q.GetDeleteStmt().GetReturningList())
	switch database := s.Relation.GetCatalogname(); {
	case s.Filename != "" || s.IsProgram:
		return pgError("0A000", "COPY cannot use files or programs on the server").WithHint(`use STDIN or STDOUT, as psql's \copy does`)
	case s.WhereClause != nil:
		return pgError("0A000", "COPY FROM with WHERE is not supported").WithHint("copy into another table, and use INSERT ... SELECT")
	case database != "" && database != pgcatalog.Database:
		return pgError("0A000", "a reference to another database is not supported")
	case q.GetSelectStmt().GetIntoClause() != nil:
		return pgError("0A000", "COPY (SELECT INTO) is not supported")
	case q != nil && q.GetSelectStmt() == nil && returned == 0:
		return pgError("0A000", "COPY query must have a RETURNING clause")
	}
	return nil
}

// closing returns the parenthesis that matches open, or the end of sql.
func closing(sql string, open parse.Token) parse.Token {
	depth := 0
	for t := range parse.TokensFrom(sql, open.Start) {
		if t.IsSymbol("(") {
			depth++
		} else if t.IsSymbol(")") {
			if depth--; depth == 0 {
				return t
			}
		}
	}
	return parse.Token{Start: len(sql), End: len(sql)}
}

func columnNames(nodes []*pg.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.GetString_().GetSval())
	}
	return names
}

func copyOptions(nodes []*pg.Node) (options []copyformat.Option) {
	for _, n := range nodes {
		arg := n.GetDefElem().GetArg()
		o := copyformat.Option{Name: n.GetDefElem().GetDefname(), Columns: columnNames(arg.GetList().GetItems())}
		switch {
		case arg == nil || arg.GetBoolean().GetBoolval():
			o.Value = "true"
		case arg.GetAStar() != nil:
			o.Value = "*"
		case arg.GetInteger() != nil:
			o.Value = strconv.Itoa(int(arg.GetInteger().GetIval()))
		case arg.GetFloat() != nil:
			o.Value = arg.GetFloat().GetFval()
		case arg.GetTypeName() != nil:
			o.Value = strings.Join(columnNames(arg.GetTypeName().GetNames()), ".")
		default:
			o.Value = arg.GetString_().GetSval()
		}
		options = append(options, o)
	}
	return options
}

// cutOptions removes WITH (name = value, ...) from the end of SUBSCRIBE or FETCH.
func cutOptions(sql string) (rest string, options []copyformat.Option, err error) {
	for t := range parse.Tokens(sql) {
		if !t.Is("with") || !parse.TokenAt(sql, t.End).IsSymbol("(") {
			continue
		}
		tree, err := pgsql.Parse("CREATE PUBLICATION p " + sql[t.Start:]) // a statement that ends with the same clause
		return sql[:t.Start], copyOptions(tree.GetCreatePublicationStmt().GetOptions()), withoutPosition(err)
	}
	return sql, nil, nil
}
