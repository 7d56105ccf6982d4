package pgdriver

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/callsite"
	"kalamlog.dev/kalam/query/define/cron"
	"kalamlog.dev/kalam/query/define/database"
	"kalamlog.dev/kalam/query/define/extension"
	"kalamlog.dev/kalam/query/define/function"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/owned"
	"kalamlog.dev/kalam/query/define/relocate"
	"kalamlog.dev/kalam/query/define/triggers"
	"kalamlog.dev/kalam/query/define/usertype"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// objectKinds lists the statements of each kind of catalog.Object.
func (d *Driver) objectKinds() []object.Kind {
	return []object.Kind{
		usertype.Kind(d.Definitions.Rebind),
		database.Kind(),
		function.Kind(),
		extension.Kind(),
		callsite.Kind(d.Definitions.Rebind),
		triggers.Kind(),
		owned.Kind(),
		relocate.Kind(d.Definitions.Binder),
	}
}

// DefineObject runs a statement of Kalam's dialect if it defines a catalog.Object.
func (d *Driver) DefineObject(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out result.Sink) (done bool, _ error) {
	if err := cmp.Or(c.CatchUp.Wait(ctx), d.Policies.Confirm(&c.Caller)); err != nil {
		return true, err
	}
	return (&processor{driver: d, Call: c, terms: terms}).defineObject(ctx, piece, out)
}

func (p *processor) defineObject(ctx context.Context, piece parse.Piece, out result.Sink) (done bool, _ error) {
	if !piece.MayDefineObject() {
		return false, nil
	}
	tree, _ := pgsql.Parse(piece.Text()) // the ordinary path reports the error
	if tree == nil {
		return false, nil
	}
	s, err := p.objectStatement(piece.Text())
	if err != nil {
		return true, err
	}
	action := s.Plan(tree)
	if action == nil {
		return false, nil
	}
	if !p.Describe {
		if err := session.CheckWritable(s.Call, piece); err != nil {
			return true, err
		}
		if err := p.runDefinition(ctx, s, action); err != nil {
			return true, err
		}
	}
	s.Summary.Position = s.Summary.Position.Max(p.driver.Log.Position())
	return true, result.Table{}.Send(out, s.Summary)
}

func (p *processor) objectStatement(text string) (_ *object.Statement, err error) {
	c := *p.Call
	c.Host, c.Postgres, c.Translated, c.Enclosed = p.host, false, true, false
	if c.Renewed != nil {
		c.Caller, err = c.Renew(p.driver.Materializer)
	}
	return &object.Statement{
		Definition: p.driver.Definitions.Begin(call.Statement{Call: &c, Text: text}, p.terms.Once), Kinds: p.driver.objectKinds(),
		Options: p.options(p.Catalog(p.driver.Materializer)), Run: p.runPart, CreateTemporarySchema: p.createTemporarySchema,
		Settings: p.driver.Sessions.SettingContext(p.Call),
	}, err
}

// runPart runs a statement as a part of another.
func (p *processor) runPart(ctx context.Context, sql string, out result.Sink) error {
	pieces, err := parse.SplitVerbatim(sql)
	if err != nil {
		return err
	}
	c := *p.Call
	c.Postgres, c.Params, c.ParamTypes = true, nil, nil
	return p.driver.Run(ctx, &c, pieces[0], nil, write.Terms{Transaction: p.terms.Transaction}, out)
}

// runDefinition returns when the change applies to the statements of all nodes, or leaves that to COMMIT.
func (p *processor) runDefinition(ctx context.Context, s *object.Statement, action object.Action) (err error) {
	defer func() { p.driver.NoteRefusal(s.Statement, nil, err) }()
	if x := p.terms.Interactive(); x != nil {
		if err := x.Changes().Settle(); err != nil {
			return err
		}
		err = x.Attempt(ctx, func() error {
			err := action(ctx)
			for i := 0; err == nil && i < len(s.Then); i++ {
				err = s.Then[i](ctx)
			}
			return err
		})
		x.Revokes, x.RevokesIn = x.Revokes || s.Revokes, x.RevokesIn|s.RevokesIn
		return err
	}
	if p.terms.Transaction != nil {
		return write.ErrNeedsTransaction
	}
	if err := action(ctx); err != nil {
		return err
	}
	if s.Revokes {
		return p.driver.Writer.Revoke(ctx, p.driver.Log.AwaitLeases)
	}
	if s.RevokesIn != 0 {
		return p.driver.Writer.RevokeIn(ctx, s.RevokesIn, p.driver.Log.AwaitLeases)
	}
	p.driver.Log.AwaitLeases(ctx)
	return nil
}

// cron runs a function of pg_cron. The query that calls it cannot start again, so it retries by itself.
func (p *processor) cron(ctx context.Context, name string, args []datum.Value) (answer datum.Value, _ error) {
	if p.Local.ReadOnly() {
		return answer, problem.New(problem.ReadOnlyTransaction, "cannot execute %s() in a read-only transaction", name)
	}
	s, err := p.objectStatement("ALTER SCHEDULE " + expr.SQL(expr.Literal{Value: args[0]}) + " -- " + name) // for the audit log
	if err != nil {
		return answer, err
	}
	err = p.Restarts.Replan(ctx, func() error {
		return p.runDefinition(ctx, s, func(ctx context.Context) (err error) {
			answer, err = cron.Call(ctx, s, name, args)
			return err
		})
	})
	return answer, err
}
