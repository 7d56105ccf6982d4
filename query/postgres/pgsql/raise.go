package pgsql

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// raise returns the result of a path that begins with RAISE. A replica has no client, so a notice is omitted.
func (r *reducer) raise(s *syntax.Raise, rest []syntax.Statement) typed {
	r.need(!r.staging.prefersCalls && (s.Level == "" || r.called.Volatility != routinedef.Volatile), "it uses RAISE")
	if s.Level != "" {
		return r.run(rest)
	}
	condition, parts := s.Condition, map[string]*sqltree.Node{}
	if s.Format != nil {
		parts["MESSAGE"] = r.message(*s.Format, s.Args)
	}
	for _, o := range s.Options {
		x := r.evaluate(o.Value, pgvalue.Builtin(pgvalue.Text))
		r.need(parts[o.Name] == nil && (o.Name != "ERRCODE" || condition == ""), "it repeats an option of RAISE")
		parts[o.Name] = x.Node
		if o.Name == "ERRCODE" {
			r.need(x.Constant != nil, "its ERRCODE is not a constant")
			condition = *x.Constant
		}
	}
	r.need(condition != "" || len(parts) > 0, "it uses RAISE without parameters")
	condition = cmp.Or(condition, "P0001")
	states := syntax.StatesOf(condition)
	r.need(states != nil, "it raises an unknown condition")
	return r.failure(cmp.Or(when(states[0] != "00000", states[0]), "P0001"), cmp.Or(parts["MESSAGE"], sqltree.String.With(condition)), parts["DETAIL"], parts["HINT"])
}

// failedAssert is the action of the path on which the condition of an ASSERT is not true. A definition must
// not depend on the session, so it ignores plpgsql.check_asserts.
type failedAssert struct{ *syntax.Assert }

func (r *reducer) failAssert(message *syntax.SQL) typed {
	text := r.evaluate(message, pgvalue.Builtin(pgvalue.Text))
	return r.failure("P0004", sqltree.Fill("coalesce($1, 'assertion failed')", text.Node), nil, nil)
}

// failure returns a result that raises an error. detail and hint may be nil.
func (r *reducer) failure(state string, message, detail, hint *sqltree.Node) typed {
	empty := sqltree.String.With("")
	failing := sqltree.Call.With(pgeval.Raise, sqltree.String.With(state), message, cmp.Or(detail, empty), cmp.Or(hint, empty))
	result := r.evaluate(nil, r.called.Result)
	return typed{Node: onlyIf(failing, result.Node), Type: result.Type}
}

// message replaces each % of a format with an argument. The parser has checked their number.
func (r *reducer) message(format string, args []*syntax.SQL) *sqltree.Node {
	var parts []*sqltree.Node
	for {
		before, after, found := strings.Cut(format, "%")
		parts = append(parts, sqltree.String.With(before))
		if !found {
			return sqltree.Group.Of(sqltree.Chain("||", parts...))
		}
		if format, found = strings.CutPrefix(after, "%"); found {
			parts = append(parts, sqltree.String.With("%"))
			continue
		}
		x := r.evaluate(args[0], pgvalue.Type{})
		text, err := r.env.Call(pgfunc.Call{Name: "concat", Args: []typed{x}}) // unlike a cast, it writes a boolean as t or f
		r.check(-1, err)
		parts, args = append(parts, sqltree.Fill("(CASE WHEN $1 IS NULL THEN '<NULL>' ELSE $2 END)", x.Node, text.Node)), args[1:]
	}
}
