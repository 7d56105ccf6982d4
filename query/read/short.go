package read

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
)

// shortRead is one execution of a query by package exec.
type shortRead struct {
	*variant
	env       exec.Env
	policies  []*policy.Bound
	rewound   bool
	tentative bool // a fallback says nothing about later executions
	exec.Result
}

func fallback(reason string) error { return &exec.Fallback{Reason: reason} }

var errNoSnapshot = fallback("the state does not have the snapshot of the transaction")

// FromState answers a query from keys and indexes. path is that of call.Usage. If it is empty and err
// is nil, DuckDB has to answer the query, and nothing was sent yet.
func (e *Engine) FromState(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) (path string, err error) {
	var r shortRead
	defer r.Release()
	err = p.align.Read(ctx, func() error {
		return e.Materializer.RetryAfterCommit(ctx, func() error { return e.runShort(ctx, st.Call, p, changes, &r) })
	})
	st.Usage.Read(r.Path, int64(r.Read))
	if why, ok := errors.AsType[*exec.Fallback](err); ok {
		if st.Usage != nil {
			st.Usage.Reason, st.Usage.MissingIndex = why.Reason, why.Index
		}
		return "", nil
	}
	if err != nil {
		return "", st.Locate(err)
	}
	columns, err := e.columnsOf(ctx, st, p, r.variant)
	if err != nil {
		return "", ctx.Err() // DuckDB reports the error when it runs the query
	}
	if !st.Translated { // the translation has announced the types
		if columns, err = widenLong(columns, r.Values); err != nil {
			return "", err
		}
	}
	if r.Position.IsZero() {
		r.Position = e.Log.Position()
	}
	return r.Path, r.send(columns, out, st.PlanCache)
}

// runShort runs the query, again if a table that policies read changes meanwhile.
func (e *Engine) runShort(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending, r *shortRead) error {
	for range maxReopens {
		err := e.prepareShort(ctx, c, p, changes, r)
		if err == nil && c.Isolation != nil {
			return r.runIsolated(ctx, c, p)
		} else if err == nil {
			err = r.runNow(ctx, p)
		}
		if err != nil || !slices.ContainsFunc(r.policies, func(b *policy.Bound) bool { return !e.Policies.Current(b) }) {
			return err
		}
	}
	return fallback("the tables of its policies change too often")
}

// runNow runs the query on the current rows.
func (r *shortRead) runNow(ctx context.Context, p *Plan) (err error) {
	if p.align == nil {
		r.Result, err = r.program.Run(ctx, r.env)
		return err
	}
	if r.env.View, err = r.env.State.View(); err != nil {
		return err
	}
	defer r.env.View.Close()
	return r.runOnView(ctx, p)
}

// runOnView runs the query on env.View.
func (r *shortRead) runOnView(ctx context.Context, p *Plan) (err error) {
	run := r.program.Run
	if r.tentative {
		run = r.program.Attempt
	}
	if err = r.rewind(ctx, p); err == nil {
		r.Result, err = run(ctx, r.env)
	}
	if errors.Is(err, storage.ErrStale) {
		return errNoSnapshot
	}
	return err
}

func (e *Engine) usesIndexes(c *call.Call) bool {
	return !e.OnlyDuckDB && (c.Local == nil || c.Local.Settings.UsesIndexes())
}

