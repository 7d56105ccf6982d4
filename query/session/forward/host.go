package forward

import (
	"cmp"
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/postgres/pgerror"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/keptresult"
	"kalamlog.dev/kalam/query/write/scratch"
)

// host serves the requests on one link.
type host struct {
	router *Router
	link   *link
	guest  *guest // nil between guests
}

// guest is a session of another node. It lasts for one request, or while its transaction is here.
type guest struct {
	front   front
	replica replica
	block   *session.Block // nil if the client has no session

	// A transaction compares its callers, so an unchanged one is not decoded again.
	encoded caller
	caller  identity.Caller
}

func (h *host) serve() {
	defer h.dismiss(context.WithoutCancel(h.link.life))
	for f := h.link.receive(); f != nil && f.Request != nil; f = h.link.receive() {
		out := &outbox{link: h.link}
		a := h.handle(f.ctx, f.Request, out)
		f.done()
		if h.link.send(&frame{Output: out.pending, Reply: a}) != nil {
			return
		}
	}
}

func (h *host) admit(header *guestHeader) bool {
	if h.router.serving.Err() != nil || !h.router.enter(&h.router.guests) {
		return false
	}
	local := &call.Local{ProcessID: header.ProcessID, Temporary: header.Temporary, Maintenance: header.Maintenance}
	g := &guest{front: front{link: h.link, local: local}, replica: replica{local: local}}
	if local.Front = &g.front; header.Listens {
		local.Listener = notify.NewDetached()
	}
	if h.guest = g; header.Session {
		g.block = h.router.o.Sessions.OpenGuest(local, header.Address)
	}
	return true
}

// dismiss ends the guest, if there is one, and frees its transaction.
func (h *host) dismiss(ctx context.Context) {
	if h.guest == nil {
		return
	}
	if b := h.guest.block; b != nil {
		b.Discard(ctx)
	}
	h.guest = nil
	h.router.guests.Done()
}

func (h *host) handle(ctx context.Context, q *request, out *outbox) *reply {
	lasting := context.WithoutCancel(ctx)
	if q.Deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, q.Deadline)
		defer cancel()
	}
	if q.Guest != nil {
		h.dismiss(lasting)
		h.admit(q.Guest)
	}
	g, a := h.guest, new(reply)
	if g == nil || g.replica.adopt(q.State, nil) != nil {
		h.dismiss(lasting)
		return &reply{Refused: true}
	}
	g.front.advisory = q.Advisory
	withPrepared, before := g.replica.known.HasPrepared, h.router.o.Log.Position()
	at, err := h.perform(ctx, q, out, a)
	if groups, elsewhere := log.GroupsElsewhere(err); q.Guest != nil && (elsewhere || errors.Is(err, errRefused)) {
		h.dismiss(lasting)
		return &reply{Elsewhere: groups, Refused: !elsewhere}
	}
	a.Failure, a.Misplaced = failureOf(g.withDetail(err)), misplacementOf(err)
	now, groups := h.router.o.Log.Position(), q.Groups
	if q.Op == opRun && now.Part(1) != before.Part(1) {
		groups |= log.CatalogGroup
	}
	a.Position = groups.Of(now).Max(at).String()
	if q.Aside { // the transaction of the front may have other modes
		g.replica.local.Settings.SetReadOnly(q.State.Settings.Modes.ReadOnly)
	} else if g.block != nil {
		g.report(lasting, a, err)
	}
	if a.State = g.replica.changes(withPrepared); !a.Stays {
		h.dismiss(lasting)
	}
	return a
}

// perform does the work of a request, and returns the position of its writes.
func (h *host) perform(ctx context.Context, q *request, out *outbox, a *reply) (none log.Position, err error) {
	switch g := h.guest; q.Op {
	case opRun:
		return h.run(ctx, q, out, a)
	case opFail:
		g.block.Fail(ctx)
	case opRollback:
		g.block.End(ctx)
	case opCursor:
		return none, g.sendCursor(q.Cursor, out, a)
	case opSettle:
		caller, err := q.Options.Caller.decode()
		if err != nil {
			return none, err
		}
		receipt, err := h.router.o.Engine.Outcome(ctx, caller, q.Once.restore(), q.Groups)
		a.Replayed = receipt.Replayed
		return receipt.Position, err
	case opNotifications:
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(h.router.serving, cancel)()
		a.Notifications, err = h.router.o.Sessions.Writes.Bus.Serve(ctx, q.Notifications)
	}
	return none, err
}

