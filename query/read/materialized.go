package read

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/view/align"
)

// currentViews returns the materialized views and queues that p reads without AS OF.
func (p *Plan) currentViews() (views []*catalog.Table) {
	for _, t := range p.Tables {
		if t.Derived != nil && p.readsCurrent(t) {
			views = append(views, t)
		}
	}
	return views
}

func (p *Plan) readsCurrent(t *catalog.Table) bool {
	return len(p.past) == 0 || slices.ContainsFunc(p.scans(false), func(s scan) bool { return s.table == t && !s.past })
}

// awaitViews waits until the materialized views of a plan include all earlier writes.
func (e *Engine) awaitViews(ctx context.Context, p *Plan, changes *access.Pending) error {
	for _, t := range p.currentViews() {
		if err := checkBuilt(e.Materializer.Catalog(), t); err != nil {
			return err
		}
		if changes != nil && t.IsQueue() {
			continue // an acknowledgement does not depend on new jobs
		}
		if changes != nil && readsChanged(e.Materializer.Catalog(), t, changes, map[log.TableID]bool{}) {
			return problem.New(problem.Unsupported, "a transaction cannot read the materialized view %s after writing to one of its sources", t.QualifiedName()).
				WithHint("read the view after COMMIT, in the same request")
		}
		if err := e.Materializer.Readiness().AwaitView(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// checkBuilt returns an error if the rows of t depend on a build that starts when its transaction commits.
func checkBuilt(committed *catalog.Catalog, t *catalog.Table) error {
	var done string
	switch old := committed.TableByID(t.ID); {
	case t.IsNew():
		done = "created"
	case t.IsPrivate() && !t.AppendsResults() && old != nil && old.Derived.Last < t.Derived.Last && t.Derived.Generation(t.Derived.Last) != nil:
		done = "refreshed or replaced"
	default:
		return nil
	}
	return problem.New(problem.Unsupported, "a transaction cannot read the %s %s that it has %s", t.Noun(), t.QualifiedName(), done).
		WithHint("it is built at COMMIT")
}

// readsChanged reports whether a transaction has written to t, or to a table from which t derives.
func readsChanged(c *catalog.Catalog, t *catalog.Table, changes *access.Pending, seen map[log.TableID]bool) bool {
	if t == nil || seen[t.ID] {
		return false
	}
	seen[t.ID] = true
	return changes.Has(t) || t.Derived != nil && slices.ContainsFunc(t.Derived.Generations()[0].Sources, func(s catalog.Source) bool {
		return readsChanged(c, c.TableByID(s.Table), changes, seen)
	})
}

// openWhole is like open, but does not return a snapshot in which a view has a partial result.
func (e *Engine) openWhole(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (*snapshot, error) {
	const attempts = 100
	for range attempts {
		var snap *snapshot
		err := p.align.Read(ctx, func() (err error) {
			snap, err = e.open(ctx, c, p, changes)
			return err
		})
		isTorn := func(t *catalog.Table) bool {
			return (p.align == nil || !align.Covers(t)) && !e.Materializer.Readiness().IsWhole(t, snap.Position)
		}
		if err != nil || !slices.ContainsFunc(p.currentViews(), isTorn) {
			return snap, err
		}
		snap.Close()
		if err := e.awaitViews(ctx, p, nil); err != nil {
			return nil, err
		}
	}
	return nil, problem.New(problem.Overloaded, "a materialized view is continuously publishing large changes").WithHint("retry")
}

// RunAsOwner runs v, a query on behalf of g, with the privileges of its owner. changes may be nil. A
// numeric of the result can be a long number, which is a JSONB.
func (e *Engine) RunAsOwner(ctx context.Context, c call.Call, cat *catalog.Catalog, v *catalog.StoredView, g *catalog.Generation,
	changes *access.Pending, out result.Sink,
) error {
	c.Caller, c.Namespace = authorize.PolicySubject(cat, v), g.Home
	query, err := e.LocalView(cat, v, "", nil, parse.AsNeeded)
	if err != nil {
		return err
	}
	if query != v.Query {
		query = parse.WholeNumbers(query)
	}
	p, err := e.plan(identity.NewContext(ctx, c.Caller), &c, cat, parse.Select{Text: query}, v, digitsPlan{long: parse.AsNeeded})
	c.Caller.Resolved = false // the routines that it calls resolve their names when they run
	ctx = identity.NewContext(ctx, c.Caller)
	if err == nil {
		err = p.checkDelegation(cat, v.Owner)
	}
	if err != nil {
		return err
	}
	if !bytes.Equal(p.DigestViews(), g.Views) { // whoever changed it may have fewer privileges
		return problem.New(problem.InvalidDefinition, "a view that it reads has changed; CREATE OR REPLACE MATERIALIZED VIEW accepts the change")
	}
	return e.Run(ctx, call.Statement{Call: &c, Text: v.Query}, p.ForMaintenance(), changes, out)
}

// checkDelegation returns an error if the owner of a view could make p store rows that are private to
// reader. User tables and system tables show the rows of the reader, even through a view.
func (p *Plan) checkDelegation(c *catalog.Catalog, reader string) error {
	foreign := func(v *catalog.StoredView) bool { return v.Owner != reader && !authorize.ViewOwner(c, v).Admin }
	private := func(r reading) bool {
		return r.computed != nil || r.table != nil && (r.table.Kind == catalog.User || r.table.ID < catalog.FirstUserTable)
	}
	if slices.ContainsFunc(p.Views, foreign) && slices.ContainsFunc(p.Views, func(v *catalog.StoredView) bool { return v.Invoker }) {
		return problem.New(problem.Forbidden, "a refresh that uses another user's view cannot use security_invoker")
	}
	if slices.ContainsFunc(p.Views, foreign) && slices.ContainsFunc(p.readings, private) {
		return problem.New(problem.Forbidden, "a refresh that uses another user's view cannot read user tables or system tables")
	}
	return nil
}

// DigestViews identifies the definitions of the plain views that p reads. It is nil if there are none.
// The digest is stored, so it does not depend on the order of planning.
func (p *Plan) DigestViews() []byte {
	if len(p.Views) == 0 {
		return nil
	}
	var all []string
	for _, v := range p.Views {
		all = append(all, fmt.Sprintf("%x %x %x %x", v.QualifiedName(), v.Owner, v.Home, v.Query))
	}
	slices.Sort(all)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(all), "\n")))
	return sum[:]
}
