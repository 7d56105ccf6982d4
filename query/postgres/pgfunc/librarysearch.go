package pgfunc

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/session/setting"
)

const queryParsers = "to_tsquery plainto_tsquery phraseto_tsquery websearch_to_tsquery"

func searchSignatures() []Signature { return slices.Concat(tsvectorSignatures(), tsquerySignatures()) }

func tsvectorSignatures() []Signature {
	var o overloadSet
	o.template("to_tsvector", "", "(regconfig, text) tsvector", "$n($*)")
	o.template("to_tsvector", "json jsonb", "(regconfig, T) tsvector", "pg_$n($*)")
	o.template("json_to_tsvector", "json", "(regconfig, T, jsonb) tsvector", "pg_json_to_tsvector($*)")
	o.template("jsonb_to_tsvector", "jsonb", "(regconfig, T, jsonb) tsvector", "pg_json_to_tsvector($*)")
	o.template("array_to_tsvector", "", "(_text) tsvector", "pg_$n($1)")
	o.template("|| tsvector_concat", "tsvector", "(T, T) T", "tsvector_concat($*)")
	o.template("setweight", "tsvector", "(T, char, _text?) T", "$n($*)")
	o.template("strip", "tsvector", "(T) T", "pg_$n($1)")
	o.template("ts_delete", "text _text", "(tsvector, T) tsvector", "pg_$n($*)")
	o.template("ts_filter", "tsvector", "(T, _char) T", "pg_$n($*)")
	o.template("length", "tsvector", "(T) int4", "pg_tsvector_length($1)")
	o.template("tsvector_to_array", "tsvector", "(T) _text", "CAST(pg_tsvector_column($1, 'lexeme') AS TEXT[])")
	o.template("ts_lexize", "", "(regdictionary, text) _text", "CAST(pg_$n($*) AS TEXT[])")
	o.set("unnest", "tsvector", "(T) record", func(_ *Env, c Call) (r Result, _ error) {
		for _, column := range [][2]string{{"lexeme", "text"}, {"positions", "_int2"}, {"weights", "_text"}} {
			t, list := pgvalue.Named(column[1]), sqltree.Call.With("pg_tsvector_column", c.Args[0].Node, sqltree.String.With(column[0]))
			r.Set = append(r.Set, SetColumn{Column: pgvalue.Column{Name: column[0], Type: t}, List: castAs(list, t.Array()).Node})
		}
		return r, nil
	})
	return o
}

func tsquerySignatures() []Signature {
	var o overloadSet
	o.template(queryParsers, "", "(regconfig, text) tsquery", "$n($*)")
	o.template("@@ @@@ ts_match_vq", "", "(tsvector, tsquery) bool", "ts_match_vq($*)")
	o.template("@@ @@@ ts_match_qv", "", "(tsquery, tsvector) bool", "ts_match_vq($2, $1)")
	o.template("&& tsquery_and", "tsquery", "(T, T) T", "tsquery_and($*)")
	o.template("|| tsquery_or", "tsquery", "(T, T) T", "tsquery_or($*)")
	o.template("<-> tsquery_phrase", "tsquery", "(T, T, int4?) T", "tsquery_phrase($*)")
	o.template("!! tsquery_not", "tsquery", "(T) T", "tsquery_not($1)")
	o.template("@>", "tsquery", "(T, T) bool", "pg_tsq_mcontains($*)")
	o.template("<@", "tsquery", "(T, T) bool", "pg_tsq_mcontains($2, $1)")
	o.template("numnode", "", "(tsquery) int4", "pg_$n($1)")
	o.template("querytree", "", "(tsquery) text", "pg_$n($1)")
	o.template("ts_rank ts_rank_cd", "", "(tsvector, tsquery, int4?) float4", "$n($*)")
	o.template("ts_rank ts_rank_cd", "", "(_float4, tsvector, tsquery, int4?) float4", "pg_$n($*)")
	o.template("ts_headline", "", "(regconfig, text, tsquery, text?) text", "$n($*)")
	return o
}

// defaultSearchSignatures has the overloads without a configuration, for which $C stands.
var defaultSearchSignatures = sync.OnceValue(func() map[string][]Signature {
	var o overloadSet
	o.template("get_current_ts_config", "", "() regconfig", "$C")
	o.template("to_tsvector", "", "(text) tsvector", "$n($C, $1)")
	o.template("to_tsvector", "json jsonb", "(T) tsvector", "pg_$n($C, $1)")
	o.template("json_to_tsvector", "json", "(T, jsonb) tsvector", "pg_json_to_tsvector($C, $1, $2)")
	o.template("jsonb_to_tsvector", "jsonb", "(T, jsonb) tsvector", "pg_json_to_tsvector($C, $1, $2)")
	o.template(queryParsers, "", "(text) tsquery", "$n($C, $1)")
	o.template("ts_headline", "", "(text, tsquery) text", "$n($C, $1, $2)")
	o.template("ts_headline", "", "(text, tsquery, text) text", "$n($C, $1, $2, $3)")
	o.template("@@", "", "(text, tsquery) bool", "ts_match_vq(to_tsvector($C, $1), $2)")
	o.template("@@", "", "(text, text) bool", "ts_match_vq(to_tsvector($C, $1), plainto_tsquery($C, $2))")
	return o.byName()
})

func (o *overloadSet) byName() map[string][]Signature {
	all := map[string][]Signature{}
	for _, s := range *o {
		name, _, _ := strings.Cut(s.Declaration, "(")
		all[name] = append(all[name], s)
	}
	return all
}

// DefaultSearch returns the overloads of a name that use default_text_search_config.
func DefaultSearch(name string, s setting.Search) []Signature {
	all := slices.Clone(defaultSearchSignatures()[name])
	for i := range all {
		all[i].Template = strings.ReplaceAll(all[i].Template, "$C", "'"+strings.TrimPrefix(s.Value(setting.SearchConfig), "pg_catalog.")+"'")
	}
	return all
}

// matchesAny translates @@ ANY to a condition that can use an index.
func matchesAny(vector *sqltree.Node, queries []*sqltree.Node) Expr {
	tests := make([]*sqltree.Node, len(queries))
	for i, q := range queries {
		tests[i] = sqltree.Call.With(textsearch.MatchFunction, vector, q)
	}
	return exprOf(pgvalue.Bool, sqltree.Group.Of(sqltree.Chain("OR", tests...)))
}

// CheckOrdered refuses the types of text search, whose texts do not have PostgreSQL's order.
func CheckOrdered(t pgvalue.Type) error {
	if oneOf(baseOf(t), pgvalue.TSVector, pgvalue.TSQuery, pgvalue.RegConfig) {
		return problem.New(problem.Unsupported, "ordering values of type %s is not supported", t).WithHint("cast them to text")
	}
	return nil
}
