package forward

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/routine/cursor"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/scratch"
)

// remote is the front's end of a guest. It has a link for one request, or while the transaction stays at
// the host. It implements session.Remote.
type remote struct {
	router  *Router
	node    log.NodeID
	leads   log.GroupID // a group that the node led at first, or 0
	link    *link
	header  *guestHeader // nil once it was sent
	replica replica
	call    *call.Call     // of the latest statement
	block   *session.Block // may be nil

	commitGroups log.GroupSet
	cursors      []string
}

// open returns a new guest on a node. The caller must send it a request.
func (r *Router) open(ctx context.Context, node log.NodeID, c *call.Call, b *session.Block, home log.GroupID) (*remote, error) {
	l, err := r.pool.take(ctx, r.life, node)
	if err != nil && ctx.Err() != nil {
		return nil, call.AsProblem(ctx, ctx.Err())
	} else if err != nil {
		return nil, unavailable(node, errRefused)
	}
	local := c.Local
	h := &guestHeader{Listens: local.Listener != nil, Maintenance: local.Maintenance, ProcessID: local.ProcessID, Temporary: local.Temporary}
	if s := session.Of(local); s != nil {
		address, _ := s.Client()
		h.Session, h.Address = true, address.String()
	}
	if home != 0 && r.o.Log.LeaderOf(home).Node() != node {
		home = 0
	}
	return &remote{router: r, node: node, leads: home, link: l, header: h, replica: replica{local: local}, call: c, block: b}, nil
}

// request returns the request that runs the unit.
func (j *routing) request() *request {
	c := j.Call
	q := &request{Params: scratch.AppendValues(nil, c.Params), Once: onceOf(j.Terms.Once), Groups: j.needs | j.predict().groups}
	for _, p := range j.Pieces {
		q.Statements = append(q.Statements, p.Original())
	}
	q.Options = options{
		Caller: callerOf(c.Caller), Now: c.Now, Namespace: c.Namespace, AtLeast: j.AtLeast.String(), Token: j.Token,
		Describe: c.Describe, Postgres: c.Postgres, Steps: j.Terms.Steps, Repeats: j.Repeats, Renews: c.Renewed != nil, TakesNotices: c.OnNotice != nil,
		Timeout: c.Timeout, Quota: c.Quota, UserMemory: c.UserMemory, ParamTypes: c.ParamTypes,
	}
	if c.LiteralStyle != nil {
		q.Options.LiteralStyle = new(c.LiteralStyle.Portable())
	}
	if j.router.missing() == 0 { // otherwise this node has not waited for all groups
		q.Options.Reached = c.Local.Reached
	}
	switch t := j.Task.(type) {
	case pgdriver.CopyTable:
		q.CopyTo = &t
	case *pgdriver.CopyFrom:
		q.CopyFrom = &copyFrom{t.Table, t.Steps, t.Atomic}
	}
	return q
}

// exchange runs the statements of a unit at the host.
func (r *remote) exchange(ctx context.Context, q *request, j *routing) error {
	r.call, q.Options.Followed = j.Call, write.HasFollowers(ctx)
	if s := session.Of(j.Call.Local); s != nil && j.Call.Postgres {
		s.Record(j.Pieces[0], j.Call.Now)
	}
	x := &exchange{remote: r, out: j.Out, withPrepared: slices.ContainsFunc(j.Pieces, usesPrepared)}
	x.copying, _ = j.Task.(*pgdriver.CopyFrom)
	err := x.run(ctx, q)
	j.affected = j.affected || x.affected
	if x.reply != nil {
		j.noteReply(x.reply, x.position)
	}
	if err = renumber(err, j.First); x.source != nil && err != nil {
		x.copying.Failure = &write.CopyError{Err: err}
		if x.reply != nil && x.reply.Copy != nil {
			x.copying.Failure.Line, x.copying.Failure.Kept = x.reply.Copy.Line, x.reply.Copy.Kept
		}
	}
	return err
}

// noteReply records what the request and the statistics of this node need to know of a reply.
func (j *routing) noteReply(a *reply, at log.Position) {
	if o := j.Terms.Once; o.Progress != nil {
		o.Progress.Wrote, o.Progress.Answered, o.Progress.Position = a.Wrote, a.Answered, o.Progress.Position.Max(at)
	}
	if a.Replayed && j.Terms.Once.OnReplay != nil {
		j.Terms.Once.OnReplay()
	}
	if j.Call.Usage != nil {
		*j.Call.Usage = a.Usage
	}
}

// Fail implements session.Remote.
func (r *remote) Fail(ctx context.Context) {
	_ = (&exchange{remote: r}).run(context.WithoutCancel(ctx), &request{Op: opFail}) // the transaction has failed in any case
}

// Rollback implements session.Remote.
func (r *remote) Rollback(ctx context.Context) {
	r.block = nil                                                                        // the caller ends its transaction
	_ = (&exchange{remote: r}).run(context.WithoutCancel(ctx), &request{Op: opRollback}) // the end of the link has the same effect
}

// FetchCursor implements session.Remote.
func (r *remote) FetchCursor(ctx context.Context, name string) error {
	if !slices.Contains(r.cursors, name) {
		return nil
	}
	rows := r.router.o.Sessions.Writes.Disk.NewRows()
	x := &exchange{remote: r, out: result.Rows(func(values []datum.Value) error { return rows.Add(values) })}
	if err := x.run(ctx, &request{Op: opCursor, Cursor: name}); err != nil || x.reply.Cursor == nil {
		rows.Close()
		return err
	}
	h := x.reply.Cursor
	return r.replica.local.Cursors.Add(name, &cursor.Cursor{Columns: h.Columns, Rows: rows, Position: h.Position, NoScroll: h.NoScroll})
}

// follow applies what a reply says of the transaction, and frees the link unless that stays at the host.
func (r *remote) follow(ctx context.Context, a *reply, hadTransaction bool) error {
	if a.Stays {
		r.commitGroups, r.cursors = a.CommitGroups, a.Cursors
		r.block.SetRemote(r, a.Failed)
		return nil
	}
	r.router.pool.give(r.node, r.link)
	switch {
	case !hadTransaction:
		return nil
	case a.Transaction == nil:
		r.block.Conclude(ctx, a.Failed)
		return nil
	}
	return r.block.TakeOver(ctx, r.call, a.Transaction)
}

// abandon closes the link, which makes the host roll back.
func (r *remote) abandon(ctx context.Context) {
	r.link.close()
	if r.block.Remote() == r {
		r.block.Conclude(ctx, true)
	}
}
