// Package sequencefunc evaluates nextval and the other sequence functions, in values and in the rows
// of a query.
package sequencefunc

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/sequence"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// Evaluator evaluates sequence functions.
type Evaluator struct {
	*call.Call
	Materializer *materializer.Materializer
	Sequences    *sequence.Service
	Locker       Locker
	Source       *drafting.Numbers
}

// Locker waits for the locks of a statement.
type Locker interface {
	AwaitLock(ctx context.Context, c lock.Claim) error
}

// Resolve returns n with the results of its sequence functions. It calls all of them, also those in a
// branch that is not taken, so setval must be the whole expression.
func (s Evaluator) Resolve(ctx context.Context, n expr.Node) (_ expr.Node, err error) {
	switch n.(type) {
	case expr.Literal, expr.Param:
		return n, nil
	}
	var finish func() (datum.Value, error)
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		f, ok := n.(expr.Call)
		if finish != nil && err == nil {
			err = problem.New(problem.Unsupported, "setval cannot be part of another expression").At(1)
		}
		if !ok || err != nil || !parse.IsSequenceFunction(f.Name) {
			return n
		}
		var v datum.Value
		if f.Name == "setval" {
			finish = func() (datum.Value, error) { return s.evaluate(ctx, f) }
		} else {
			v, err = s.evaluate(ctx, f)
		}
		return sequenceResult(f.Name, v)
	})
	if finish == nil || err != nil {
		return n, err
	}
	v, err := finish()
	return sequenceResult("setval", v), err
}

// sequenceResult returns v with the result type of a sequence function.
func sequenceResult(function string, v datum.Value) expr.Node {
	kind := datum.BigInt
	if function == "pg_get_serial_sequence" {
		kind = datum.Text
	}
	return expr.Cast{X: expr.Literal{Value: v}, Type: datum.Type{Kind: kind}}
}

func (s Evaluator) arguments(f expr.Call) (args []datum.Value, err error) {
	kinds := []datum.Kind{datum.Text}
	switch f.Name {
	case "lastval":
		kinds = nil
	case "pg_get_serial_sequence":
		kinds = append(kinds, datum.Text)
	case "setval":
		if kinds = append(kinds, datum.BigInt); len(f.Args) > 2 {
			kinds = append(kinds, datum.Bool)
		}
	}
	if len(f.Args) != len(kinds) {
		return nil, problem.New(problem.UnknownFunction, "%s does not take %d arguments", f.Name, len(f.Args))
	}
	args = make([]datum.Value, len(kinds))
	for i := 0; i < len(kinds) && err == nil; i++ {
		if args[i], err = s.Constant(f.Args[i]); err == nil {
			args[i], err = datum.CastInput(args[i], datum.Type{Kind: kinds[i]})
		}
	}
	return args, err
}

func (s Evaluator) evaluate(ctx context.Context, f expr.Call) (null datum.Value, err error) {
	args, err := s.arguments(f)
	if err != nil || slices.ContainsFunc(args, func(v datum.Value) bool { return v.IsNull() }) {
		return null, err
	}
	var name parse.TableName
	if len(args) > 0 {
		name, err = parse.NameIn(args[0].Str())
	} else if q := s.Source.Catalog.SequenceByID(s.Drawn.Last); q != nil {
		name = parse.TableName{Namespace: q.Namespace, Name: q.Name}
	} else {
		err = problem.New(problem.WrongState, "lastval is not yet defined in this session")
	}
	if err != nil {
		return null, err
	}
	if name.Namespace == "public" && !s.Source.Catalog.HasNamespace(name.Namespace) { // as PostgreSQL's clients call it
		name.Namespace = catalog.DefaultNamespace
	}
	switch f.Name {
	case "pg_get_serial_sequence":
		return s.serialSequence(name, args[1].Str())
	case "setval":
		return args[1], s.set(ctx, name, sequence.Position{Value: args[1].Int(), Called: len(args) < 3 || args[2].Bool()})
	case "nextval":
		q, err := s.findLocked(ctx, name, identity.Insert|identity.Update)
		if err != nil {
			return null, err
		}
		return s.Source.Next(q.ID)
	}
	return s.current(name)
}

func (s Evaluator) find(name parse.TableName, a identity.Access) (*catalog.Sequence, error) {
	return authorize.For(s.Source.Catalog, s.Caller).SequenceFor(a, s.NamespaceOf(name), name.Name)
}

func (s Evaluator) current(name parse.TableName) (datum.Value, error) {
	q, err := s.find(name, identity.Select|identity.Insert)
	if err != nil {
		return datum.Value{}, err
	}
	v, ok := s.Drawn.Values[q.ID]
	if !ok {
		err = problem.New(problem.WrongState, "currval of sequence %s is not yet defined in this session", q.QualifiedName())
	}
	return datum.IntOf(datum.BigInt, v), err
}

func (s Evaluator) set(ctx context.Context, name parse.TableName, p sequence.Position) error {
	q, err := s.findLocked(ctx, name, identity.Update)
	if err == nil {
		err = s.Drawn.CheckUsable(q, s.Materializer.Catalog())
	}
	if err == nil {
		s.Source.Forget()
		err = s.Sequences.Set(ctx, q, p)
	}
	if err == nil && p.Called {
		s.Drawn.Set(q.ID, p.Value)
	}
	return err
}

func (s Evaluator) serialSequence(table parse.TableName, column string) (null datum.Value, err error) {
	t, err := s.Known(s.Source.Catalog, table)
	if err != nil {
		return null, err
	}
	place, ok := t.Schema().Column(column)
	if !ok {
		return null, call.UnknownColumn(t.Fields(), column, 0)
	}
	for _, q := range s.Source.Catalog.SequencesOf(t) {
		if q.Column == t.Schema().Columns[place].ID {
			return datum.TextOf(parse.QuotedName(q.Namespace, q.Name)), nil
		}
	}
	return null, nil
}

// findLocked is like find, but first waits for a transaction that has altered the sequence.
func (s Evaluator) findLocked(ctx context.Context, name parse.TableName, a identity.Access) (*catalog.Sequence, error) {
	for {
		q, err := s.find(name, a)
		if err != nil || slices.Contains(s.Source.Awaited, q.Counter.ID) {
			return q, err
		}
		if err := s.Locker.AwaitLock(ctx, materializer.SequenceClaim(q, lock.KeyShare)); err != nil {
			return nil, err
		}
		s.Source.Awaited, s.Source.Catalog = append(s.Source.Awaited, q.Counter.ID), s.Catalog(s.Materializer)
	}
}

// LockNamed waits for the sequences that n changes and names with constants, so that its query does
// not occupy DuckDB while it waits. The evaluation of n reports invalid names.
func (s Evaluator) LockNamed(ctx context.Context, n expr.Node) (err error) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		f, ok := n.(expr.Call)
		if !ok || err != nil || len(f.Args) == 0 || f.Name != "nextval" && f.Name != "setval" {
			return n
		}
		if name, ok := s.constantName(f.Args[0]); ok {
			_, err = s.findLocked(ctx, name, identity.Insert|identity.Update)
		}
		return n
	})
	return err
}

// constantName returns the name in n if that is a constant, and the caller may use its sequence.
func (s Evaluator) constantName(n expr.Node) (name parse.TableName, ok bool) {
	v, err := s.Constant(n)
	if err != nil || v.Kind() != datum.Text {
		return name, false
	}
	if name, err = parse.NameIn(v.Str()); err == nil {
		_, err = s.find(name, identity.Insert|identity.Update)
	}
	return name, err == nil
}
