package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query"
)

var errMalformed = violation("invalid message format")

// extended serves the messages of the extended query protocol.
type extended struct{ *conn }

func (x extended) parse(ctx context.Context, body []byte) error {
	var m pgproto3.Parse
	if m.Decode(body) != nil {
		return errMalformed
	}
	if m.Name == "" {
		x.objects.closeStatement("")
	}
	x.prepaid = true
	if err := x.authorize(ctx, true); err != nil {
		return err
	}
	all, err := split(m.Query)
	if err != nil {
		return err
	}
	if len(all) > 1 {
		return problem.New(problem.SyntaxError, "cannot insert multiple commands into a prepared statement")
	}
	st := all[0]
	st.declared, st.source, st.created = m.ParameterOIDs, m.Query, x.server.Engine.Clock.Now()
	if err := x.prepare(ctx, st); err != nil {
		return err
	}
	if err := x.objects.addStatement(m.Name, st); err != nil {
		return err
	}
	x.sendEmpty('1')
	return nil
}

func (x extended) prepare(ctx context.Context, st *statement) error {
	if err := x.block.check(st); err != nil {
		return err
	}
	return after(st.prefix, st.prepare(ctx, x.conn))
}

// prepared returns a statement whose description is current.
func (x extended) prepared(ctx context.Context, name string) (*statement, error) {
	st, err := x.objects.statement(name)
	if err != nil {
		return nil, err
	}
	return st, x.prepare(ctx, st)
}

func (x extended) bind(ctx context.Context, body []byte) error {
	var m pgproto3.Bind
	if m.Decode(body) != nil {
		return errMalformed
	}
	st, err := x.prepared(ctx, m.PreparedStatement)
	if err != nil {
		return err
	}
	p := &portal{statement: st, columns: st.columns, formats: m.ResultFormatCodes, options: cursorNoScroll, bytes: len(body) + st.bytes}
	p.memory = admission.StatementMemory(body) + admission.StatementMemory(st.sql)
	if p.params, err = x.decodeParams(&m, st); err != nil {
		return err
	}
	if err := p.formats.check(len(p.columns), "bind message has %d result formats but query has %d columns"); err != nil && p.columns != nil {
		return err
	}
	if m.DestinationPortal == "" {
		x.objects.closePortal("")
	} else {
		p.created = x.server.Engine.Clock.Now()
	}
	if err := x.objects.addPortal(m.DestinationPortal, p); err != nil {
		return err
	}
	x.sendEmpty('2')
	return nil
}

func (x extended) decodeParams(m *pgproto3.Bind, st *statement) (values []datum.Value, err error) {
	types := st.params
	if len(m.Parameters) != len(types) {
		return nil, violation("bind message supplies %d parameters, but prepared statement %q requires %d", len(m.Parameters), m.PreparedStatement, len(types))
	}
	codes, style := formats(m.ParameterFormatCodes), x.session.Style()
	err, values = codes.check(len(types), "bind message has %d parameter formats but %d parameters"), make([]datum.Value, len(types))
	for i := 0; i < len(types) && err == nil; i++ {
		raw, t, binary := m.Parameters[i], types[i], codes.of(i) == pgproto3.BinaryFormat
		if t.IsArray() && slices.Contains([]string{"SELECT", "INSERT", "UPDATE", "DELETE"}, st.tag) { // the engine adapts these
			t = t.WithDimensions(pgvalue.Dimensions(raw, binary))
		}
		switch {
		case raw == nil:
		case binary:
			values[i], err = style.ParseBinary(raw, t)
		default:
			values[i], err = style.ParseEncoded(raw, t)
		}
	}
	return values, err
}

func (x extended) describe(ctx context.Context, body []byte) error {
	var m pgproto3.Describe
	if m.Decode(body) != nil || m.ObjectType != 'S' && m.ObjectType != 'P' {
		return errMalformed
	}
	if m.ObjectType == 'P' {
		p, err := x.findPortal(m.Name, "portal")
		if err == nil {
			err = x.describeRows(p.columns, p.formats)
		}
		return err
	}
	st, err := x.prepared(ctx, m.Name)
	if err == nil {
		x.send(&pgproto3.ParameterDescription{ParameterOIDs: oidsOf(st.params)})
		err = x.describeRows(st.columns, nil)
	}
	return err
}

func (x extended) execute(ctx context.Context, body []byte) error {
	var m pgproto3.Execute
	if m.Decode(body) != nil {
		return errMalformed
	}
	p, err := x.findPortal(m.Portal, "portal")
	if err != nil {
		return err
	}
	st := p.statement
	idle := x.session.Status() == query.Idle
	alone := idle && x.commitsAlone(st)
	err, x.prepaid = cmp.Or(x.authorize(ctx, !x.prepaid), x.block.check(st)), false
	if err == nil && idle && !alone && !st.standsAlone() {
		err = x.begin(ctx)
	}
	if err == nil {
		err = x.openBound(ctx, p)
	}
	if err != nil {
		return err
	}
	if !p.started {
		if err := x.reserve(ctx, p.memory); err != nil {
			return err
		}
	}
	o, err := p.execute(ctx, x.conn, max(0, int64(int32(m.MaxRows))), alone)
	if err == nil {
		x.complete(o)
	}
	return after(st.prefix, err)
}

// commitsAlone reports whether the first statement of a pipeline needs no implicit transaction. What
// follows COPY FROM is unknown until its data has ended, since a Sync before that is ignored.
func (x extended) commitsAlone(st *statement) bool {
	if st.tag == "COPY" {
		switch c, err := parseCopy(st.sql); {
		case err != nil || c.live:
			return true
		case c.from:
			return c.Steps || !c.Atomic && x.session.CopiesInSteps()
		case x.in.Buffered() == 0: // the client may wait for the rows without Sync or Flush
			return false
		}
	}
	return x.in.syncFollows()
}

// openBound runs the queries of the named portals that wait for their first Execute, except next. Their
// rows must not show the changes that follow Bind.
func (x extended) openBound(ctx context.Context, next *portal) error {
	if x.session.Status() != query.InTransaction {
		return nil
	}
	var waiting []*portal
	for name, p := range x.objects.portals {
		if name != "" && p != next && !p.started && p.statement.tag == "SELECT" && p.columns != nil {
			waiting = append(waiting, p)
		}
	}
	slices.SortFunc(waiting, func(a, b *portal) int { return a.serial - b.serial })
	for _, p := range waiting {
		if err := p.open(ctx, x.conn); err != nil {
			return err
		}
	}
	return nil
}

func (x extended) close(body []byte) error {
	var m pgproto3.Close
	if m.Decode(body) != nil || m.ObjectType != 'S' && m.ObjectType != 'P' {
		return errMalformed
	}
	if m.ObjectType == 'S' {
		x.objects.closeStatement(m.Name)
	} else {
		x.objects.closePortal(m.Name)
	}
	x.sendEmpty('3')
	return nil
}
