package query

import (
	"cmp"
	"context"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/keptresult"
)

// Run executes the statements in order and stops at the first error, a *problem.Error that names
// the statement. A syntax error in any of them is found before the first one runs. The caller is in
// ctx (identity).
func (e *Engine) Run(ctx context.Context, r Request, out Sink) error {
	return e.request(ctx, r, nil, out)
}

// request runs a request in the transaction block of its session, which may be nil.
func (e *Engine) request(ctx context.Context, r Request, b *session.Block, out Sink) (err error) {
	caller, ok := identity.FromContext(ctx)
	if !ok || caller.Name == "" {
		return problem.New(problem.Forbidden, "the request has no user")
	}
	ctx = e.Scheduler.Begin(ctx)
	if r.Task != nil {
		ctx = pgdriver.WithTask(ctx, r.Task)
	}
	if r.Namespace == "" {
		r.Namespace = catalog.DefaultNamespace
	}
	r.Timeout = e.timeout(r.Timeout)
	cancel := b.Canceller()
	if r.Timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	} else if cancel == nil {
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
	}
	now := e.Clock.Now()
	c := e.newCall(ctx, caller, &r, b, now)
	ctx = withClient(ctx, c)
	if b == nil {
		defer func() { c.Local.Advisory.ReleaseFrom(ctx, 0) }() // a large write has a transaction without a block
	}
	if err := e.composeCall(ctx, c, &r); err != nil {
		return err
	}
	pieces, err := split(&r)
	if err != nil {
		return err
	}
	for _, p := range pieces { // a repeated request may have written to the groups of any of them
		c.Announce(e.Materializer, p)
	}
	r.Session.Sent(caller.Name, len(pieces), c.Now)
	if err := cmp.Or(e.check(ctx, c, b, pieces), checkResults(pieces, out)); err != nil {
		return err
	}
	var tracked *activity.Request
	if _, translates := r.Task.(*pgdriver.LiveQuery); len(pieces) > 0 && !r.Describe && !translates {
		client := activity.Client{Owner: activity.OwnerOf(&caller), Interface: cmp.Or(r.Interface, "internal"), Address: caller.Login.Address, ProcessID: c.Local.ProcessID}
		tracked = b.Tracking()
		tracked.Start(e.activity, client, pieces, now, cancel, out)
		c.Usage, c.Progress, out = &tracked.Usage, &tracked.Progress, tracked
		defer func() { err = tracked.Finish(err) }()
	}
	if err := e.Log.Reach(ctx, r.AtLeast); err != nil {
		return call.AsProblem(ctx, err)
	}
	ctx = atleast.WithToken(ctx, r.Token)
	once := e.once(&r, &caller)
	if r.Function != nil && once.Key != "" {
		once.Result = new(keptresult.Recorder)
	}
	all := transaction{call: c, pieces: pieces, run: e.runnerOf(r.Prepared), out: out, tracked: tracked}
	err = e.runAll(ctx, &r, all, b, write.Terms{Once: once, Steps: r.NotAtomic})
	if once.Result != nil && err != nil {
		err = e.earlier.answerCallAgain(ctx, c, once.Statement(1), out, err)
	} else {
		err = e.earlier.recall(ctx, c, r.SQL, pieces, once, err)
	}
	if r.OnApplied != nil && problem.Is(err, problem.AlreadyApplied) && e.earlier.wasAppliedInFull(ctx, c, pieces, once, b != nil) {
		r.OnApplied()
	}
	return err
}

// withClient returns a context whose locks pg_locks attributes to the session of c.
func withClient(ctx context.Context, c *call.Call) context.Context {
	login := &c.Caller.Login
	return lock.WithClient(ctx, lock.Client{Process: c.Local.ProcessID, User: c.Caller.Name, Foreign: login.Foreign, Since: login.Since})
}

