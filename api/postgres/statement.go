package postgres

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"weak"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// statement is one SQL statement. Its description is set once it is prepared.
type statement struct {
	sql     string
	prefix  string // what precedes sql in the client's text
	tag     string
	control string     // its parse.TransactionWord
	local   *pg.Node   // the tree of a statement about cursors or prepared statements
	inner   *statement // of DECLARE and PREPARE

	prepared *query.Prepared // may be nil

	timeout   time.Duration // of FETCH; 0: none
	hasParams bool
	declared  []uint32
	style     *pgvalue.Style // with which it was prepared
	description
	described bool
	basis     basis // of the description

	source  string // for pg_prepared_statements, like the next two
	created time.Time
	fromSQL bool
	bytes   int // counted against maxObjectBytes
}

// basis identifies the definitions and settings with which a statement was described.
type basis struct {
	catalog weak.Pointer[catalog.Catalog]
	changes int
}

// description is a sink for the types of a statement.
type description struct {
	params  []pgvalue.Type
	columns []query.Column
}

func (d *description) Begin(columns []query.Column) error { d.columns = columns; return nil }
func (d *description) Row([]datum.Value) error            { return nil }
func (d *description) End(s query.Summary) error          { d.params = s.PostgresParams; return nil }
func (d *description) Flush() error                       { return nil }

// split returns the statements of a text. An empty text is one empty statement.
func split(text string) ([]*statement, error) {
	pieces, err := parse.SplitVerbatim(text)
	if err != nil {
		return nil, splitError(text, pieces, err)
	}
	if len(pieces) == 0 {
		return []*statement{{}}, nil
	}
	all := make([]*statement, len(pieces))
	for i, p := range pieces {
		st := &statement{sql: p.Text(), prefix: text[:p.Start()], tag: commandTag(p.Text()), control: parse.TransactionWord(p), hasParams: p.Params() > 0}
		st.prepared = pgdriver.Prepare(p)
		if err = st.parseLocal(); err == nil && len(pieces) > 1 {
			err = st.checkSyntax()
		}
		if err != nil {
			return nil, after(st.prefix, err)
		}
		all[i] = st
	}
	return all, nil
}

// splitError locates an error in the statement after pieces.
func splitError(text string, pieces []parse.Piece, err error) error {
	if !utf8.ValidString(text) {
		return pgError("22021", `invalid byte sequence for encoding "UTF8"`)
	}
	end := 0
	if n := len(pieces); n > 0 {
		end = pieces[n-1].Start() + len(pieces[n-1].Text())
	}
	for t := range parse.TokensFrom(text, end) {
		if !t.IsSymbol(";") {
			return after(text[:t.Start], err)
		}
	}
	return err
}

func (st *statement) checkSyntax() (err error) {
	if st.inner != nil {
		return after(st.inner.prefix, st.inner.checkSyntax())
	}
	if st.local == nil && st.tag != "COPY" && st.sql != "" { // COPY can contain SUBSCRIBE
		_, err = pgsql.Parse(st.sql)
	}
	return err
}

// parseLocal parses the statements that the connection runs itself.
func (st *statement) parseLocal() (err error) {
	switch st.tag {
	case "DECLARE CURSOR":
		return st.parseAround("for", "SELECT", "SUBSCRIBE")
	case "PREPARE":
		return st.parseAround("as", "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE")
	case "FETCH":
		var sql string
		if sql, st.timeout, err = cutFetchTimeout(st.sql); err == nil {
			st.local, err = pgsql.Parse(sql)
		}
	case "MOVE", "CLOSE CURSOR", "DEALLOCATE", "EXECUTE": // EXECUTE AS has no tree
		st.local, err = pgsql.Parse(st.sql)
	}
	return err
}

// parseAround parses a statement in which another one, with one of the tags, follows a keyword.
func (st *statement) parseAround(keyword string, tags ...string) (err error) {
	at := parse.TokenAt(st.sql, findOuter(st.sql, keyword).End).Start
	inner := &statement{sql: st.sql[at:], prefix: st.sql[:at], tag: commandTag(st.sql[at:]), hasParams: st.hasParams}
	if !slices.Contains(tags, inner.tag) || inner.defines() {
		if _, err = pgsql.Parse(st.sql); err != nil {
			return err
		}
		return problem.New(problem.Unsupported, "this form of %s is not supported", st.tag)
	}
	if pieces, _ := parse.SplitVerbatim(inner.sql); len(pieces) == 1 {
		inner.prepared = pgdriver.Prepare(pieces[0])
	}
	st.inner = inner
	st.local, err = pgsql.Parse(inner.prefix + " SELECT")
	return err
}

// defines reports whether a statement with the tag SELECT creates a table.
func (st *statement) defines() bool {
	return st.tag == "SELECT" && (parse.TokenAt(st.sql, 0).Is("create") || findOuter(st.sql, "into").Kind != parse.TokenEnd)
}

