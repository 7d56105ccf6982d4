package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
)

// simpleQuery serves a Query message.
func (c *conn) simpleQuery(ctx context.Context, body []byte) error {
	var m pgproto3.Query
	if m.Decode(body) != nil {
		return errMalformed
	}
	c.objects.closeStatement("")
	c.objects.closePortal("")
	if err := c.authorize(ctx, true); err != nil {
		return err
	}
	all, err := split(m.String)
	if err != nil {
		return err
	}
	for i, st := range all {
		if err := c.simpleStatement(ctx, st, i == len(all)-1); err != nil {
			return after(st.prefix, err)
		}
	}
	return nil
}

func (c *conn) simpleStatement(ctx context.Context, st *statement, last bool) (err error) {
	if st.hasParams && st.tag != "PREPARE" {
		return pgError("42P02", "there is no parameter in a simple query")
	}
	if err = c.block.check(st); err == nil && !last && !st.controlsBlock() {
		err = c.begin(ctx)
	}
	if err != nil {
		return err
	}
	o, err := c.execute(ctx, st, nil, &rowWriter{conn: c})
	if err == nil && last { // a failure to commit replaces the tag
		err = c.block.commitImplicit(ctx)
	}
	if err != nil {
		return err
	}
	c.complete(o)
	return c.flushIfFull()
}

// execute runs a statement to its end.
func (c *conn) execute(ctx context.Context, st *statement, params []datum.Value, out *rowWriter) (o outcome, err error) {
	if err := ctx.Err(); err != nil {
		return o, err
	}
	c.altering.Store(st.tag == "ALTER ROLE" || st.tag == "DROP TOKEN")
	began := clock.System{}.Now()
	defer func() { c.server.metrics.statements.Observe(time.Since(began).Seconds()) }()
	switch o.tag = st.tag; {
	case st.sql == "":
	case st.controlsBlock():
		o.tag, err = c.block.control(ctx, st, out)
	case st.local != nil:
		return commands{c}.execute(ctx, st, params, out)
	case st.tag == "COPY":
		o.rows, err = c.copy(ctx, st.sql)
	case st.tag == "SUBSCRIBE":
		defer c.session.Busy(ctx)()
		defer c.session.ListSubscription(st.sql)()
		err = c.subscribe(ctx, st.request(params), out)
	default:
		err = c.run(ctx, st.request(params), out)
		if o.rows = out.count; !hasCount(st.tag) {
			c.block.changes++
		}
		if err == nil && st.tag == "DISCARD ALL" {
			c.objects.closeStatements()
			c.objects.closePortals(anyPortal)
		}
	}
	return o, err
}

// begin opens the implicit transaction, unless a transaction is open.
func (c *conn) begin(ctx context.Context) error {
	if c.session.Status() != query.Idle {
		return nil
	}
	err := c.block.run(ctx, "BEGIN")
	c.block.implicit = err == nil
	return err
}
