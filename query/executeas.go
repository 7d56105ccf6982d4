package query

import (
	"cmp"
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// executeAs runs the statements of EXECUTE AS USER on that user's behalf.
func (e *Engine) executeAs(ctx context.Context, st call.Statement, terms write.Terms, x parse.ExecuteAs, out Sink) error {
	if terms.Transaction != nil && terms.Interactive() == nil { // a script has one caller
		return write.ErrNeedsTransaction
	}
	if x.UserParam > 0 {
		name := st.Params[x.UserParam-1]
		if name.IsNull() || name.Kind() != datum.Text || name.Str() == "" {
			return problem.New(problem.InvalidParameter, "$%d must be a text with the name of a user", x.UserParam)
		}
		x.User = strings.Clone(name.Str())
	}
	c, err := e.callFor(ctx, st.Call, x.User)
	if err != nil {
		return err
	}
	e.Audit.Count(audit.By(&st.Caller, audit.ActFor, x.User))
	c.Enclosed = true
	pieces, err := parse.Split(x.Statements.Of(st.Text))
	if err != nil {
		return within(st, x, pieces, err)
	}
	if err := e.check(ctx, c, nil, pieces); err != nil {
		return within(st, x, pieces, err)
	}
	ctx = identity.NewContext(ctx, c.Caller)
	if terms.Transaction != nil {
		return within(st, x, pieces, e.runWithin(ctx, c, pieces, out))
	}
	return within(st, x, pieces, e.runAll(ctx, nil, transaction{call: c, pieces: pieces, run: e.run, out: out}, nil, terms))
}

// callFor returns a copy of by that runs on behalf of a user.
func (e *Engine) callFor(ctx context.Context, by *call.Call, user string) (*call.Call, error) {
	if err := e.Materializer.AwaitAccess(ctx, e.Log, &identity.Caller{Name: user}); err != nil {
		return nil, err
	}
	caller, err := actFor(e.Materializer.Catalog().Rights(), &by.Caller, user, by.Now)
	if err == nil && caller.Login.Foreign && e.CheckForeignName != nil {
		err = e.CheckForeignName(user)
	}
	if err != nil {
		return nil, err
	}
	c := *by
	c.Caller, c.Session, c.Renewed = caller, nil, e.renewalAs(by, user)
	c.Actor = cmp.Or(by.Actor, &by.Caller)
	return &c, nil
}

// describeAs describes the only statement of an EXECUTE AS USER. If the user is a parameter, which has no
// value yet, it does so with the privileges of the caller.
func (e *Engine) describeAs(ctx context.Context, by *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	parsed, err := parse.Parse(piece)
	if err = cmp.Or(err, e.CheckCaller(&by.Caller)); err != nil {
		return err
	}
	x, _ := parsed.Statement.(parse.ExecuteAs)
	st := call.Statement{Call: by, Text: piece.Text()}
	pieces, err := parse.Split(x.Statements.Of(st.Text))
	if err != nil {
		return within(st, x, pieces, err)
	}
	if len(pieces) != 1 {
		return problem.New(problem.Unsupported, "EXECUTE AS USER can be prepared only with one statement").At(1).
			WithHint("send one EXECUTE AS USER for each statement, within a transaction")
	}
	c := new(*by)
	if x.UserParam == 0 {
		if c, err = e.callFor(ctx, by, x.User); err != nil {
			return err
		}
	}
	c.Enclosed = true
	err = e.run(identity.NewContext(ctx, c.Caller), c, pieces[0], terms, userParamSink{out, x.UserParam})
	return within(st, x, pieces, transaction{pieces: pieces}.blame(ctx, 0, err))
}

// userParamSink extends the description of a statement to the parameter with the user's name.
type userParamSink struct {
	Sink
	number int
}

func (s userParamSink) End(sum Summary) error {
	for len(sum.Params) < s.number {
		sum.Params = append(sum.Params, datum.Text.String())
	}
	sum.PostgresParams = nil // the enclosing statement derives them from Params
	return s.Sink.End(sum)
}

// runWithin runs the statements of EXECUTE AS USER as a part of the enclosing transaction.
func (e *Engine) runWithin(ctx context.Context, c *call.Call, pieces []parse.Piece, out Sink) error {
	b, x := e.sqlSessions.BlockOf(c), transaction{pieces: pieces}
	for i, piece := range pieces {
		if parse.TransactionWord(piece) != "" {
			return x.blame(ctx, i, problem.New(problem.Unsupported, "EXECUTE AS USER cannot control the transaction that it is part of").At(1))
		}
		err := b.Nest(ctx, *c, nil, piece, func(c *call.Call, terms write.Terms) error {
			return e.run(ctx, c, piece, terms, out)
		})
		if err != nil {
			return x.blame(ctx, i, err)
		}
	}
	return nil
}

// actFor returns the caller for whom another one acts. It never may more than the other: a limited
// token stays limited, and only administrators act for those who may more than ordinary users.
func actFor(r *rights.Rights, by *identity.Caller, name string, now int64) (identity.Caller, error) {
	none := identity.Caller{}
	if !by.May(identity.Impersonate) {
		return none, problem.New(problem.Forbidden, "%s cannot act for others", by.Describe()).WithHint("GRANT impersonator TO ... lets a service do so")
	}
	role := r.Role(name)
	if role.IsPrivileged() && !by.Admin {
		return none, problem.New(problem.Forbidden, "only administrators act for the user %q", name)
	}
	login := by.SignedIn().Login
	login.Claims, login.Role, login.Since, login.Epoch = "", "", 0, 0
	login.Foreign = role == nil
	if login.Scope == nil && !by.Admin {
		login.Scope = &identity.Scope{} // the user's tokens and password are not for services
	}
	return r.Caller(name, login, now)
}

// within gives an error in a statement of x its position in the whole.
func within(st call.Statement, x parse.ExecuteAs, pieces []parse.Piece, err error) error {
	p := problem.As(err)
	if p == nil || p.Statement == 0 {
		return err
	}
	q := *p
	q.Statement = 0
	if p.Position > 0 && p.Statement <= len(pieces) {
		q.Position += parse.CharPosition(st.Text, x.Statements.Start+pieces[p.Statement-1].Start()) - 1
	}
	return &q
}
