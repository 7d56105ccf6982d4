package read

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
)

// Sharing says with which other callers an execution of a live query can be shared.
type Sharing uint8

const (
	// Unshared records nothing.
	Unshared Sharing = iota
	// SameConditions lets the policies choose the paths, so only callers with equal conditions can agree.
	SameConditions
	// SameRows also reads the rows that the policies hide. If there are many, SameConditions takes its place.
	SameRows
)

// Verdicts records all that an execution has learned about its caller. Another caller who agrees with them
// would have got the same result from the same reads. They are immutable once the execution has ended.
type Verdicts struct {
	Sharing Sharing

	outline [sha256.Size]byte // see shortRead.outline
	plan    *Plan             // keeps the addresses in outline from being reused
	guards  []map[string]verdict
	room    int  // the number of verdicts that later executions of parts may add
	scanned bool // DuckDB has run the query, so the outline has all conditions
}

// verdict tells whether a policy shows the rows that have some values in its columns.
type verdict struct {
	values  []datum.Value
	visible bool
}

// Covers reports whether every caller who agrees with v also agrees with other.
func (v *Verdicts) Covers(other *Verdicts) bool {
	if v.outline != other.outline {
		return false
	}
	for i, rows := range other.guards {
		for key, verdict := range rows {
			if own, ok := v.guards[i][key]; !ok || own.visible != verdict.visible {
				return false
			}
		}
	}
	return true
}

// with returns the verdicts of an execution that consists of v's and of the parts of other, which may be
// nil. It returns nil if no caller could agree with both, or if too many verdicts may be obsolete.
func (v *Verdicts) with(other *Verdicts) *Verdicts {
	if other == nil || v.outline != other.outline {
		return nil
	}
	if v.Covers(other) {
		return v
	}
	all := *v
	all.guards = slices.Clone(v.guards)
	for i, rows := range other.guards {
		all.guards[i] = maps.Clone(v.guards[i])
		for key, verdict := range rows {
			if own, ok := all.guards[i][key]; !ok {
				all.guards[i][key], all.room = verdict, all.room-1
			} else if own.visible != verdict.visible {
				return nil
			}
		}
	}
	if all.room < 0 {
		return nil
	}
	return &all
}

// verdictsOfScan returns the Verdicts of an execution in DuckDB, or nil if it cannot be shared. Only a query
// that binds for package exec is known to take nothing else from its caller.
func (p *Plan) verdictsOfScan(c *call.Call, policies boundPolicies) *Verdicts {
	r := shortRead{env: exec.Env{User: c.Restricted(), Session: c.Functions(), Guards: map[*plan.Scan][]exec.Guard{}}}
	var err error
	if r.variant, _, err = p.variantFor(c); err != nil {
		return nil
	}
	for _, s := range r.Scans {
		keys := []policyKey{{table: s.Table.ID}}
		if s.Within != nil {
			keys = append(keys, policyKey{s.Table.ID, s.Within.Owner})
		}
		for _, key := range keys {
			if b := policies[key]; b != nil {
				r.env.Guards[s] = append(r.env.Guards[s], b)
			}
		}
	}
	sum, guards, ok := r.outline(p, SameConditions)
	if !ok || slices.ContainsFunc(guards, func(g scanGuard) bool { return !g.exact }) {
		return nil
	}
	sum[0]++ // it covers no execution on indexes
	return &Verdicts{Sharing: SameConditions, outline: sum, plan: p, scanned: true}
}

// scanGuard is one of the policies that apply to a scan.
type scanGuard struct {
	*policy.Bound
	scan    *plan.Scan
	index   int   // among the guards of scan
	columns []int // that it reads
	exact   bool  // the outline determines its verdicts
}

