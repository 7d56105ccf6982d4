package subscribe

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// queryCache returns the same compiled query to all subscribers that request the same query. It
// retains a query only while a subscriber references it. It is safe for concurrent use.
type queryCache struct {
	cluster    string // for the tags of queries
	statements internTable[string, parsedText]
	compiled   internTable[queryKey, liveQuery]
}

// parse parses sql. Texts that differ only in literals are parsed once.
func (c *queryCache) parse(sql string) (*parsedQuery, error) {
	if t, ok := parse.TemplateOf(sql); ok {
		s, err := c.parseText(t.Text)
		// GROUP BY compares expressions, so their literals must not become parameters
		if err == nil && !hasResult(s.Relational) {
			return &parsedQuery{parsedText: s, params: t.Params, literals: t.Literals}, nil
		}
	}
	s, err := c.parseText(sql)
	return &parsedQuery{parsedText: s}, err
}

// parsedText is the tree of a text or of a template.
type parsedText struct {
	*parse.Relational
	usesCaller bool
}

func (c *queryCache) parseText(sql string) (*parsedText, error) {
	return c.statements.get(sql, func() (*parsedText, error) {
		s, err := parseQuery(sql)
		return &parsedText{s, err == nil && usesCaller(s)}, err
	})
}

// parsedQuery is the parsed text of a query.
type parsedQuery struct {
	*parsedText // shared by texts that differ only in literals

	params   int           // number of parameters in the text itself
	literals []datum.Value // values of the parameters that replace literals
}

// bind substitutes params for the parameters, and the literals for the parameters that replaced
// them.
func (s *parsedQuery) bind(params []datum.Value, fields []datum.Field, v visibility) (*parse.Relational, error) {
	if len(s.literals) > 0 {
		if len(params) < s.params {
			return nil, problem.New(problem.BadRequest, "parameter $%d is not given", s.params).WithHint("the statement has %d params", len(params))
		}
		params = slices.Concat(params[:s.params], s.literals)
	}
	return bindParams(widened(exactTexts(s.Relational, params, fields, v), params, fields), params)
}

// queryKey holds everything that distinguishes two live queries.
type queryKey struct {
	sql     string
	params  string // encoded
	owner   string // only this user's rows; empty: all
	policy  string // row condition of the table's policies
	caller  string // results of the caller functions in the query, encoded
	table   log.TableID
	version uint32 // schema version of the table

	coalesce bool
}

// compile returns the live query of r for callers with visibility v. s is the parsed text of r.
func (c *queryCache) compile(r *Request, s *parsedQuery, t *catalog.Table, v visibility) (*liveQuery, error) {
	if r.Coalesce && t.Kind == catalog.Stream {
		return nil, problem.New(problem.Unsupported, "the rows of stream %s do not change: there is nothing to coalesce", t.QualifiedName()).
			WithHint("leave out coalesce")
	}
	var params []byte
	for _, v := range r.Params {
		params = datum.AppendValue(params, v)
		if document, ok := v.Document(); ok { // equal lists can have different documents
			params = datum.AppendValue(append(params, 0xff), document)
		}
	}
	// A slow subscriber to a result receives only the latest version anyway.
	coalesce := r.Coalesce && !hasResult(s.Relational)
	key := queryKey{sql: r.SQL, params: string(params), owner: v.owner, policy: v.text, table: t.ID, version: t.Schema().Version, coalesce: coalesce}
	bind := func() (*parse.Relational, error) { return s.bind(r.Params, t.Fields(), v) }
	if s.usesCaller {
		bound, err := bind()
		if err == nil {
			bound, key.caller, err = v.callerInfo.bind(bound)
		}
		if err != nil {
			return nil, err
		}
		bind = func() (*parse.Relational, error) { return bound, nil }
	}
	q, err := c.compiled.get(key, func() (*liveQuery, error) {
		bound, err := bind()
		if err != nil {
			return nil, err
		}
		if len(r.Params) > 0 || key.caller != "" {
			if err := checkExpansion(r, bound); err != nil {
				return nil, err
			}
		}
		q, err := newLiveQuery(r.SQL, bound, t, v.shared())
		if err != nil {
			return nil, err
		}
		q.statement, q.coalesce, q.key, q.tag = s.parsedText, coalesce, key, q.fingerprint.tagIn(c.cluster)
		return q, nil
	})
	if err == nil {
		err = v.callerInfo.mayRead(q)
	}
	if err != nil {
		return nil, err
	}
	return q, nil
}

// withVisibility returns the same query as q for callers with another visibility. t is the current
// definition of its table.
func (c *queryCache) withVisibility(q *liveQuery, t *catalog.Table, v visibility) (*liveQuery, error) {
	key := q.key
	key.owner, key.policy = v.owner, v.text
	return c.compiled.get(key, func() (*liveQuery, error) {
		bound := q.bound
		bound.visibility = v.shared()
		next, err := bound.compile(q.sql, t)
		if err != nil {
			return nil, err
		}
		next.statement, next.coalesce, next.key, next.tag = q.statement, q.coalesce, key, next.fingerprint.tagIn(c.cluster)
		return next, nil
	})
}