// prepareShort binds the query and the caller's policies.
func (e *Engine) prepareShort(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending, r *shortRead) (err error) {
	if !e.usesIndexes(c) {
		return fallback("enable_indexscan is off")
	}
	if p.calls && c.Whole != nil && c.Whole.InDuckDB {
		return fallback("a fallback would repeat its volatile functions")
	}
	*r = shortRead{env: exec.Env{State: e.Materializer, Catalog: p.catalog, Changes: changes, User: c.Restricted(), SmallTable: e.SmallTable, Room: c.RowLimit()}}
	if r.variant, r.env.Params, err = p.variantFor(c); err != nil {
		return err
	}
	r.env.Session.User, r.env.Calls = c.Caller.Name, p.handler(c)
	if r.Hosts && c.Host == nil {
		return fallback("it reads PostgreSQL's catalog in another dialect")
	} else if r.Hosts {
		r.env.Host = c.Host(ctx)
	}
	if slices.ContainsFunc(r.Inputs, func(in plan.Input) bool { return in.Call != nil }) {
		r.env.Session = c.Functions()
	}
	policies := e.Policies.In(changes).Under(c.Isolation)
	for _, s := range r.Scans {
		if err = r.guard(ctx, policies, c, s); err == nil && s.Within != nil {
			err = r.guard(ctx, policies.Through(s.Within), c, s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *shortRead) guard(ctx context.Context, policies *policy.Engine, c *call.Call, s *plan.Scan) error {
	b, err := policies.For(ctx, c.Caller, s.Table, identity.Select, c.Now)
	if err != nil || !b.Limited {
		return err
	}
	if r.env.Guards == nil {
		r.env.Guards = map[*plan.Scan][]exec.Guard{}
	}
	bound := new(b)
	r.env.Guards[s], r.policies = append(r.env.Guards[s], bound), append(r.policies, bound)
	return nil
}

func (r *shortRead) rows() int { return len(r.Values) / len(r.Outputs) }

func (r *shortRead) send(columns []result.Column, out result.Sink, cached string) error {
	if err := out.Begin(columns); err != nil {
		return err
	}
	for row := range slices.Chunk(r.Values, len(columns)) {
		if err := out.Row(row); err != nil {
			return err
		}
	}
	return out.End(result.Summary{RowCount: int64(r.rows()), Position: r.Position, PlanCache: cached})
}

// In Kalam's dialect, DuckDB defines which queries are valid and how their columns are named. It
// therefore binds each query once, over empty tables, unless the query is plain.

// confirmedColumns are the columns of one text of a variant.
type confirmedColumns struct {
	text    string
	columns []result.Column
}

func (v *variant) findColumns(q *parse.Relational) {
	v.certain = (v.Plain || v.translated) && !q.Respelled
	for _, o := range v.Outputs {
		t := v.Fields[o.Column].Type
		v.columns = append(v.columns, result.Column{Name: o.Name, Type: t.String()})
		v.certain = v.certain && o.Name != "" && !bind.IsUntyped(t)
	}
}

// columnsOf returns the columns of a short query. It fails if DuckDB does not agree on them.
func (e *Engine) columnsOf(ctx context.Context, st call.Statement, p *Plan, v *variant) ([]result.Column, error) {
	if v.certain {
		return v.columns, nil
	}
	if last := v.confirmed.Load(); last != nil && last.text == p.Text {
		return last.columns, nil
	}
	key := fmt.Sprint(v.signature, v.columns, v.namingText(p.Text))
	columns, err := p.planner.short.columns.get(key, func() ([]result.Column, error) { return e.describeEmpty(ctx, st, p) })
	if err != nil {
		return nil, err
	}
	if len(columns) != len(v.columns) {
		return nil, fallback("DuckDB gives it other columns")
	}
	for i, own := range v.columns {
		c := columns[i]
		if c.Type != own.Type && !bind.IsUntyped(v.Fields[v.Outputs[i].Column].Type) ||
			!strings.Contains(c.Name, "(") && !strings.HasPrefix(strings.ToLower(c.Name), strings.ToLower(own.Name)) {
			return nil, fallback(fmt.Sprintf("DuckDB gives its column %d another name or type", i+1))
		}
	}
	v.confirmed.Store(&confirmedColumns{p.Text, columns})
	return columns, nil
}

// namingText returns a query without the literals that cannot be part of the name of a column.
func (v *variant) namingText(query string) string {
	var text strings.Builder
	var last parse.Token
	naming := slices.ContainsFunc(v.columns, func(c result.Column) bool { return c.Name == "" })
	depth := 0
	for t := range parse.Tokens(query) {
		switch {
		case t.IsSymbol("("):
			depth++
		case t.IsSymbol(")"):
			depth--
		case t.Is("from") && depth == 0 && !last.Is("distinct") && !last.IsSymbol(".") && !last.Is("as"):
			naming = naming && v.Unnamed
		}
		if naming || t.Kind != parse.TokenString && t.Kind != parse.TokenNumber {
			text.WriteString(t.Text + " ")
		}
		last = t
	}
	return text.String()
}

// describeEmpty returns the columns of a query. Unlike Describe, it loads no table into DuckDB.
func (e *Engine) describeEmpty(ctx context.Context, st call.Statement, p *Plan) (columns []result.Column, err error) {
	st.Call = new(*st.Call)
	st.Calls = nil // the handler would take the description for another execution
	r := duck.Read{Caller: st.Caller, Catalog: p.catalog, Text: p.sql, Now: &st.Now, Enums: slices.Clip(p.enums), Quota: st.Quota.Within(e.PerQuery), Host: st.Host}
	for _, t := range p.Tables {
		r.Enums = append(r.Enums, t.Enums()...)
	}
	err = p.withParameters(st, func(p *Plan, st call.Statement) error {
		snap, err := p.reader.mirrors.Open(ctx, r)
		if err != nil {
			return err
		}
		defer snap.Close()
		if p, err = p.overEmpty(ctx, snap); err == nil {
			columns, err = p.describe(ctx, st, snap)
		}
		return err
	})
	return columns, err
}

// overEmpty returns the plan with an empty view in place of each table.
func (p *Plan) overEmpty(ctx context.Context, snap *duck.Snapshot) (*Plan, error) {
	q := *p
	q.edits = slices.Clone(p.edits)
	for i := range q.edits {
		e := &q.edits[i]
		for _, s := range slices.Backward(e.scans) {
			if s.barrier != nil {
				continue
			}
			name, err := snap.Name(ctx, s.table.ID, duck.EmptyTable(s.table, s.full))
			if err != nil {
				return nil, err
			}
			e.with = e.with[:s.at] + name + e.with[s.at+len(s.view):]
		}
	}
	return &q, q.apply()
}
