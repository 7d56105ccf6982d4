package proposal

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// Definition is a running statement that changes the catalog. It is immutable.
type Definition struct {
	*Proposer
	call.Statement
	Once write.Once
}

// Change makes mutations of the newest catalog, once it has asked whether the caller may. None mean
// that there is nothing to do.
type Change = func(c *catalog.Catalog) ([]mutation.Mutation, error)

// Alter changes the catalog.
func (s *Definition) Alter(ctx context.Context, f Change) (result.Summary, error) {
	at, err := s.Propose(ctx, s.Once, log.ProposeOptions{}, s.Audited(f))
	return result.Summary{Position: at}, err
}

// Drop is Alter for what gives disk space back, which a nearly full disk still takes.
func (s *Definition) Drop(ctx context.Context, f Change) (result.Summary, error) {
	at, err := s.Propose(ctx, s.Once, log.ProposeOptions{FreesSpace: true}, s.Audited(f))
	return result.Summary{Position: at}, err
}

// Edit changes the catalog with the mutations that f collects.
func (s *Definition) Edit(ctx context.Context, f func(*ddl.Editor) error) (result.Summary, error) {
	return s.Alter(ctx, Edited(f))
}

// Edited returns the change that consists of the edits of f.
func Edited(f func(*ddl.Editor) error) Change {
	return func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		d := ddl.Edit(c)
		if err := f(d); err != nil {
			return nil, err
		}
		return d.Result()
	}
}

// Audited returns a change that also tells the audit log of it, in the same batch. What changes
// nothing is not told.
func (s *Definition) Audited(f Change) Change {
	return func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		all, err := f(c)
		if err != nil || len(all) == 0 {
			return all, err
		}
		command := parse.CommandOf(s.Text)
		e := audit.By(&s.Caller, command.Tag, command.Object)
		e.At, e.Detail, e.Node = s.Now, command.Text, uint64(s.Log.Node())
		m, err := e.Mutation(c)
		if err != nil {
			return nil, fmt.Errorf("encode an entry of the audit log: %w", err)
		}
		return append(all, m), nil
	}
}

// Transaction returns the transaction of the statement, or nil.
func (s *Definition) Transaction() *write.Interactive { return write.TransactionOf(s.Call) }

// AddTo adds a change to a transaction.
func AddTo(ctx context.Context, x *write.Interactive, f Change) error {
	c := x.Catalog()
	mutations, err := f(c)
	if err != nil || len(mutations) == 0 {
		return err
	}
	return x.Define(ctx, c, mutations)
}

// Propose proposes a change and returns its position.
func (s *Definition) Propose(ctx context.Context, once write.Once, o log.ProposeOptions, f Change) (log.Position, error) {
	receipt, err := s.Write(ctx, once, o, f)
	return receipt.Position, err
}

// Write proposes a change. The statements of this node take turns, so that none loses to the
// others again and again; a conflict comes from another node, and is tried again.
func (s *Definition) Write(ctx context.Context, once write.Once, o log.ProposeOptions, f Change) (materializer.WriteReceipt, error) {
	none, f := materializer.WriteReceipt{}, s.guarded(f)
	if x := s.Transaction(); x != nil {
		return none, AddTo(ctx, x, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
			all, err := f(c)
			if err != nil {
				return nil, err
			}
			return all, cmp.Or(s.requireRecentFunctions(ctx, all), s.requireStandardRoles(ctx, c, all))
		})
	}
	if s.Caller.Admin && s.Local != nil { // the server's own work can wait
		ctx = lock.WithPriority(ctx)
	}
	ctx, end, err := s.TakeTurn(ctx)
	if err != nil {
		return none, err
	}
	defer end()
	const attempts = 10
	for range attempts {
		b := once.Batch(s.Call)
		b.Propose = o
		authorizer := s.authorizer()
		if err = s.PlanLocked(ctx, &b, f); err != nil {
			receipt, refused := s.repeated(ctx, &b, err)
			once.Note(receipt)
			if refused == nil {
				refused = s.confirmUnchanged(ctx)
			}
			return receipt, refused
		}
		if len(b.Mutations) == 0 {
			if err := s.confirmUnchanged(ctx); err != nil || b.IdempotencyKey == "" {
				return materializer.WriteReceipt{Position: s.Log.Position()}, err
			}
		}
		if err := cmp.Or(s.requireRecentFunctions(ctx, b.Mutations), s.requireStandardRoles(ctx, s.Materializer.Catalog(), b.Mutations)); err != nil {
			return none, err
		}
		if err := s.requireRichTypes(ctx, s.Materializer.Catalog(), b.Mutations); err != nil {
			return none, err
		}
		b.Authorize = authorizer
		receipt, failed := s.Writer.Write(ctx, &b)
		if failed == nil {
			once.Note(receipt)
			return receipt, nil
		}
		if err = failed; !overtaken(failed) {
			return none, failed
		}
	}
	return none, err
}

// authorizer returns the mutation.Batch.Authorize of a change that is about to be planned. Only planning
// checks the privileges on objects, so the change is planned again if the caller loses any.
func (s *Definition) authorizer() func(context.Context) error {
	planned := s.Materializer.Catalog().Rights()
	return func(ctx context.Context) error {
		err := s.policies.Authorize(ctx, &s.Caller, s.Actor)
		if err == nil && !s.Caller.Admin && s.Materializer.Catalog().Rights().Withdraws(planned, &s.Caller, ^identity.Access(0)) {
			return problem.New(problem.VersionConflict, "privileges were changed at the same time").WithHint("repeat the statement")
		}
		return err
	}
}

// CleanUp removes what a failed statement has left, even if its caller has lost the privileges.
func (s *Definition) CleanUp(ctx context.Context, f Change) error {
	cleaner := *s
	cleaner.Call = &call.Call{Caller: identity.Root, Now: s.Now, CatchUp: s.CatchUp, Definitions: s.Definitions}
	_, err := cleaner.Propose(ctx, write.Once{}, log.ProposeOptions{FreesSpace: true}, f)
	return err
}

// overtaken reports whether apply has refused a change because another node changed the catalog
// first. Only the statement knows whether that is an error: it may have IF EXISTS or IF NOT EXISTS.
func overtaken(err error) bool {
	return slices.ContainsFunc([]problem.Code{
		problem.VersionConflict, problem.DuplicateNamespace, problem.DuplicateTable,
		problem.UnknownNamespace, problem.UnknownTable,
	}, func(code problem.Code) bool { return problem.Is(err, code) })
}

// repeated answers a statement that is refused now. With an idempotency key it may have been done
// before, as when a user exists that it was to create. Only the log knows: it is asked with a
// mutation that is refused if not.
func (s *Definition) repeated(ctx context.Context, b *mutation.Batch, refused error) (none materializer.WriteReceipt, err error) {
	if b.IdempotencyKey == "" {
		return none, refused
	}
	m, err := s.Materializer.Catalog().TableByID(catalog.SystemTokens).KeyMutation(mutation.Remove, []datum.Value{datum.TextOf("")})
	if err != nil {
		return none, refused
	}
	m.Version, m.Miss = math.MaxInt64, mutation.Refuse
	b.Mutations = []mutation.Mutation{m}
	if receipt, err := s.Writer.Write(ctx, b); err == nil || problem.Is(err, problem.IdempotencyMismatch) {
		return receipt, err
	}
	return none, refused
}
