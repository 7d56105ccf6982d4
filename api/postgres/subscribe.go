package postgres

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/postgres/copyformat"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
)

// subscription is a parsed SUBSCRIBE.
type subscription struct {
	subscribe.Request
	progress bool
	prefix   string // the text before the query; empty if the statement names a table
}

func parseSubscribe(sql string) (s subscription, err error) {
	sql, options, err := cutOptions(sql)
	first := parse.TokenAt(sql, parse.TokenAt(sql, 0).End)
	if first.Is("to") {
		first = parse.TokenAt(sql, first.End)
	}
	s.prefix, s.SQL, s.Snapshot = sql[:first.Start], sql[first.Start:], true
	if !first.IsSymbol("(") && !slices.ContainsFunc([]string{"select", "with", "table"}, first.Is) {
		s.prefix, s.SQL = "", "TABLE "+s.SQL
	}
	for i := 0; i < len(options) && err == nil; i++ {
		err = s.set(options[i])
	}
	return s, err
}

func (s *subscription) set(o copyformat.Option) (err error) {
	switch o.Name {
	case "snapshot":
		s.Snapshot, err = o.Bool()
	case "progress":
		s.progress, err = o.Bool()
	case "coalesce":
		s.Coalesce, err = o.Bool()
	case "from":
		err = s.StartAt(o.Value)
	case "last_rows":
		if s.LastRows, err = strconv.Atoi(o.Value); err != nil {
			return pgError("42601", "last_rows requires an integer value")
		}
	default:
		return pgError("42601", "option %q not recognized", o.Name).WithHint("SUBSCRIBE has from, snapshot, last_rows, coalesce and progress")
	}
	return err
}

// subscribe describes SUBSCRIBE, or runs it until ctx ends or out fails.
func (c *conn) subscribe(ctx context.Context, r query.Request, out stream) error {
	s, err := parseSubscribe(r.SQL)
	if err != nil {
		return err
	}
	q := pgdriver.LiveQuery{JSONAsText: true}
	r.SQL, r.Task = s.SQL, &q
	if err := c.run(ctx, r, out); err != nil {
		if s.prefix == "" {
			return withoutPosition(err)
		}
		return after(s.prefix, err)
	}
	rows := &eventRows{out: out, columns: q.Columns, progress: s.progress, warnings: liveWarnings{conn: c}}
	if r.Describe {
		return result.Table{Columns: rows.describe()}.Send(out, query.Summary{PostgresParams: q.Params})
	}
	caller, _ := identity.FromContext(ctx)
	release, err := c.server.Quotas.Live(&caller)
	if err != nil {
		return err
	}
	defer release()
	s.SQL, s.Params, s.Translated, s.Timeout, s.Memory = q.SQL, q.Values, true, c.limits.Statement, c.limits.QueryMemory
	s.Functions, s.Retyped, s.ViewZone = q.Inlined, q.Types.DifferIn, q.ViewZone
	if q.Caller.Login.Session() != caller.Login.Session() {
		q.Caller.Login.Temporary = ""
		tenant := c.server.Live.Callers().Watch(q.Caller)
		defer tenant.Close()
		ctx = callers.NewContext(ctx, tenant)
	}
	live, err := c.server.Live.Subscribe(ctx, s.Request)
	if err != nil {
		return withoutPosition(err)
	}
	defer live.Close()
	c.memory.free()
	commits := live.Commits()
	for err = out.Begin(rows.describe()); err == nil; {
		err = forward(ctx, commits, rows)
	}
	return withoutPosition(err)
}

var errFetchTimeout = errors.New("postgres: FETCH has timed out")

// forward sends the next batch of events, which is empty if a FETCH times out.
func forward(ctx context.Context, live *subscribe.Commits, rows *eventRows) error {
	if f, ok := rows.out.(*feed); ok && rows.ready && !f.deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, max(time.Until(f.deadline), minFetchWait), errFetchTimeout)
		defer cancel()
	}
	d, err := live.Next(ctx)
	for i := 0; err == nil && i < len(d.Events); i++ {
		err = rows.send(&d.Events[i])
	}
	if err != nil && !errors.Is(err, errFetchTimeout) {
		return err
	}
	return rows.out.Flush()
}

// minFetchWait lets a FETCH with a timeout of zero collect the events that are waiting.
const minFetchWait = 10 * time.Millisecond

