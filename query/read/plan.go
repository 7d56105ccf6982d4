package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/view/align"
)

// Plan is a query that is ready to run. It has the tables that the query reads, and its text for
// DuckDB. It is immutable.
type Plan struct {
	Text     string // as the user wrote it
	source   string // Text with its AS OF clauses
	sql      string // Text for DuckDB, with the names of the tables' views
	edits    []edit // changes that make sql of Text, in order
	Tables   []*catalog.Table
	readings []reading
	catalog  uint64
	reader   *reader
	// params has the numbers of the request's parameters that sql calls $1, $2 and so on. Nil means
	// that sql has all parameters under their own numbers.
	params       []int
	capturesUser bool                  // see CheckCallerWords
	lists        map[int]datum.Type    // by the number of a parameter, see listParameters
	shared       []int                 // parameters that are JSON in some of their places
	tree         *sqltree.Node         // see From
	short        *shortText            // for package exec
	planner      *planner              // makes plans for texts with other literals
	Views        []*catalog.StoredView // views that the query reads, each as often as it is used
	Uses         []catalog.ViewUse     // tables and views that Text itself names
	past         []pastRead            // tables that are read as of a moment
	literals     []int                 // where in Text the literals in conditions begin
	pivots       []pivotValues         // pivots whose columns must be found first
	clock        bool                  // the query may ask for the time
	calls        bool                  // it has callbacks
	volatile     string                // see references.Shape
	timed        bool                  // likewise
	ticking      string                // likewise
	enums        []*datum.Enum         // that casts name
	unknownType  bool                  // a cast names a type that the caller does not see, so the plan is not cached
	carried      []carried             // the last columns of the result have their digits

	committed *extent.Set            // nil except in the copy for one execution; see Engine.withDigits
	align     *align.Reader          // likewise; see Engine.aligned
	isolation *isolation.Transaction // likewise; see Engine.asOfSnapshot
	isOutline bool                   // likewise; see Engine.outlineOf
	maintains bool                   // likewise; see ForMaintenance
}

// edit replaces Text[at:end] by with.
type edit struct {
	at, end int
	with    string
	scans   []scan // scans of the tables whose views are in with, in order
}

// From returns the plan with a tree, which the binder takes instead of the text. The tree may be nil. It
// must return the same rows, and privileges are still checked on the text.
func (p *Plan) From(tree *sqltree.Node) *Plan {
	q := *p
	q.tree = tree
	return &q
}

// given returns the parameters that sql has, in order. all has the parameters of the request.
func (p *Plan) given(all []datum.Value) []datum.Value {
	if all = p.typedLists(all); p.params == nil {
		return all
	}
	out := make([]datum.Value, 0, len(p.params))
	for _, n := range p.params {
		if n <= len(all) {
			out = append(out, all[n-1])
		}
	}
	return out
}

// apply sets sql to Text with all edits.
func (p *Plan) apply() error {
	slices.SortStableFunc(p.edits, func(a, b edit) int { return a.at - b.at })
	var b strings.Builder
	last := 0
	for _, e := range p.edits {
		if e.at < last {
			return problem.New(problem.Unsupported, "the query is written in a way that is not supported here").
				At(parse.CharPosition(p.Text, e.at))
		}
		b.WriteString(p.Text[last:e.at])
		b.WriteString(e.with)
		last = e.end
	}
	p.sql = b.String() + p.Text[last:]
	p.calls = strings.Contains(p.sql, duck.CallbackOpening)
	return nil
}

// position returns the character in Text that a byte of sql comes from, 0 if at is negative.
func (p *Plan) position(at int) int {
	if at < 0 {
		return 0
	}
	grown := 0
	for _, e := range p.edits {
		switch {
		case at < e.at+grown:
			return parse.CharPosition(p.Text, at-grown)
		case at < e.at+grown+len(e.with):
			return parse.CharPosition(p.Text, e.at)
		}
		grown += len(e.with) - (e.end - e.at)
	}
	return parse.CharPosition(p.Text, at-grown)
}

// HasParameters reports whether the query has parameters, such as $1 or ?.
func (p *Plan) HasParameters() bool {
	return p.planner.Questions > 0 || len(parse.Parameters(p.Text)) > 0
}

// FindsColumns reports whether the columns of the result depend on the rows, as in PIVOT t ON
// state.
func (p *Plan) FindsColumns() bool { return len(p.pivots) > 0 }

// OnlyTable returns the table of a query that reads a single table, without views and without AS
// OF. For other queries it returns nil.
func (p *Plan) OnlyTable() *catalog.Table {
	if len(p.Tables) != 1 || len(p.Views) > 0 || len(p.past) > 0 {
		return nil
	}
	return p.Tables[0]
}
