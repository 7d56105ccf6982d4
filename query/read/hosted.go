package read

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/catalogmemo"
	"kalamlog.dev/kalam/query/read/access"
)

// hostedRelations returns the relations of a query whose result follows from PostgreSQL's catalog alone.
// It returns nil for any other query.
func (p *Plan) hostedRelations() (names []string) {
	if len(p.readings) == 0 || p.clock || p.calls || p.volatile != "" || len(p.enums) > 0 {
		return nil
	}
	for _, r := range p.readings {
		if r.computed == nil || r.computed.Hosted == nil {
			return nil
		}
		names = append(names, r.computed.Name)
	}
	for t := range parse.Tokens(p.sql) {
		if builtin.FunctionKindOf(t.Text) == funckind.Caller {
			return nil
		}
	}
	return names
}

// fromMemo is FromDuckDB, but may reuse the result of a query on PostgreSQL's catalog.
func (e *Engine) fromMemo(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) error {
	relations := p.hostedRelations()
	if relations == nil || st.Host == nil || st.Describe {
		return e.FromDuckDB(ctx, st, p, changes, out)
	}
	q := catalogmemo.Query{User: st.Caller.Name, SQL: p.sql, Params: p.given(st.Params), Relations: relations, Host: st.Host(ctx)}
	sum := result.Summary{Position: e.Log.Position(), PlanCache: st.PlanCache}
	return e.Plans.hosted.Answer(q, out, sum, func(host duck.Host, out result.Sink) error {
		st.Call = new(*st.Call)
		st.Host = func(context.Context) duck.Host { return host }
		return e.FromDuckDB(ctx, st, p, changes, out)
	})
}
