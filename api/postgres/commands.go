package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// commands runs the SQL statements about cursors and prepared statements.
type commands struct{ *conn }

// describe describes such a statement. A missing cursor or statement is reported when it runs.
func (x commands) describe(ctx context.Context, st *statement) (d description, err error) {
	switch n := st.local.Node.(type) {
	case *pg.Node_DeclareCursorStmt:
		st.inner.declared = st.declared
		d, err = st.inner.describe(ctx, x.conn)
		return description{params: d.params}, after(st.inner.prefix, err)
	case *pg.Node_FetchStmt:
		err = x.adopt(n.FetchStmt.Portalname)
		if p := x.objects.portals[n.FetchStmt.Portalname]; p != nil && !n.FetchStmt.Ismove {
			d.columns = p.columns
		}
	case *pg.Node_ExecuteStmt:
		if target := x.objects.statements[n.ExecuteStmt.Name]; target != nil {
			d.columns = target.columns
		}
	}
	return d, err
}

func (x commands) execute(ctx context.Context, st *statement, params []datum.Value, out *rowWriter) (o outcome, err error) {
	defer x.session.Busy(ctx)()
	if x.session.Status() == query.Failed {
		return o, errAborted
	}
	o.tag = st.tag
	switch n := st.local.Node.(type) {
	case *pg.Node_DeclareCursorStmt:
		err = x.declare(ctx, st, params)
	case *pg.Node_FetchStmt:
		o.rows, err = x.fetch(ctx, n.FetchStmt, st.timeout, out)
	case *pg.Node_ClosePortalStmt:
		o.tag, err = x.close(n.ClosePortalStmt.Portalname)
	case *pg.Node_PrepareStmt:
		err = x.prepare(ctx, st)
	case *pg.Node_ExecuteStmt:
		o, err = x.executePrepared(ctx, st, out)
		err = withoutPosition(err)
	case *pg.Node_DeallocateStmt:
		o.tag, err = x.deallocate(n.DeallocateStmt.Name)
	}
	return o, err
}

// detached returns a copy of st.inner that does not keep the rest of its message in memory.
func (st *statement) detached() *statement {
	inner, at := *st.inner, len(st.inner.prefix)
	inner.source = strings.Clone(st.sql)
	inner.prefix, inner.sql, inner.tag = inner.source[:at], inner.source[at:], strings.Clone(inner.tag)
	return &inner
}

func (x commands) declare(ctx context.Context, st *statement, params []datum.Value) error {
	d := st.local.GetDeclareCursorStmt()
	if d.Options&cursorScroll != 0 && d.Options&cursorNoScroll != 0 {
		return pgError("42P11", "cannot specify both SCROLL and NO SCROLL")
	}
	if d.Options&cursorHold == 0 && x.session.Status() == query.Idle {
		return problem.New(problem.NoTransaction, "DECLARE CURSOR can only be used in transaction blocks").WithHint("run BEGIN first, or declare it WITH HOLD")
	}
	p := &portal{statement: st.detached(), params: params, options: d.Options, created: x.server.Engine.Clock.Now(), bytes: len(st.sql)}
	if d.Options&cursorBinary != 0 {
		p.formats = formats{pgproto3.BinaryFormat}
	}
	if err := x.objects.addPortal(d.Portalname, p); err != nil {
		return err
	}
	err := p.open(ctx, x.conn)
	if p.params = nil; err != nil {
		x.objects.closePortal(d.Portalname)
	}
	return after(st.inner.prefix, err)
}

func (x commands) fetch(ctx context.Context, f *pg.FetchStmt, timeout time.Duration, out *rowWriter) (int64, error) {
	p, err := x.findPortal(f.Portalname, "cursor")
	if err != nil {
		return 0, err
	}
	if !out.announced && p.options&cursorBinary != 0 { // the formats of Bind take precedence
		out.formats = p.formats
	}
	if p.feed != nil && timeout > 0 {
		p.feed.deadline = in(timeout)
		defer func() { p.feed.deadline = time.Time{} }()
	}
	n, err := p.fetch(ctx, f, out)
	return n, withoutPosition(err)
}

func (x commands) close(name string) (tag string, err error) {
	if name == "" {
		x.objects.closePortals(anyPortal)
		return "CLOSE CURSOR ALL", nil
	}
	_, err = x.findPortal(name, "cursor")
	x.objects.closePortal(name)
	return "CLOSE CURSOR", err
}

func (x commands) deallocate(name string) (tag string, err error) {
	if name == "" {
		x.objects.closeStatements()
		return "DEALLOCATE ALL", nil
	}
	_, err = x.objects.statement(name)
	x.objects.closeStatement(name)
	return "DEALLOCATE", err
}

func (x commands) prepare(ctx context.Context, st *statement) error {
	target := st.detached()
	target.fromSQL, target.created = true, x.server.Engine.Clock.Now()
	if types := listIn(target.prefix); len(types) > 0 {
		for i, name := range types {
			types[i] = fmt.Sprintf("CAST($%d AS %s)", i+1, name)
		}
		var d description
		if err := x.run(ctx, query.Request{SQL: "SELECT " + strings.Join(types, ", "), Describe: true}, &d); err != nil {
			return withoutPosition(err)
		}
		target.declared = oidsOf(d.params)
	}
	if err := target.prepare(ctx, x.conn); err != nil {
		return after(target.prefix, err)
	}
	return x.objects.addStatement(st.local.GetPrepareStmt().Name, target)
}

func (x commands) executePrepared(ctx context.Context, st *statement, out *rowWriter) (o outcome, err error) {
	name, arguments := st.local.GetExecuteStmt().Name, listIn(st.sql)
	target, err := x.objects.statement(name)
	switch {
	case err != nil:
		return o, err
	case target.tag == "EXECUTE":
		return o, problem.New(problem.Unsupported, "EXECUTE cannot run another EXECUTE")
	case len(arguments) != len(target.params):
		return o, problem.New(problem.SyntaxError, "wrong number of parameters for prepared statement %q", name)
	}
	if err := target.prepare(ctx, x.conn); err != nil {
		return o, err
	}
	params, err := x.evaluate(ctx, arguments, target.params)
	if err != nil {
		return o, err
	}
	return x.conn.execute(ctx, target, params, out)
}

// evaluate computes the arguments of EXECUTE.
func (x commands) evaluate(ctx context.Context, arguments []string, types []pgvalue.Type) (values []datum.Value, err error) {
	if len(arguments) == 0 {
		return nil, nil
	}
	for i, t := range types {
		name := t.Definition().Name
		if t.Held.BaseEnum() != nil { // which may be outside the search path; the engine converts the text
			name = "text"
		}
		arguments[i] = "CAST(" + arguments[i] + ` AS "` + name + `")`
	}
	rows := 0
	err = x.run(ctx, query.Request{SQL: "SELECT " + strings.Join(arguments, ", ")}, result.Rows(func(row []datum.Value) (err error) {
		values, err = result.Keep(row)
		rows++
		return err
	}))
	if err == nil && rows != 1 {
		err = problem.New(problem.Unsupported, "set-returning functions are not allowed in EXECUTE parameters")
	}
	return values, err
}

// listIn returns the comma-separated items within the first parentheses of a valid statement.
func listIn(sql string) (items []string) {
	list := sql[findOuter(sql, "(").End:findOuter(sql, ")").Start]
	if list == "" {
		return nil
	}
	start := 0
	for t := range outerTokens(list) {
		if t.IsSymbol(",") {
			items, start = append(items, list[start:t.Start]), t.End
		}
	}
	return append(items, list[start:])
}