// cutFetchTimeout removes the options of a FETCH. A timeout of 0 is none.
func cutFetchTimeout(sql string) (rest string, timeout time.Duration, err error) {
	rest, options, err := cutOptions(sql)
	for _, o := range options {
		if o.Name != "timeout" {
			return "", 0, pgError("42601", "option %q not recognized", o.Name)
		}
		v, err := pgvalue.ParseText(o.Value, pgvalue.Builtin(pgvalue.Interval), nil)
		if err != nil {
			return "", 0, err
		}
		months, days, us := v.IntervalParts()
		if months != 0 || days != 0 || us < 0 || us >= (24*time.Hour).Microseconds() {
			return "", 0, pgError("22023", "timeout must be at least zero and less than a day")
		}
		timeout = max(time.Duration(us)*time.Microsecond, minFetchWait)
	}
	return rest, timeout, err
}

// eventRows converts the events of a live query to rows.
type eventRows struct {
	out      stream
	columns  []pgvalue.Column // of the query
	progress bool             // send every Progress event
	warnings liveWarnings

	announced  string // the columns of the Subscribed event
	ready      bool   // the snapshot is complete
	positioned bool   // the last row had a position
	values     []datum.Value
}

func (r *eventRows) describe() (columns []query.Column) {
	text := pgvalue.Builtin(pgvalue.Text)
	for _, c := range append([]pgvalue.Column{{Name: "_position", Type: text}, {Name: "_operation", Type: text}}, r.columns...) {
		c.Table, c.Number = 0, 0 // unlike the table's column, it can always be NULL
		columns = append(columns, query.Column{Name: c.Name, Type: c.Type.Held.String(), Postgres: &c})
	}
	return columns
}

func (r *eventRows) send(e *event.Event) error {
	var position datum.Value
	if e.MovesCursor() || e.Type == event.Reset {
		position = datum.TextOf(e.Cursor.String())
	}
	operation, member := string(e.Type), "row"
	switch e.Type {
	case event.Failed:
		if e.Problem == subscribe.ErrTypeChanged {
			return errColumnsChanged()
		}
		return e.Problem
	case event.Warnings:
		r.warnings.update(e)
		return nil
	case event.Subscribed:
		r.warnings.update(e)
		before := r.announced
		if r.announced = gjson.GetBytes(e.Data, "columns").Raw; before != "" && before != r.announced {
			return errColumnsChanged()
		}
		return nil
	case event.InitialRow:
		operation = "snapshot"
	case event.Ready, event.Reset:
		r.ready = e.Type == event.Ready
	case event.Updated:
		if err := r.row(datum.Value{}, "update_old", gjson.GetBytes(e.Data, "old")); err != nil {
			return err
		}
		operation, member = "update_new", "new"
	case event.Progress:
		if r.positioned && !r.progress {
			return nil
		}
	}
	return r.row(position, operation, gjson.GetBytes(e.Data, member))
}

// row sends the members of object, or NULLs if the event has no row.
func (r *eventRows) row(position datum.Value, operation string, object gjson.Result) error {
	r.values, r.positioned = append(r.values[:0], position, datum.TextOf(operation)), !position.IsNull()
	r.values = append(r.values, make([]datum.Value, len(r.columns))...)
	values, columns := r.values[2:], r.columns
	var err error
	object.ForEach(func(_, member gjson.Result) bool {
		values[0], err = eventValue(member, columns[0].Type)
		values, columns = values[1:], columns[1:]
		return err == nil && len(values) > 0
	})
	if err != nil {
		return err
	}
	return r.out.Row(r.values)
}

func eventValue(member gjson.Result, t pgvalue.Type) (_ datum.Value, err error) {
	switch {
	case member.Type == gjson.Null:
		return datum.Value{}, nil
	case t.Held.Kind == datum.Text || t.Held.Kind.IsJSON(): // an enum may have gained labels
		return datum.StringOf(t.Held.Kind, member.String()), nil
	case t.Held.Kind == datum.Decimal:
		return pgvalue.ParseText(member.String(), t, nil)
	case t.IsArray():
		members := member.Array()
		values := make([]datum.Value, len(members))
		for i := 0; i < len(values) && err == nil; i++ {
			values[i], err = eventValue(members[i], t.Element())
		}
		return datum.ListOf(values), err
	}
	return datum.FromJSON([]byte(member.Raw), t.Held)
}

func errColumnsChanged() error {
	return pgError("0A000", "the columns of the subscription have changed").WithHint("subscribe again")
}
