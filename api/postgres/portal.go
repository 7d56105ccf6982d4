package postgres

import (
	"cmp"
	"context"
	"math"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// The options of a cursor, as PostgreSQL's parser reports them.
const (
	cursorBinary   = 0x01
	cursorScroll   = 0x02
	cursorNoScroll = 0x04
	cursorHold     = 0x20
)

// portal is a statement with its parameters, which Bind or DECLARE has created.
type portal struct {
	statement *statement
	params    []datum.Value
	columns   []query.Column
	formats   formats
	options   int32

	created time.Time
	serial  int   // its place in the order of creation
	bytes   int   // counted against maxObjectBytes
	memory  int64 // that it needs to run

	started, failed bool
	tag             string
	rows            spool // those that were not sent at once
	feed            *feed // replaces rows for SUBSCRIBE
	position        int64 // the current one of rows, from 1; 0 and rows.count+1 are the ends
}

func anyPortal(*portal) bool { return true }

func (p *portal) close() {
	if p.rows.close(); p.feed != nil {
		p.feed.close()
	}
}

var (
	errCannotRun   = problem.New(problem.WrongState, "the portal cannot be run")
	errForwardOnly = problem.New(problem.WrongState, "cursor can only scan forward").WithHint("declare it with SCROLL")
	errEnoughRows  = problem.New(problem.Cancelled, "the client needs no more rows").WithReason(enoughRows)
	// errChangedMeanwhile replaces errResultChanged, after which drivers would repeat the statement.
	errChangedMeanwhile = pgError("40003", "the result type changed while the statement ran; it may have taken effect")
)

// execute serves Execute. A limit of 0 is none. alone tells that the portal's transaction ends next.
func (p *portal) execute(ctx context.Context, c *conn, limit int64, alone bool) (o outcome, err error) {
	out := &rowWriter{conn: c, formats: p.formats, announced: true, columns: p.columns, limit: limit}
	if p.statement.sql == "" || !p.started && (limit == 0 || p.statement.tag != "SUBSCRIBE") {
		return p.stream(ctx, out, alone)
	}
	defer c.session.Busy(ctx)()
	o.rows, err = p.fetch(ctx, &pg.FetchStmt{Direction: pg.FetchDirection_FETCH_FORWARD, HowMany: cmp.Or(limit, allRows)}, out)
	o.tag, o.suspended = p.tag, limit > 0 && (o.rows == limit || p.feed != nil && o.rows > 0)
	return o, err
}

// stream runs the statement and sends its rows. It keeps those beyond the limit of out.
func (p *portal) stream(ctx context.Context, out *rowWriter, alone bool) (outcome, error) {
	reads := p.statement.tag == "SELECT"
	switch {
	case out.limit == 0:
	case !alone:
		p.rows.conn, out.overflow = out.conn, p.rows.Row
	case reads:
		out.overflow = func([]datum.Value) error { return errEnoughRows }
	default:
		out.overflow = func([]datum.Value) error { return nil }
	}
	p.started, p.failed = true, true // it must not fetch from itself
	o, err := out.conn.execute(ctx, p.statement, p.params, out)
	if problem.HasReason(err, enoughRows) {
		err = nil
	} else if alone && !reads && problem.HasReason(err, resultChanged) {
		err = errChangedMeanwhile
	}
	p.tag, p.failed, o.suspended = o.tag, err != nil, out.limit > 0 && out.sent == out.limit
	return o, err
}

// open runs the query of a cursor, or starts its subscription.
func (p *portal) open(ctx context.Context, c *conn) (err error) {
	switch p.started, p.tag = true, p.statement.tag; p.tag {
	case "SUBSCRIBE":
		p.feed, err = startFeed(ctx, c, p.statement.request(p.params))
		p.rows.columns = p.feed.columns
	case "SELECT":
		p.rows.conn = c
		err = c.run(ctx, p.statement.request(p.params), &p.rows)
	default:
		err = problem.New(problem.Unsupported, "the portal is not that of a query")
	}
	if err == nil && p.columns != nil && !sameColumns(p.columns, p.rows.columns) {
		err = errResultChanged
	}
	p.columns, p.failed = p.rows.columns, err != nil
	return err
}

// allRows is the count of FETCH ALL.
const allRows = math.MaxInt64

// fetch runs FETCH or MOVE, and returns the number of rows.
func (p *portal) fetch(ctx context.Context, f *pg.FetchStmt, out *rowWriter) (n int64, err error) {
	if !p.started {
		if err := p.open(ctx, out.conn); err != nil {
			return 0, err
		}
	}
	if p.failed || p.columns == nil {
		return 0, errCannotRun
	}
	if p.options&cursorNoScroll != 0 && p.goesBack(f) {
		return 0, errForwardOnly
	}
	var emit result.Rows
	if !f.Ismove {
		emit, err = out.Row, out.Begin(p.columns)
	}
	switch {
	case err != nil:
	case p.feed == nil:
		n, err = p.scroll(ctx, f, emit)
	case f.Direction != pg.FetchDirection_FETCH_FORWARD || f.HowMany < 1 || f.Ismove:
		err = problem.New(problem.Unsupported, "the cursor of a subscription supports only FETCH FORWARD")
	default:
		n, err = p.feed.fetch(ctx, f.HowMany, emit)
	}
	p.failed = err != nil
	return n, err
}

// scroll moves the cursor, and passes the fetched rows to emit unless that is nil.
func (p *portal) scroll(ctx context.Context, f *pg.FetchStmt, emit result.Rows) (n int64, err error) {
	end := p.rows.count + 1
	first, last := p.span(f, end)
	p.position = min(max(last, 0), end)
	low, high := max(min(first, last), 1), min(max(first, last), end-1)
	at, step := low, int64(1)
	if last < first {
		at, step = high, -1
	}
	defer p.rows.rest()
	for ; emit != nil && low <= at && at <= high; at += step {
		values, err := p.rows.row(at - 1)
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = emit(values)
		}
		if err != nil {
			return 0, err
		}
	}
	return max(0, high-low+1), nil
}

// goesBack reports whether f needs a scrollable cursor.
func (p *portal) goesBack(f *pg.FetchStmt) bool {
	_, last := p.span(f, p.rows.count+1)
	rereads := last == p.position && last > 0 && last <= p.rows.count && !f.Ismove
	return last < p.position || rereads || f.HowMany < 0 && f.Direction == pg.FetchDirection_FETCH_ABSOLUTE
}

// span returns the first and the last position that f reads. They may lie beyond the ends.
func (p *portal) span(f *pg.FetchStmt, end int64) (first, last int64) {
	n := min(max(f.HowMany, -end), end)
	switch f.Direction {
	case pg.FetchDirection_FETCH_ABSOLUTE:
		if n < 0 {
			n += end
		}
		return n, n
	case pg.FetchDirection_FETCH_RELATIVE:
		return p.position + n, p.position + n
	case pg.FetchDirection_FETCH_BACKWARD:
		n = -n
	default:
	}
	return p.position + int64(cmp.Compare(n, 0)), p.position + n
}
