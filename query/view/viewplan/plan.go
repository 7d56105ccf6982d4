// Package viewplan translates a query to a dataflow plan, or explains why it cannot be maintained
// incrementally. The query must already be valid for SELECT.
//
// The translator turns the bound query into a tree of relations, whose columns have unique names,
// called symbols. It uses the rewriter, which makes joins of subqueries, moves conditions towards the
// sources, and then reorders inner joins. The expirer applies a lateness, and the lowerer produces the
// plan. The keyFinder and the timeFinder answer their questions about relations. All of them panic
// with a refusal, which Build returns.
package viewplan

import (
	"encoding/json"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
)

// Result is a planned query.
type Result struct {
	Plan       json.RawMessage
	Sources    []catalog.Source
	Types      []datum.Type
	Keys       [][]int // sets of columns that are known to be unique, the preferred one first
	Unique     [][]int // like Keys, but without the columns that follow from a primary key among them
	AppendOnly bool
	PerUser    bool // the first column is _user of a user table, and no row depends on those of other users

	KeepsEvents bool     // a part of the state grows with the events, despite a lateness
	Closing     *Closing // may be nil
	Frontier    *catalog.Frontier
}

// Options describes the view or queue for which a query is planned.
type Options struct {
	Catalog   *catalog.Catalog
	Namespace string
	ViewQuery func(*catalog.StoredView) string // returns the text of a plain view
	Order     []int                            // the position in the select list for each column of the result
	Omitted   int                              // the number of columns at the end of Order that the plan leaves out
	Queue     bool                             // each new row ID becomes a job
	Exact     bool                             // the cluster has feature.Safeguards
	Deep      bool                             // all nodes can analyze long chains of projections
	Version   int                              // of the plan: the highest that all nodes can run
	Expiry    catalog.Expiry
	Within    *catalog.StoredView // see bind.Options
}

// Build plans a query. The error is a *problem.Error.
func Build(sql string, o Options) (result Result, err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case refusal:
			err = cause.problem()
		case *problem.Error:
			err = cause
		default:
			panic(cause)
		}
	}()
	return planned(bound(sql, o), o), nil
}

// planned runs the phases on a bound query.
func planned(q *plan.Query, o Options) (result Result) {
	symbols, sources := &symbolTable{version: o.Version, exact: o.Exact, deep: o.Deep}, new(sourceList)
	keys, times := keyFinder{symbols, o.Queue}, timeFinder{symbols}
	rw := rewriter{symbols, keys, sources}
	r, outputs := translate(q, o.Order, rw)
	outputs = outputs[:len(outputs)-o.Omitted]
	for _, symbol := range outputs {
		result.Types = append(result.Types, symbols.typeOf(ref(symbol)).Plain())
	}
	result.Keys = keysAmong(keys.of(r), outputs)
	mayBeStream := len(sources.tables) > 0 && !r.contains(flowplan.LeftJoin) // even if reorder makes it an inner join
	r = rw.nestLookups(rw.reorder(r))
	if o.Expiry.Lateness > 0 {
		r = expirer{o.Expiry, symbols, keys, times}.withExpiry(r, outputs, &result)
		result.Keys, result.KeepsEvents = keysAmong(keys.of(r), outputs), r.keepsEvents()
	}
	rw.shareAllLimits(r)
	r = rw.sinkFilters(r)
	root := lowerer{sources.tables, symbols, keys, times}.exactly(r, outputs)
	encoded, err := json.Marshal(dataflow.Plan{Version: o.Version, Root: root, Lateness: lateness(o.Expiry)})
	check(err)
	program, err := dataflow.Compile(encoded)
	check(err)
	result.Plan, result.Sources, result.AppendOnly = encoded, sources.tables, program.AppendOnly() && mayBeStream
	result.Unique = keysAmong(keys.minimal(r), outputs)
	result.PerUser = slices.Equal(r.userColumns(), outputs[:1]) && keys.separates(r, outputs[0])
	return result
}

// keysAmong returns the keys that consist of some of the symbols, as positions among those.
func keysAmong(keys [][]string, symbols []string) (all [][]int) {
	for _, key := range keys {
		places := make([]int, len(key))
		for i, symbol := range key {
			places[i] = slices.Index(symbols, symbol)
		}
		if !slices.Contains(places, -1) {
			all = append(all, places)
		}
	}
	return all
}

// bound parses and binds a query, with the plain views that it reads.
func bound(sql string, o Options) *plan.Query {
	parsed := func(sql string) (*parse.Relational, error) {
		if _, calls, _ := parse.ChangesCalls(sql); len(calls) > 0 {
			refuse("it reads CHANGES")
		}
		return parse.ParseMaintained(sql)
	}
	q, err := parsed(sql)
	check(err)
	var views []*catalog.StoredView
	view := func(v *catalog.StoredView, _ string) (*parse.Relational, error) {
		views = append(views, v)
		return parsed(o.ViewQuery(v))
	}
	r, err := bind.Query(q, bind.Options{Catalog: o.Catalog, Namespace: o.Namespace, View: view, Within: o.Within, Standing: true, Stored: true})
	if name := subjectOf(err); strings.HasPrefix(name, "pg_") && !strings.Contains(sql, name) { // only a translation has this name
		for _, v := range views {
			if strings.Contains(v.Query, name) && !strings.Contains(strings.ToLower(sql), strings.ToLower(v.Name)) { // the caller may not know it
				refuse("a nested view has an expression that only a SELECT can evaluate")
			} else if strings.Contains(v.Query, name) {
				refuse("the view %s has an expression that only a SELECT can evaluate", v.QualifiedName())
			}
		}
	}
	check(err)
	return r.Query
}
