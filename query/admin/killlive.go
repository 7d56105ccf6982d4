package admin

import (
	"context"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// KillLiveQuery deletes a stored live query. Its owner or an administrator may do that.
func (e *Engine) KillLiveQuery(ctx context.Context, st call.Statement, once write.Once, x parse.KillLiveQuery) (result.Summary, error) {
	if livequery.IsAnonymous(st.Caller) {
		return result.Summary{}, problem.New(problem.Forbidden, "KILL LIVE QUERY needs a user who has signed in").
			WithHint("close the connection of the live query to end it")
	}
	key, err := e.liveQueryKey(st.Caller, x.ID)
	if err != nil {
		return result.Summary{}, err
	}
	m, err := e.Materializer.Catalog().TableByID(catalog.SystemLiveQueries).KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(key)})
	if err != nil {
		return result.Summary{}, err
	}
	m.Miss = mutation.Skip
	if !st.Caller.Admin {
		m.Where = expr.Binary{Op: "=", L: expr.Column{Name: "owner"}, R: expr.Literal{Value: datum.TextOf(st.Caller.Name)}}
	}
	b := once.Batch(st.Call)
	b.Mutations = []mutation.Mutation{m}
	receipt, err := e.Writer.Write(ctx, &b)
	if err != nil {
		return result.Summary{}, err
	}
	if once.Note(receipt); !receipt.Applied[0].Done {
		return result.Summary{}, problem.New(problem.UnknownLiveQuery, "live query %q does not exist", x.ID)
	}
	return result.Summary{RowCount: 1, Position: receipt.Position}, nil
}

// liveQueryKey returns the key of the live query that a caller knows by a name or id. If this node
// has no such row it returns the key that a new one would have: the node may be behind, or the
// statement may be repeated with its idempotency key.
func (e *Engine) liveQueryKey(caller identity.Caller, name string) (string, error) {
	v, err := e.Materializer.View()
	if err != nil {
		return "", fmt.Errorf("open view: %w", err)
	}
	defer v.Close()
	row, err := livequery.Find(v, caller, name)
	if err != nil {
		return "", err
	}
	if row == nil { // if another node has it, its schema is not known here
		if livequery.CheckScope(caller, "") != nil {
			return "", problem.New(problem.UnknownLiveQuery, "live query %q does not exist", name)
		}
		return livequery.Key(caller.Name, name), nil
	}
	names := proposal.DecodeLiveQuery(e.Materializer.Catalog(), row.Row.Column(1).Str(), row.Row.Column(2).Str()).Tables()
	if err := livequery.CheckScopes(caller, names); err != nil {
		return "", err
	}
	return strings.Clone(row.Row.Column(0).Str()), nil
}