func (e *Engine) newCall(ctx context.Context, caller identity.Caller, r *Request, b *session.Block, now time.Time) *call.Call {
	c := &call.Call{
		Caller: caller, Params: r.Params, Now: now.UnixMicro(), Namespace: r.Namespace, Session: r.Session, Quota: r.Quota, IDs: e.IDs,
		CatchUp: e.Log.NewCatchUp(), Types: e.Materializer, Local: b.Local(), Timeout: r.Timeout, Describe: r.Describe,
		Postgres: r.Postgres, ParamTypes: r.ParamTypes, LiteralStyle: r.LiteralStyle, UserMemory: r.UserMemory, Routines: e.routines, OnNotice: r.OnNotice,
		Restarts: e.restarts,
	}
	c.Drawn, c.Caller.Login.Temporary = &c.Local.Drawn, c.Local.Temporary
	c.Renewed = renewal(ctx, c, r.Renew)
	return c
}

// timeout returns the stricter of a requested time limit and the engine's. 0 is no limit.
func (e *Engine) timeout(requested time.Duration) time.Duration {
	if requested <= 0 || e.StatementTimeout > 0 && requested > e.StatementTimeout {
		return e.StatementTimeout
	}
	return requested
}

// split returns the statements of a request.
func split(r *Request) ([]parse.Piece, error) {
	switch {
	case r.Prepared != nil:
		return r.Prepared.Pieces(), nil
	case r.Postgres:
		return parse.SplitVerbatim(r.SQL)
	}
	return parse.Split(r.SQL)
}

// check finds what is wrong with a batch before any of it runs.
func (e *Engine) check(ctx context.Context, c *call.Call, b *session.Block, pieces []parse.Piece) error {
	if err := e.checkSyntax(ctx, c, pieces); err != nil || b != nil || c.Describe {
		return err
	}
	return cmp.Or(checkTransactions(pieces), checkLasting(c, pieces))
}

// checkResults refuses a batch that is certain to have more results than its sink can take.
func checkResults(pieces []parse.Piece, out Sink) error {
	single, ok := out.(result.Single)
	if !ok || len(pieces) < 2 {
		return nil
	}
	first := slices.IndexFunc(pieces, parse.Piece.ReturnsRows)
	if next := slices.IndexFunc(pieces[first+1:], parse.Piece.ReturnsRows); next >= 0 {
		return parse.InStatement(single.RefuseSecondResult(), first+next+2)
	}
	return nil
}

// runAll runs the statements of a batch, whose terms are those of each of them. b may be nil. r is nil
// for the statements within another one, which stay on this node.
func (e *Engine) runAll(ctx context.Context, r *Request, all transaction, b *session.Block, terms write.Terms) error {
	batch := terms.Once
	for i := 0; i < len(all.pieces); i++ {
		all.tracked.Next(i)
		terms.Once = batch.Statement(i + 1)
		x := all
		x.first, x.last = i, i
		if b == nil && !x.call.Describe && parse.TransactionWord(x.pieces[i]) != "" {
			x.last = lastOf(x.pieces, i)
		}
		if err := (forwarding{e}).route(ctx, r, x, b, terms); err != nil {
			return err
		}
		i = x.last
		terms.Once.Pass()
	}
	return nil
}

// runHere runs a statement on this node, or a whole transaction if b is nil.
func (e *Engine) runHere(ctx context.Context, x transaction, b *session.Block, terms write.Terms) error {
	c, piece := x.call, x.pieces[x.first]
	x.once = terms.Once
	if err := e.reachSetting(ctx, c, b, piece); err != nil {
		return x.blame(ctx, x.first, err)
	}
	ctx = atleast.WithToken(ctx, c.Local.Settings.AtLeast())
	switch word := parse.TransactionWord(piece); {
	case c.Describe && (word != "" || b == nil || b.Status() == Idle):
		return x.blame(ctx, x.first, x.run(ctx, c, piece, terms, x.out))
	case b != nil && (word != "" || b.Status() != Idle):
		return x.blame(ctx, x.first, b.Run(ctx, c, piece, x.run, terms.Once, x.out))
	case word != "":
		return e.transact(ctx, x)
	}
	return e.runAlone(ctx, x, terms)
}