func (h *host) run(ctx context.Context, q *request, out *outbox, a *reply) (none log.Position, _ error) {
	r, g := h.router, h.guest
	seen, err := log.ParsePosition(q.Position)
	if err == nil {
		r.note(seen) // for a query that runs aside
		err = r.reach(ctx, seen)
	}
	if err != nil && ctx.Err() == nil {
		return none, unavailable(r.o.Log.Node(), errRefused)
	}
	u, failed := g.unit(q, out)
	if err := cmp.Or(err, failed); err != nil {
		return none, call.AsProblem(ctx, err)
	}
	if asking := ctx; q.Options.Renews {
		u.Call.Renewed = func() (identity.Caller, error) { return g.front.renew(asking) }
	}
	ctx, u.Call = r.o.Engine.NewCall(lock.WithWaiter(ctx, out), u.Call)
	if ctx = atleast.WithToken(ctx, u.Token); q.Options.Followed {
		ctx = write.WithFollowers(ctx)
	}
	if u.Task != nil {
		ctx = pgdriver.WithTask(ctx, u.Task)
	}
	u.Call.Usage, u.Here = &a.Usage, r.o.Engine.Host
	u.Terms.Once.OnReplay = func() { a.Replayed = true }
	if q.Transaction != nil {
		err = g.block.TakeOver(ctx, u.Call, q.Transaction)
	}
	if q.Aside {
		u.Call.Local.Settings.SetReadOnly(true)
	}
	if err == nil {
		err = r.o.Log.Reach(ctx, u.AtLeast)
	}
	if err == nil && u.Token == atleast.Latest && r.o.Log.Placement().Placed() != 0 { // the front has omitted the groups that it lacks
		_, err = r.o.Log.Latest(ctx)
	}
	switch {
	case err != nil:
	case q.Aside:
		err = u.Here(ctx, u)
	default:
		err = r.Run(ctx, *u)
	}
	if t, ok := u.Task.(*pgdriver.CopyFrom); ok && t.Failure != nil {
		a.Copy = &copyFailure{t.Failure.Line, t.Failure.Kept}
	}
	p := u.Terms.Once.Progress
	a.Wrote, a.Answered = p.Wrote, p.Answered
	return p.Position, call.AsProblem(ctx, err)
}

// unit decodes a request. The Call of the result is a template for Engine.NewCall.
func (g *guest) unit(q *request, out *outbox) (_ *Unit, err error) {
	o, local := &q.Options, g.replica.local
	if o.Caller != g.encoded {
		if g.caller, err = o.Caller.decode(); err != nil {
			return nil, err
		}
		g.encoded = o.Caller
	}
	c := &call.Call{
		Caller: g.caller, Local: local, Now: o.Now, Namespace: o.Namespace, Describe: o.Describe, Postgres: o.Postgres,
		Timeout: o.Timeout, Quota: o.Quota, UserMemory: o.UserMemory, ParamTypes: o.ParamTypes,
	}
	if local.Reached = cmp.Or(o.Reached, local.Reached); o.TakesNotices {
		c.OnNotice = out.notice
	}
	u := &Unit{Call: c, Block: g.block, Terms: write.Terms{Once: q.Once.restore(), Steps: o.Steps}, Out: out, Token: o.Token, Repeats: o.Repeats}
	if q.CopyTo != nil {
		u.Task = *q.CopyTo
	} else if t := q.CopyFrom; t != nil {
		u.Task = &pgdriver.CopyFrom{Table: t.Table, Steps: t.Steps, Atomic: t.Atomic, Open: g.front.openCopy}
	}
	errs := make([]error, 3)
	c.Params, errs[0] = scratch.DecodeValues(nil, q.Params)
	u.AtLeast, errs[1] = log.ParsePosition(o.AtLeast)
	if o.LiteralStyle != nil {
		style, err := o.LiteralStyle.Style()
		style.Zone = cmp.Or(style.Zone, time.UTC)
		c.LiteralStyle, errs[2] = &style, err
	}
	for _, sql := range q.Statements {
		piece, err := splitOne(sql, o.Postgres)
		u.Pieces, errs = append(u.Pieces, piece), append(errs, err)
	}
	return u, cmp.Or(errs...)
}

func (o once) restore() write.Once {
	restored := write.Once{
		User: o.User, Key: o.Key, Scope: o.Scope, Place: o.Place, Fingerprint: o.Fingerprint, Unused: o.Unused,
		Progress: &write.Progress{Wrote: o.Wrote, Answered: o.Answered},
	}
	if o.KeepsResult {
		restored.Result = new(keptresult.Recorder)
	}
	return restored
}

// report adds the status of the transaction after a request. One that can move returns to the front, which
// may need another node for its next statement.
func (g *guest) report(ctx context.Context, a *reply, err error) {
	if err != nil && a.Misplaced.Needs == 0 { // otherwise the front decides
		g.block.Fail(ctx)
	}
	tx, cursors := g.block.Transaction(), g.replica.local.Cursors.Names()
	switch a.Failed = g.block.Status() == session.Failed; {
	case tx == nil:
	case tx.IsMovable() && len(cursors) == 0:
		a.Transaction = g.block.Handover()
	default:
		a.Stays, a.CommitGroups, a.Cursors = true, tx.CommitGroups(), cursors
	}
}

// withDetail adds the detail that PostgreSQL's protocol would derive from the cause of an error.
func (g *guest) withDetail(err error) error {
	p, local := problem.As(err), g.replica.local
	if p == nil || local.Listener == nil || p.Detail != "" {
		return err
	}
	if translated := pgerror.Translate(p); translated.Table != "" {
		p = new(*p)
		p.Detail = pgerror.Detail(translated, local.Settings.Style())
	}
	return p
}

// sendCursor sends the rows of a routine's cursor, and closes it.
func (g *guest) sendCursor(name string, out *outbox, a *reply) error {
	all := &g.replica.local.Cursors
	c := all.Find(name)
	if c == nil {
		return nil
	}
	defer all.Close(name)
	for i := range c.Rows.Len() {
		row, err := c.Rows.At(i)
		if err == nil {
			err = out.Row(row)
		}
		if err != nil {
			return err
		}
	}
	a.Cursor = &cursorHeader{c.Columns, c.Position, c.NoScroll}
	return nil
}