// outline returns a hash of all that r takes from its caller, apart from the verdicts of the guards that are
// not exact. It reports false if that cannot be determined.
func (r *shortRead) outline(p *Plan, sharing Sharing) (sum [sha256.Size]byte, guards []scanGuard, ok bool) {
	text := fmt.Appendf(nil, "%d %q %v", sharing, p.short.Text, r.columns)
	for _, v := range p.Views {
		text = fmt.Appendf(text, " %p", v)
	}
	for _, e := range p.enums {
		text = fmt.Appendf(text, " %p", e)
	}
	for _, in := range r.Inputs {
		if in.Call != nil && builtin.FunctionKindOf(in.Call.Name) != funckind.Clock {
			v, _, err := r.env.Session.Call(*in.Call)
			if err != nil {
				return sum, nil, false
			}
			text = fmt.Appendf(text, " %q", datum.AppendValue(nil, v))
		}
	}
	for _, s := range r.Scans {
		text = fmt.Appendf(text, "\n%p %p %v", s.Table, s.Within, r.placesOf(s))
		if s.Table.Kind == catalog.User {
			text = fmt.Appendf(text, " %q", r.env.User)
		}
		for i, g := range r.env.Guards[s] {
			guard := scanGuard{scan: s, index: i}
			if guard.Bound, ok = g.(*policy.Bound); ok {
				guard.columns, ok = guard.Columns()
			}
			if !ok || guard.ReadsTime() { // its verdicts hold only for a moment
				return sum, nil, false
			}
			var condition string
			if sharing == SameConditions {
				condition, guard.exact = guard.Outline()
			}
			text, guards = fmt.Appendf(text, " %v %q", guard.columns, condition), append(guards, guard)
		}
	}
	return sha256.Sum256(text), guards, !p.calls
}

// spareVerdicts is the room of Verdicts beyond the number that they have at first.
const spareVerdicts = 64

// recordVerdicts returns the Verdicts that the next execution fills, or nil if it cannot be shared. It must
// follow recordReads.
func (r *shortRead) recordVerdicts(p *Plan, sharing Sharing) *Verdicts {
	sum, guards, ok := r.outline(p, sharing)
	if !ok {
		return nil
	}
	v, hidden := &Verdicts{Sharing: sharing, outline: sum, plan: p, room: spareVerdicts, guards: make([]map[string]verdict, len(guards))}, new(int)
	for i, g := range guards {
		if g.exact {
			continue
		}
		v.guards[i] = map[string]verdict{}
		recorder := &recordingGuard{Bound: g.Bound, columns: g.columns, verdicts: v.guards[i], room: &v.room}
		r.env.Guards[g.scan][g.index] = recorder
		if sharing == SameRows {
			r.env.Guards[g.scan][g.index], r.env.Reads[g.scan].Filter = blindGuard{recorder, hidden}, nil
		}
	}
	return v
}

// agrees reports whether the caller of r agrees with v.
func (r *shortRead) agrees(p *Plan, v *Verdicts) bool {
	sum, guards, ok := r.outline(p, v.Sharing)
	if !ok || sum != v.outline {
		return false
	}
	for i, g := range guards {
		row := &sparseRow{places: g.columns}
		for _, verdict := range v.guards[i] {
			row.values = verdict.values
			if visible, err := g.Evaluate(row); err != nil || visible != verdict.visible {
				return false
			}
		}
	}
	return true
}

// sparseRow is a row of which only some columns are known.
type sparseRow struct {
	places []int
	values []datum.Value
}

func (r *sparseRow) Column(place int) datum.Value { return r.values[slices.Index(r.places, place)] }

// recordingGuard evaluates a policy once for each combination of values.
type recordingGuard struct {
	*policy.Bound
	columns  []int
	verdicts map[string]verdict
	room     *int // see Verdicts
	key      []byte
}

func (g *recordingGuard) Evaluate(row datum.Row) (bool, error) {
	g.key = g.key[:0]
	for _, place := range g.columns {
		g.key = datum.AppendValue(g.key, row.Column(place))
	}
	if known, ok := g.verdicts[string(g.key)]; ok {
		return known.visible, nil
	}
	visible, err := g.Bound.Evaluate(row)
	if err != nil {
		return false, err
	}
	values := make([]datum.Value, len(g.columns))
	for i, place := range g.columns {
		values[i] = row.Column(place).Clone()
	}
	g.verdicts[string(g.key)] = verdict{values, visible}
	*g.room++
	return visible, nil
}

// spareHidden is the number by which the hidden rows of a SameRows execution may exceed the visible ones.
const spareHidden = 64

var errMostlyHidden = errors.New("read: the policies hide most rows")

// blindGuard gives the planner no conditions, so that the rows which it reads do not depend on the caller.
type blindGuard struct {
	recorder *recordingGuard
	excess   *int // of the hidden rows over the visible ones, in all guards
}

var _ exec.Guard = blindGuard{}

func (g blindGuard) Evaluate(row datum.Row) (bool, error) {
	visible, err := g.recorder.Evaluate(row)
	if visible {
		*g.excess--
	} else {
		*g.excess++
	}
	if *g.excess > spareHidden {
		return false, errMostlyHidden
	}
	return visible, err
}

func (blindGuard) Filter() expr.Filter                         { return nil }
func (blindGuard) Paths(*catalog.Table, string) []*access.Path { return nil }