// runAlone runs a statement that is in no transaction, and begins one if the statement needs it.
func (e *Engine) runAlone(ctx context.Context, x transaction, terms write.Terms) error {
	piece := x.pieces[x.first]
	if piece.Locks() {
		return e.transactAlone(ctx, x)
	}
	err := x.run(ctx, x.call, piece, terms, x.out)
	if !write.NeedsTransaction(err) {
		return x.blame(ctx, x.first, e.earlier.answerAgain(ctx, x.call, piece, terms.Once, x.out, err))
	}
	if !write.IsForeseen(err) {
		x.call.Restarts.Note(restart.Method)
	}
	x.triggers = write.FiresTriggers(err)
	if x.triggers || !write.IsForeseen(err) {
		return e.answerTriggered(ctx, x, e.earlier.answerWithoutResult(ctx, x, e.transactLocking(ctx, x)))
	}
	return e.transactAlone(ctx, x)
}

// transactAlone runs a statement in a transaction of its own. The commit of a write keeps its result for a retry.
func (e *Engine) transactAlone(ctx context.Context, x transaction) error {
	if x.once.Key == "" || !slices.Contains([]string{"insert", "update", "delete", "merge", "with"}, x.pieces[x.first].FirstWord()) {
		return e.earlier.answerWithoutResult(ctx, x, e.transactLocking(ctx, x))
	}
	x.once.Result = new(keptresult.Recorder)
	return e.earlier.answerWithKept(ctx, x, e.transactLocking(ctx, x))
}

// checkSyntax finds the syntax errors of a batch. A single statement's are found when it runs.
func (e *Engine) checkSyntax(ctx context.Context, c *call.Call, pieces []parse.Piece) error {
	if len(pieces) == 1 {
		return nil
	}
	if c.Postgres {
		return pgdriver.CheckSyntax(pieces)
	}
	checked := map[string]bool{} // normal forms of queries
	for i, p := range pieces {
		if p.Locks() || e.reads.Knows(c, p) {
			continue
		}
		if n, ok := p.Normalize(); ok {
			if checked[n.Key] {
				continue
			}
			checked[n.Key] = true
		}
		parsed, err := parse.Parse(p)
		if err == nil {
			err = e.reads.CheckSyntax(ctx, parsed)
		}
		if err != nil {
			return parse.InStatement(p.WithOriginalPosition(err), i+1)
		}
	}
	return nil
}

// once identifies the request, if that has an idempotency key.
func (e *Engine) once(r *Request, caller *identity.Caller) write.Once {
	if r.IdempotencyKey == "" || r.Describe {
		return write.Once{}
	}
	return write.Once{
		User: caller.Name, Key: r.IdempotencyKey, Scope: e.policies.KeyScope(caller, r.IdempotencyKey, r.SQL),
		Fingerprint: r.fingerprint(caller.Name), OnReplay: r.OnReplay, Progress: new(write.Progress),
	}
}

// fingerprint hashes what the client sent. The hash is stored, and who has it could try which
// password gives it: so passwords are part of it by a hash that takes as long as that of a user.
func (r *Request) fingerprint(user string) uint64 {
	sql, passwords, secrets := parse.WithoutPasswords(r.SQL)
	h := fnv.New64a()
	h.Write([]byte(r.Namespace + "\x00" + sql + "\x00" + r.SessionName))
	if r.Postgres {
		h.Write([]byte("\x00postgres"))
	}
	var buf []byte
	for i, p := range r.Params {
		buf = datum.AppendValue(buf[:0], p)
		if slices.Contains(secrets, i+1) {
			passwords = append(passwords, string(buf))
			continue
		}
		h.Write(buf)
	}
	if len(passwords) > 0 {
		h.Write(credential.Fingerprint(strings.Join(passwords, "\x00"), user+"\x00"+r.IdempotencyKey))
	}
	return h.Sum64()
}
