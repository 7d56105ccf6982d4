package compiled

import (
	"cmp"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// Cache returns the same compiled query to all subscribers that request the same query. It
// retains a query only while a subscriber references it. It is safe for concurrent use.
type Cache struct {
	Cluster, Origin string // IDs for the tags; Origin is the cluster that created the tables

	statements internTable[string, parsedText]
	compiled   internTable[queryKey, Query]
}

// Parse parses sql. Texts that differ only in literals are parsed once.
func (c *Cache) Parse(sql string) (*Statement, error) {
	if t, ok := parse.TemplateOf(sql); ok {
		s, err := c.parseText(t.Text)
		// GROUP BY compares expressions, so their literals must not become parameters
		if err == nil && !hasResult(s.Relational) {
			return &Statement{sql: sql, text: s, params: t.Params, literals: t.Literals}, nil
		}
	}
	s, err := c.parseText(sql)
	return &Statement{sql: sql, text: s}, err
}

// parsedText is the tree of a text or of a template.
type parsedText struct {
	*parse.Relational
	cache      *Cache
	usesCaller bool
}

func (c *Cache) parseText(sql string) (*parsedText, error) {
	return c.statements.get(sql, func() (*parsedText, error) {
		s, err := parseQuery(sql)
		return &parsedText{s, c, err == nil && usesCaller(s)}, err
	})
}

// Statement is the parsed text of one subscriber's query. It is not safe for concurrent use.
type Statement struct {
	Params   []datum.Value
	Coalesce bool // the subscriber merges the changes of each row

	sql      string
	text     *parsedText   // shared by texts that differ only in literals
	params   int           // number of parameters in the text itself
	literals []datum.Value // values of the parameters that replace literals
}

// TableName returns the name of the table. namespace, which may be empty, applies if it is unqualified.
func (s *Statement) TableName(namespace string) (string, string) {
	return cmp.Or(s.text.From.Table.Namespace, namespace, catalog.DefaultNamespace), s.text.From.Table.Name
}

// HasResult reports whether the query groups or sorts its rows.
func (s *Statement) HasResult() bool { return hasResult(s.text.Relational) }

// bind substitutes Params for the parameters, and the literals for the parameters that replaced
// them.
func (s *Statement) bind(fields []datum.Field, caller Caller) (*parse.Relational, error) {
	params := s.Params
	if len(s.literals) > 0 {
		if len(params) < s.params {
			return nil, problem.New(problem.BadRequest, "parameter $%d is not given", s.params).WithHint("the statement has %d params", len(params))
		}
		params = slices.Concat(params[:s.params], s.literals)
	}
	return bindParams(widened(exactTexts(s.text.Relational, params, fields, caller), params, fields), params)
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
	losses  uint32 // see catalog.Table

	coalesce bool // events carry the data needed to merge them
}

// ParamsKey encodes the values of parameters.
func ParamsKey(values []datum.Value) string {
	var params []byte
	for _, v := range values {
		params = datum.AppendValue(params, v)
		if document, ok := v.Document(); ok { // equal lists can have different documents
			params = datum.AppendValue(append(params, 0xff), document)
		}
	}
	return string(params)
}

// ErrRequest is the cause of an error that concerns an option of a request, not its query.
var ErrRequest = errors.New("compiled: invalid request")

// Compile returns the query on t for a caller with visibility v.
func (s *Statement) Compile(t *catalog.Table, v Visibility, caller Caller) (*Query, error) {
	if s.Coalesce && t.Kind == catalog.Stream {
		return nil, problem.New(problem.Unsupported, "the rows of stream %s do not change: there is nothing to coalesce", t.QualifiedName()).
			WithHint("leave out coalesce").Because(ErrRequest)
	}
	// A slow subscriber to a result receives only the latest version anyway.
	coalesce := s.Coalesce && !s.HasResult()
	key := queryKey{
		sql: s.sql, params: ParamsKey(s.Params), owner: v.Owner, policy: v.Text, table: t.ID, version: t.Schema().Version, losses: t.Losses, coalesce: coalesce,
	}
	bind := func() (*parse.Relational, error) { return s.bind(t.Fields(), caller) }
	if s.text.usesCaller {
		bound, err := bind()
		if err == nil {
			bound, key.caller, err = caller.bind(bound)
		}
		if err != nil {
			return nil, err
		}
		bind = func() (*parse.Relational, error) { return bound, nil }
	}
	q, err := s.text.intern(key, func() (*Query, error) {
		bound, err := bind()
		if err != nil {
			return nil, err
		}
		if len(s.Params) > 0 || key.caller != "" {
			if err := s.checkExpansion(bound); err != nil {
				return nil, err
			}
		}
		return newQuery(s.sql, bound, t, v)
	})
	if err == nil {
		err = caller.MayRead(q)
	}
	if err != nil {
		return nil, err
	}
	s.sql = q.SQL // all subscribers of q share this copy
	return q, nil
}

// WithVisibility returns the same query as q for callers with another visibility. t is the current
// definition of its table.
func (q *Query) WithVisibility(t *catalog.Table, v Visibility) (*Query, error) {
	key := q.key
	key.owner, key.policy = v.Owner, v.Text
	return q.statement.intern(key, func() (*Query, error) {
		bound := q.bound
		bound.Visibility = v
		return bound.compile(q.SQL, t)
	})
}

// intern returns the cached query of the text for a key, and calls compile if there is none.
func (p *parsedText) intern(key queryKey, compile func() (*Query, error)) (*Query, error) {
	return p.cache.compiled.get(key, func() (*Query, error) {
		q, err := compile()
		if err == nil {
			q.statement, q.key, q.Tag = p, key, q.Fingerprint.tagIn(p.cache.Cluster)
		}
		return q, err
	})
}

// Candidates returns the rows of t that the query could match for any caller.
func (s *Statement) Candidates(t *catalog.Table, caller Caller) *predicate.Rows {
	var where expr.Node
	if bound, err := s.bind(t.Fields(), caller); err == nil && s.checkExpansion(bound) == nil { // Compile reports an error
		where = bound.Where
	}
	return predicate.Of(t, where, "")
}

// parseQuery parses a SELECT, optionally preceded by SUBSCRIBE TO. It rejects statements that
// are not incremental live queries.
func parseQuery(sql string) (*parse.Relational, error) {
	statements, err := parse.Batch(sql)
	if err != nil {
		return nil, err
	}
	if len(statements) != 1 {
		return nil, parse.ErrNotIncremental
	}
	var sel parse.Select
	switch s := statements[0].Statement.(type) {
	case parse.Select:
		sel = s
	case parse.Subscribe:
		sel = s.Select
	default:
		return nil, parse.ErrNotIncremental
	}
	return sel.Live()
}

// explain converts an error of compiling a query.
func explain(sql string, err error) error {
	if _, ok := errors.AsType[*funckind.SelectOnly](err); ok {
		return parse.ErrNotIncremental
	}
	if problem.Is(err, problem.UnknownColumn) {
		return parse.ExplainUnknownColumn(sql, problem.As(err))
	}
	return err
}
