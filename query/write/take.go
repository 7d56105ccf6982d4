package write

import (
	"context"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/queue"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/query/write/privilege"
	"kalamlog.dev/kalam/query/write/returning"
)

// Take leases due jobs of a queue. Whenever there are none it calls wait, which reports whether to
// try again.
func (e *Engine) Take(ctx context.Context, st call.Statement, terms Terms, take parse.Take, wait func(*catalog.Table) (bool, error), out result.Sink) error {
	count, err := st.Constant(take.Count)
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(count.String())
	if err != nil || n < 1 || n > queue.MaxTake {
		return problem.New(problem.OutOfRange, "TAKE needs a number from 1 to %d", queue.MaxTake)
	}
	for {
		w, err := e.start(st, terms, out).taking(take)
		if err != nil {
			return err
		}
		report := freshness.Inspect(w.Catalog(w.Materializer), nil, w.Caller, freshness.NameOf(w.table))
		if err := report.Err(); err != nil {
			return err
		}
		w.sum.Warnings = report.Warnings()
		b, again := w.batch(), false
		b.Mutations = []mutation.Mutation{queue.Take(w.table, n)}
		if err = w.write(ctx, b); problem.Is(err, problem.KeyNotFound) {
			again, err = wait(w.table)
		}
		if err != nil {
			return err
		}
		if !again {
			return w.end(ctx)
		}
	}
}

// DescribeTake returns the result columns of TAKE.
func (e *Engine) DescribeTake(st call.Statement, take parse.Take) ([]result.Column, error) {
	w, err := e.start(st, Terms{}, nil).taking(take)
	if err != nil {
		return nil, err
	}
	return w.returning.Columns, nil
}

// taking checks the privileges for one attempt.
func (s *statement) taking(take parse.Take) (*writing, error) {
	c := s.Catalog(s.Materializer)
	t, err := s.Table(c, take.Queue, privilege.Needs(take))
	switch {
	case err != nil:
		return nil, err
	case !t.IsQueue():
		return nil, problem.New(problem.Unsupported, "%s is a %s, not a queue", t.QualifiedName(), t.Noun()).At(take.Queue.Position).
			WithHint("CREATE QUEUE name AS SELECT ... creates a queue of its rows")
	case !authorize.For(c, s.Caller).ShowsAllRows(t):
		return nil, problem.New(problem.Forbidden, "TAKE is not possible for a user to whom the row security of %s applies", t.QualifiedName())
	}
	s.permit = s.Policies.Permit(c, s.Caller, t, privilege.Needs(take))
	ret, err := returning.Compile(s.Statement, t, []parse.SelectItem{{Star: true}, {Expr: expr.Column{Name: datafile.OffsetColumn}}}, nil)
	return &writing{statement: s, table: t, returning: ret}, err
}
