package query

import (
	"cmp"
	"context"
	"errors"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/invoke"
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
	ctx = lock.WithClient(ctx, lock.Client{Process: c.Local.ProcessID, User: caller.Name, Foreign: caller.Login.Foreign, Since: caller.Login.Since})
	if b == nil {
		defer func() { c.Local.Advisory.ReleaseFrom(ctx, 0) }() // a large write has a transaction without a block
	}
	if err := e.composeCall(ctx, c, &r); err != nil {
		return err
	}
	pieces, err := split(&r, c.Local)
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
	err = e.runAll(ctx, c, b, pieces, write.Terms{Once: once, Steps: r.NotAtomic}, tracked, out)
	if once.Result != nil && err != nil {
		err = e.answerCallAgain(ctx, c, once.Statement(1), out, err)
	} else {
		err = e.recall(ctx, c, r.SQL, pieces, once, err)
	}
	if r.OnApplied != nil && problem.Is(err, problem.AlreadyApplied) && e.wasAppliedInFull(ctx, c, pieces, once, b != nil) {
		r.OnApplied()
	}
	return err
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
func split(r *Request, local *call.Local) ([]parse.Piece, error) {
	if r.Postgres {
		return pgdriver.Split(r.SQL, local)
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

// runAll runs the statements of a batch, whose terms are those of each of them. tracked may be nil.
func (e *Engine) runAll(ctx context.Context, c *call.Call, b *session.Block, pieces []parse.Piece, terms write.Terms, tracked *activity.Request, out Sink) error {
	batch := terms.Once
	for i := 0; i < len(pieces); i++ {
		tracked.Next(i)
		terms.Once = batch.Statement(i + 1)
		x := transaction{call: c, once: terms.Once, pieces: pieces, first: i, last: i, out: out, tracked: tracked}
		err := e.reachSetting(ctx, c, b, pieces[i])
		ctx := atleast.WithToken(ctx, c.Local.Settings.AtLeast())
		switch word := parse.TransactionWord(pieces[i]); {
		case err != nil:
			err = x.blame(ctx, i, err)
		case c.Describe && (word != "" || b == nil || b.Status() == Idle):
			err = x.blame(ctx, i, e.run(ctx, c, pieces[i], terms, out))
		case b != nil && (word != "" || b.Status() != Idle):
			err = x.blame(ctx, i, b.Run(ctx, c, pieces[i], terms.Once, out))
		case word != "":
			i = lastOf(pieces, i)
			x.last = i
			err = e.transact(ctx, x)
		case pieces[i].Locks():
			err = e.transactLocking(ctx, x)
		default:
			if err = e.run(ctx, c, pieces[i], terms, out); write.NeedsTransaction(err) {
				x.triggers = write.FiresTriggers(err)
				err = e.answerTriggered(ctx, x, e.answerWithoutResult(ctx, x, e.transactLocking(ctx, x)))
				break
			}
			err = x.blame(ctx, i, e.answerAgain(ctx, c, pieces[i], terms.Once, out, err))
		}
		if err != nil {
			return err
		}
		terms.Once.Pass()
	}
	return nil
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

// run prepares and executes one statement, again if the catalog changes under it.
func (e *Engine) run(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	_ = admission.Yield(ctx) // the statement decides what the end of ctx means for it
	if err := session.CheckWritable(c, piece); err != nil {
		return err
	}
	c, err := e.sqlSessions.WithRole(c, piece)
	if err != nil {
		return err
	}
	ctx, c, cancel := session.WithSettings(ctx, c)
	defer cancel()
	c.Announce(e.Materializer, piece)
	if c.OnNotice == nil && c.Frame == nil {
		c.Local.Notices, out = nil, noticeSink{out, c.Local}
	}
	err = c.Restarts.Run(ctx, func() (restart.Reason, error) {
		err := e.runOnce(ctx, c, piece, terms, out)
		return e.reasonToRestart(ctx, err), err
	})
	return e.elsewhere(c.Caller, piece.Text(), err)
}

// reasonToRestart classifies the error of a statement, which may be nil.
func (e *Engine) reasonToRestart(ctx context.Context, err error) restart.Reason {
	if p := problem.As(err); err == nil || p != nil && p.Context != "" { // a routine has run, and may have had effects
		return restart.None
	}
	if e.Materializer.CatchUp(ctx, e.Log, err) {
		return restart.Lag
	}
	return restart.IfCatalogChanged(err)
}

func (e *Engine) runOnce(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	if err := e.policies.AwaitAccess(ctx, &c.Caller); err != nil {
		return err
	}
	terms.Interactive().ActAs(c)
	if c.IsAsSent() && (piece.IsPostgres() || !c.Postgres && e.postgres.DefinesCall(c, piece)) {
		c = new(*c)
		c.Postgres, c.Native = true, !c.Postgres
	}
	if c.Postgres {
		return e.postgres.Run(ctx, c, piece, terms, out)
	}
	if c.IsAsSent() && piece.MayDefineObject() {
		if done, err := e.postgres.DefineObject(ctx, c, piece, terms, out); done {
			return err
		}
	}
	err := e.runCalling(ctx, c, piece, terms, out)
	if problem.Is(err, problem.Unsupported) && c.IsAsSent() && e.postgres.WritesView(c, piece) {
		c = new(*c)
		c.Postgres, c.Native = true, true
		return e.postgres.Run(ctx, c, piece, terms, out)
	}
	return err
}

// runCalling runs a statement in Kalam's dialect. It may turn out to call users' functions, even through a view.
func (e *Engine) runCalling(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) (err error) {
	if c.IsAsSent() && c.Calls == nil {
		if piece, err = e.postgres.ResolveCalls(c, piece); err != nil {
			return err
		}
	}
	err = e.runResolved(ctx, c, piece, terms, out)
	if err != nil && c.Calls == nil && c.Routines != nil && errors.Is(err, callback.ErrNoHandler) {
		return e.postgres.RunWithCalls(ctx, c, piece, terms, out)
	}
	return err
}

func (e *Engine) runResolved(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	if c.Describe && piece.IsExecuteAs() {
		return e.describeAs(ctx, c, piece, terms, out)
	}
	if c.Describe {
		return e.prepared.For(c).SendDescription(ctx, piece, out)
	}
	if piece.UsesSession() {
		return e.runLocal(ctx, c, piece, terms, out)
	}
	if terms.Interactive() != nil && piece.Locks() {
		return e.runLocking(ctx, c, piece, terms, out)
	}
	if piece.SelectsSequence() {
		return e.selectSequences(ctx, c, piece, terms, out)
	}
	p, cached, err := e.reads.Prepare(ctx, c, piece)
	if err != nil {
		return err
	}
	if p.Query == nil {
		if c, err = invoke.WithDefaults(ctx, c, c.Catalog(e.Materializer), p.Statement); err != nil {
			return err
		}
	}
	st := call.Statement{Call: c, Text: p.Text, PlanCache: "miss"}
	if cached {
		st.PlanCache = "hit"
	}
	if x := terms.Interactive(); x != nil && classify.IsTransactionalDDL(p.Statement) { // it may make several changes
		return x.Attempt(ctx, func() error { return e.execute(ctx, st, p, terms, out) })
	}
	return e.execute(ctx, st, p, terms, out)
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

// elsewhere adds in which schema a table is that does not exist where the statement looks for it, if
// the caller may know of that one.
func (e *Engine) elsewhere(caller identity.Caller, text string, err error) error {
	if !problem.Is(err, problem.UnknownTable) && !problem.Is(err, problem.UnknownNamespace) {
		return err
	}
	p, runes := problem.As(err), []rune(text)
	if p.Hint != "" || p.Context != "" || p.Position < 1 || p.Position > len(runes) {
		return err
	}
	names, _, _ := parse.QualifiedName(string(runes[p.Position-1:]), 0)
	if len(names) == 0 {
		return err
	}
	c := e.Materializer.Catalog()
	for _, t := range c.Tables() {
		if t.ID >= catalog.FirstUserTable && authorize.For(c, caller).Sees(t) && strings.EqualFold(t.Name, names[len(names)-1]) {
			return p.WithHint("did you mean %s?", t.QualifiedName())
		}
	}
	return err
}
