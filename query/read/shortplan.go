package read

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/read/exec"
)

// Limits of what a cached plan keeps for package exec.
const (
	maxTemplates = 8
	maxVariants  = 4
	maxShortText = 1 << 20
	maxInlined   = 4 << 10 // bytes of parameters in a cached variant
)

// memo is a small cache that is emptied when it is full. It is safe for concurrent use.
type memo[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]V
}

// get returns the value of a key. It does not remember an error of compute.
func (m *memo[K, V]) get(key K, compute func() (V, error)) (V, error) {
	m.mu.Lock()
	v, ok := m.values[key]
	m.mu.Unlock()
	if ok {
		return v, nil
	}
	v, err := compute()
	if err != nil {
		return v, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values == nil || len(m.values) == maxTemplates {
		m.values = map[K]V{}
	}
	m.values[key] = v
	return v, nil
}

// shortPlans is shared by the texts with one normal form.
type shortPlans struct {
	templates memo[string, *template]
	views     memo[localView, *parse.Relational]
	columns   memo[string, []result.Column]
}

// shortText is the template of one text. It is found when the text first runs.
type shortText struct {
	once sync.Once
	parse.Template
	template *template
}

// template is a parsed query whose compared literals are parameters.
type template struct {
	query    *parse.Relational
	err      error
	variants [maxVariants]atomic.Pointer[variant]
	next     atomic.Uint32
}

// variant is a template that is bound for some types of parameters.
type variant struct {
	bind.Result
	err        error
	signature  string
	translated bool
	live       bool
	inlined    []datum.Value // the values of Inlined
	program    *exec.Program
	columns    []result.Column // as the binder has found them
	certain    bool            // DuckDB need not confirm them
	confirmed  atomic.Pointer[confirmedColumns]
}

// variantFor returns the bound query for a call, and the values of its parameters.
func (p *Plan) variantFor(c *call.Call) (*variant, []datum.Value, error) {
	text := p.short
	text.once.Do(func() { p.findTemplate(c.Built) })
	t, params := text.template, c.Params
	if err := cmp.Or(t.err, p.checkArrays(params)); err != nil {
		return nil, nil, err
	}
	if len(params) < text.Params {
		return nil, nil, fallback("a parameter has no value")
	}
	params = append(params[:text.Params:text.Params], text.Literals...)
	signature := bind.AppendSignature(make([]byte, 0, 64), params)
	for i := range t.variants {
		if v := t.variants[i].Load(); v != nil && v.signature == string(signature) && v.translated == c.Translated && v.live == c.Caller.Subscribes && v.hasInlined(params) {
			return v, params, v.err
		}
	}
	v, size := p.newVariant(t.query, c, params), 0
	for _, value := range v.inlined {
		size += value.Size()
	}
	if size <= maxInlined {
		t.variants[t.next.Add(1)%maxVariants].Store(v)
	}
	return v, params, v.err
}

func (v *variant) hasInlined(params []datum.Value) bool {
	return slices.EqualFunc(v.Inlined, v.inlined, func(i int, value datum.Value) bool { return params[i] == value })
}

// findTemplate parses the query unless it has a tree or is the built one, which may be nil.
func (p *Plan) findTemplate(built *parse.Built) {
	text := p.short
	if why := p.needsDuckDB(); why != "" {
		text.template = &template{err: fallback(why)}
		return
	}
	switch {
	case p.tree != nil:
		if built = sqltree.Built(p.tree, p.Text); built == nil {
			built = fromText(p.tree.String())
		}
	case built == nil || built.Text != p.Text:
		built = fromText(p.Text)
	}
	text.Template = built.Template
	text.template, _ = p.planner.short.templates.get(text.Text, func() (*template, error) {
		q, err := built.Query()
		if why := problem.As(err); why != nil {
			err = unsupported(why.Message)
		}
		return &template{query: q, err: err}, nil
	})
}

func fromText(text string) *parse.Built {
	t, ok := parse.TemplateOf(text)
	if !ok {
		t = parse.Template{Text: text}
		for _, a := range parse.Parameters(text) {
			t.Params = max(t.Params, a.Number)
		}
	}
	return &parse.Built{Text: text, Template: t, Query: func() (*parse.Relational, error) { return parse.ParseRelational(t.Text) }}
}

func unsupported(detail string) error {
	return &exec.Fallback{Reason: "only DuckDB supports a part of it, which EXPLAIN names", Detail: detail}
}

// needsDuckDB returns a reason that is known without parsing the query, or "".
func (p *Plan) needsDuckDB() string {
	switch {
	case len(p.past) > 0:
		return "it reads past rows"
	case slices.ContainsFunc(p.readings, func(r reading) bool { return r.computed != nil && r.computed.Hosted == nil }):
		return "it reads a system table"
	case len(p.Text) > maxShortText:
		return "it is too large"
	case p.planner.within != nil, len(p.pivots)+p.planner.Questions > 0, p.unknownType, strings.Contains(p.sql, builtin.JoinBytes):
		return "it uses syntax beyond PostgreSQL's"
	}
	return ""
}

// bind sets v.Result and the values that it has inlined.
func (v *variant) bind(q *parse.Relational, o bind.Options) (err error) {
	o.Params = slices.Clone(o.Params)
	for i, value := range o.Params { // the plan outlives the request
		o.Params[i] = value.Clone()
	}
	v.Result, err = bind.Query(q, o)
	for _, i := range v.Inlined {
		v.inlined = append(v.inlined, o.Params[i])
	}
	return err
}

func (p *Plan) newVariant(q *parse.Relational, c *call.Call, params []datum.Value) *variant {
	v := &variant{signature: string(bind.AppendSignature(nil, params)), translated: c.Translated, live: c.Caller.Subscribes}
	o := bind.Options{
		Catalog: p.planner.catalog, Namespace: p.planner.namespace, View: p.parseView,
		Params: params, Literals: len(p.short.Literals), Translated: c.Translated, Streams: v.live,
	}
	if !v.live {
		o.Hosted = p.hostedRelation
	}
	switch err := v.bind(q, o); {
	case err != nil:
		v.err = unsupported(err.Error())
	case slices.ContainsFunc(v.Scans, func(s *plan.Scan) bool { return !p.authorizes(s, v.Used) }):
		v.err = fallback("DuckDB resolves one of its names differently")
	case v.Misread != nil && v.Plain: // DuckDB finds that only where it evaluates the text
		v.err = v.Misread
	case v.Misread != nil:
		v.err = fallback("it has an ambiguous date")
	default:
		v.program = exec.New(v.Query)
		v.findColumns(q)
	}
	return v
}

func (p *Plan) parseView(v *catalog.StoredView, alias string) (*parse.Relational, error) {
	key := localView{view: v, columns: parse.LongColumnsOf(alias)}
	return p.planner.short.views.get(key, func() (*parse.Relational, error) {
		text, err := p.planner.viewQuery(v, key.columns)
		if err != nil {
			return nil, err
		}
		return parse.ParseRelational(text)
	})
}

// authorizes reports whether CheckRights covers the table of a scan and its used columns. Privileges
// are checked on DuckDB's syntax tree, so a mistake of the binder cannot bypass them.
func (p *Plan) authorizes(s *plan.Scan, used plan.Set) bool {
	return slices.ContainsFunc(p.readings, func(r reading) bool {
		if r.table != s.Table || r.within != s.Within {
			return false
		}
		for place, c := range s.Table.Schema().Columns {
			if r.columns != nil && used.Has(s.Columns[place]) && !c.Hidden && !slices.Contains(r.columns.named, c.Name) && !slices.Contains(r.columns.internal, c.Name) {
				return false
			}
		}
		return true
	})
}
