package write

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// expectation is the version that a statement expects its row to have: WHERE key = ... AND _offset
// = version.
type expectation struct {
	given   bool
	version int64
}

// expected returns the version that the condition of an UPDATE or DELETE expects by _offset =
// version, and the rest of the condition. Other conditions select rows. This one is about a single
// row: if that has another version, does not exist, or does not fulfil the rest of the condition,
// the statement fails with VersionConflict.
func (s *statement) expected(where expr.Node) (rest expr.Node, e expectation, err error) {
	if !mentionsOffset(where) {
		return where, e, nil
	}
	bound, err := s.Fix(where)
	if err != nil {
		return nil, e, err
	}
	for _, c := range expr.Conjuncts(bound) {
		version, ok := versionIn(c)
		switch {
		case ok && e.given:
			return nil, e, problem.New(problem.Unsupported, "%s is compared twice", datafile.OffsetColumn)
		case ok:
			e = expectation{given: true, version: version}
		case rest == nil:
			rest = c
		default:
			rest = expr.Binary{Op: "AND", L: rest, R: c}
		}
	}
	if mentionsOffset(rest) {
		return nil, e, problem.New(problem.Unsupported, "in UPDATE and DELETE %s is compared with one constant by =, beside a condition for the key", datafile.OffsetColumn).
			WithHint("WHERE id = 5 AND %s = 17 expects that version of the row", datafile.OffsetColumn)
	}
	return rest, e, nil
}

// versionIn returns the constant in _offset = constant or constant = _offset.
func versionIn(n expr.Node) (int64, bool) {
	b, ok := n.(expr.Binary)
	if !ok || b.Op != "=" {
		return 0, false
	}
	constant := b.R
	if !isOffset(b.L) {
		if constant = b.L; !isOffset(b.R) {
			return 0, false
		}
	}
	v, err := expr.Constant(constant)
	if err != nil || v.IsNull() {
		return 0, false
	}
	v, err = datum.CastValue(v, datum.Type{Kind: datum.BigInt})
	if err != nil || v.Int() < 0 {
		return 0, false
	}
	return v.Int(), true
}

func isOffset(n expr.Node) bool {
	c, ok := n.(expr.Column)
	return ok && strings.EqualFold(c.Name, datafile.OffsetColumn)
}

func mentionsOffset(n expr.Node) bool {
	found := false
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		found = found || isOffset(n)
		return n
	})
	return found
}

// expect returns m with the expected version, if there is one.
func (e expectation) expect(m mutation.Mutation) mutation.Mutation {
	if e.given {
		m.Version, m.Miss = e.version, mutation.Refuse
	}
	return m
}

// check returns an error if a version is expected and the condition does not name a single key.
func (e expectation) check(oneKey bool) error {
	if !e.given || oneKey {
		return nil
	}
	return problem.New(problem.Unsupported, "an expected version (%s = ...) is for a statement whose condition names one key", datafile.OffsetColumn).
		WithHint("name every key column with =, as in WHERE id = 5 AND %s = 17", datafile.OffsetColumn)
}

// expectedBy returns the key of which a search expects a version, or nil. On a queue, it refuses any
// other use of _offset, which would let the transaction of a worker without a lease commit.
func (s *statement) expectedBy(t *catalog.Table, st search) (key []datum.Value, _ expectation, _ error) {
	where := st.where
	if where == nil {
		where = st.Known
	}
	if rest, e, err := s.expected(where); err == nil && e.given && st.From.Empty() {
		if keys, fixed := predicate.Of(t, rest, s.Restricted()).Keys(); fixed && len(keys) == 1 {
			return keys[0], e, nil
		}
	}
	return nil, expectation{}, checkLeaseFree(t, s.Text)
}

// checkLeaseFree returns an error if a statement that cannot check a lease of t seems to name one.
func checkLeaseFree(t *catalog.Table, text string) error {
	for token := range parse.Tokens(text) {
		if !t.IsQueue() || token.Is("returning") {
			break
		}
		if strings.EqualFold(token.Name(), datafile.OffsetColumn) {
			return problem.New(problem.Unsupported, "this statement cannot check the lease of a job").
				WithHint("use UPDATE or DELETE with WHERE %s = $1 AND %s = $2, once for each job", catalog.JobColumn, datafile.OffsetColumn)
		}
	}
	return nil
}

// conflict reports that a search has not found the version that it expects. It proposes a mutation
// that cannot succeed, so that apply describes the conflict, or recognizes a repeated request.
func (s *searcher) conflict(ctx context.Context, key []datum.Value, e expectation) error {
	c := &changer{statement: s.statement, table: s.table, expect: e, returning: s.result, batch: s.statement.batch()}
	c.mutation = func(m mutation.Mutation) (mutation.Mutation, error) {
		if m.Where = (expr.Literal{Value: datum.BoolOf(false)}); s.remove {
			m.Op = mutation.Remove
		}
		return m, nil
	}
	return c.byKey(ctx, [][]datum.Value{key}, true)
}