// isUtility reports whether st has neither parameters nor rows. As in PostgreSQL, the names in such a
// statement need not exist until it runs.
func (st *statement) isUtility() bool {
	switch verb, object, _ := strings.Cut(st.tag, " "); verb {
	case "", "COPY":
		return true
	case "CREATE", "ALTER", "DROP", "GRANT", "REVOKE", "COMMENT", "TRUNCATE", "LOCK", "SET", "RESET", "DISCARD", "VACUUM", "ANALYZE", "REFRESH", "LISTEN", "UNLISTEN", "NOTIFY":
		return !st.hasParams && object != "TOKEN" && object != "CONSUMER GROUP"
	}
	return st.control != ""
}

// standsAlone reports whether st does not begin the implicit transaction of a pipeline.
func (st *statement) standsAlone() bool {
	switch st.tag {
	case "", "DECLARE CURSOR", "VACUUM", "DISCARD ALL", "SUBSCRIBE", "TAKE", "FLUSH", "COMPACT", "REPAIR", "UNDROP", "UNDROP ROWS", "PURGE", "KILL", "CLEAR", "STORAGE", "CREATE TOKEN":
		return true
	case "CREATE INDEX", "DROP INDEX":
		return findOuter(st.sql, "concurrently").Is("concurrently")
	}
	_, noun, _ := strings.Cut(strings.ToLower(st.tag), " ")
	return st.controlsBlock() || slices.Contains(parse.ConnectorNouns, noun)
}

// controlsBlock reports whether st begins or ends a transaction or a savepoint.
func (st *statement) controlsBlock() bool {
	return st.control != "" && st.control != parse.SetModesWord && st.control != parse.SetConstraintsWord
}

func (st *statement) request(params []datum.Value) query.Request {
	r := query.Request{SQL: st.sql, Params: params, ParamTypes: st.declared, LiteralStyle: st.style}
	if st.tag != "SUBSCRIBE" { // the engine gets only its query
		r.Prepared = st.prepared
	}
	return r
}

// prepare describes st, or checks that its description still holds.
func (st *statement) prepare(ctx context.Context, c *conn) error {
	now := basis{weak.Make(c.server.Engine.Materializer.Catalog()), c.block.changes}
	if st.described && st.local == nil && (st.basis == now || st.isUtility()) {
		return nil
	}
	d, err := st.describe(ctx, c)
	if err == nil {
		d.params, err = withDeclared(d.params, st.declared)
	}
	if err != nil {
		return err
	}
	if st.described && st.local == nil && !sameColumns(d.columns, st.columns) {
		return errResultChanged
	}
	if st.described && !slices.Equal(oidsOf(d.params), oidsOf(st.params)) { // the client relies on the old ones
		d.params, st.declared = st.params, oidsOf(st.params)
	}
	if !st.described && !st.isUtility() {
		st.style = new(c.session.Style())
	}
	st.description, st.described, st.basis = d, true, now
	return nil
}

func (st *statement) describe(ctx context.Context, c *conn) (d description, err error) {
	r := query.Request{SQL: st.sql, ParamTypes: st.declared, Describe: true}
	switch {
	case st.local != nil:
		return commands{c}.describe(ctx, st)
	case st.control != "":
	case st.isUtility():
		err = st.checkSyntax()
	case st.tag == "SUBSCRIBE":
		err = c.subscribe(ctx, r, &d)
	default:
		r.Prepared = st.prepared
		err = c.run(ctx, r, &d)
	}
	return d, err
}

// withDeclared applies the client's parameter types, which Kalam's own statements ignore.
func withDeclared(params []pgvalue.Type, declared []uint32) ([]pgvalue.Type, error) {
	params = append(slices.Clone(params), make([]pgvalue.Type, max(0, len(declared)-len(params)))...)
	for i, oid := range declared {
		if t := pgvalue.Builtin(oid); t.OID != 0 && !t.IsKeyed() && oid != pgvalue.Unknown && oid != params[i].OID {
			params[i] = t
		}
		if params[i].OID == 0 {
			return nil, pgError("42P18", "could not determine data type of parameter $%d", i+1)
		}
	}
	return params, nil
}

func oidsOf(types []pgvalue.Type) []uint32 {
	oids := make([]uint32, len(types))
	for i := range types {
		oids[i] = types[i].OID
	}
	return oids
}

func sameColumns(a, b []query.Column) bool {
	return slices.EqualFunc(a, b, func(a, b query.Column) bool {
		x, y := a.Postgres, b.Postgres
		return x == y || x.Name == y.Name && x.Type.OID == y.Type.OID && x.Type.Modifier() == y.Type.Modifier()
	})
}
