package define

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// derive checks and plans a definition. It returns nil if IF NOT EXISTS applies.
func (s *statement) derive(ctx context.Context, st parse.CreateDerived) (_ *derivation, err error) {
	cat, name := s.Catalog(s.Materializer), st.Table.Table
	if err := s.mayCreateIn(cat, s.NamespaceOf(name)); err != nil {
		return nil, err
	}
	if err := s.requireBuilds(ctx); err != nil {
		return nil, err
	}
	d := &derivation{statement: s, CreateDerived: st, catalog: cat}
	if exists := cat.HasTable(s.NamespaceOf(name), name.Name); exists && st.Table.IfNotExists {
		return nil, nil
	} else if exists && st.Replace {
		if d.old, err = s.ownDerived(cat, name, st.Queue); err != nil {
			return nil, err
		}
	}
	return d, d.define(ctx)
}

// requireBuilds checks the feature version. A transaction can start several builds that depend on each
// other, which the leader must put in order.
func (s *statement) requireBuilds(ctx context.Context) error {
	if s.Definitions != nil {
		return s.Writer.Require(ctx, feature.Pipelines, parse.CommandOf(s.Text).Tag+" in a transaction")
	}
	return s.Writer.Require(ctx, feature.DerivedTables, parse.CommandOf(s.Text).Tag)
}

// CreateDerived defines a materialized view or a queue, and waits until it has all existing rows.
// The backfill continues if the client disconnects.
func (e *Engine) CreateDerived(ctx context.Context, of call.Statement, once write.Once, st parse.CreateDerived) (sum result.Summary, err error) {
	s := &statement{e, of, once}
	d, err := s.derive(ctx, st)
	if d == nil || err != nil {
		return sum, err
	}
	cat, name := d.catalog, st.Table.Table
	if err := s.requireOptions(ctx, &d.table.Options); err != nil {
		return sum, err
	}
	var warnings []string
	_, err = s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if c.Version() != cat.Version() {
			return nil, duck.ErrCatalogChanged
		}
		edit := ddl.Edit(c)
		if d.old != nil && c.HasRowSecurity(d.old) {
			warnings = s.protectDependents(edit, d.old)
		}
		for _, source := range d.generation.Sources {
			if t := c.TableByID(source.Table); !t.IsPrivate() {
				edit.ExpectUnchanged(t)
			}
		}
		if d.old != nil {
			return edit.ReplaceTable(ddl.WithNext(d.table, &d.generation), s.Now).Result()
		}
		return edit.Add(s.create(ctx, c, ddl.WithNext(d.table, &d.generation), name)).Result()
	})
	if err == nil {
		sum, err = s.awaitBuilt(ctx, name)
	}
	sum.Warnings = slices.Concat(d.warnings, sum.Warnings, warnings)
	return sum, err
}

// ownDerived returns a queue, or else a materialized view, if the caller owns it.
func (s *statement) ownDerived(c *catalog.Catalog, name parse.TableName, queue bool) (*catalog.Table, error) {
	t, err := s.ownTable(c, name)
	switch {
	case err != nil:
	case queue && !t.IsQueue():
		err = problem.New(problem.Unsupported, "%s is a %s, not a queue", t.QualifiedName(), t.Noun())
	case !queue && !t.IsMaterialized():
		err = problem.New(problem.Unsupported, "%s is a %s, not a materialized view", t.QualifiedName(), t.Noun())
	}
	return t, call.At(err, name.Position)
}

// Rebuild computes a materialized view again with its current query, or cancels a rebuild.
func (e *Engine) Rebuild(ctx context.Context, of call.Statement, once write.Once, st parse.Rebuild) (result.Summary, error) {
	s := &statement{e, of, once}
	if err := s.requireBuilds(ctx); err != nil {
		return result.Summary{}, err
	}
	sum, err := s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.ownDerived(c, st.View, false)
		switch {
		case err != nil:
			return nil, err
		case t.IsPrivate() && t.Derived.Next != nil && !st.Cancel: // the commit builds it anyway
			return nil, nil
		case t.Derived.Active == nil:
			return nil, errBeingBuilt(t)
		case st.Cancel && t.Derived.Next == nil:
			return nil, nil
		case st.Cancel:
			return ddl.Edit(c).ReplaceTable(ddl.WithNext(t, nil), s.Now).Result()
		case t.Derived.Next != nil:
			return nil, problem.New(problem.InvalidDefinition, "%s is already being rebuilt", t.QualifiedName()).WithHint("ALTER MATERIALIZED VIEW ... CANCEL cancels that")
		case t.Kind == catalog.Stream:
			return nil, problem.New(problem.Unsupported, "%s is a stream, so its rows cannot be replaced", t.QualifiedName()).
				WithHint("CREATE OR REPLACE MATERIALIZED VIEW changes the query for its later rows")
		}
		if err := cmp.Or(checkReplaceable(c, t), s.checkLossless(t)); err != nil {
			return nil, err
		}
		g := *t.Derived.Active
		if g.Plan != nil && s.Writer.Has(feature.Pipelines) {
			if g.Plan, err = dataflow.Upgrade(g.Plan); err != nil {
				return nil, err
			}
		}
		return ddl.Edit(c).ReplaceTable(ddl.WithNext(t, &g), s.Now).Result()
	})
	if err != nil || st.Cancel {
		return sum, err
	}
	return s.awaitBuilt(ctx, st.View)
}

// checkAlterable rejects changes to the columns and constraints of a derived table.
func checkAlterable(t *catalog.Table, actions []parse.Alteration) error {
	allowed := []parse.AlterationKind{parse.SetOptions, parse.ResetOptions, parse.RenameTable, parse.SetRowSecurity}
	if t.Derived == nil || !slices.ContainsFunc(actions, func(a parse.Alteration) bool { return !slices.Contains(allowed, a.Kind) }) {
		return nil
	}
	return problem.New(problem.Unsupported, "%s is a %s: its query defines its columns and constraints", t.QualifiedName(), t.Noun())
}

// protectDependents enables row security on the materialized views and queues that show rows of t,
// as if they had been created after t was protected.
func (s *statement) protectDependents(d *ddl.Editor, t *catalog.Table) (warnings []string) {
	for _, dependent := range authorize.UnprotectedDependents(d.Catalog, t) {
		warning := "the policies of " + t.QualifiedName() + " do not apply to " + dependent.QualifiedName() + ", whose row security is disabled"
		if dependent.RowSecurity != catalog.RowSecurityDisabled {
			a := ddl.Alter(dependent)
			a.SetRowSecurity(catalog.RowSecurityEnabled)
			d.ReplaceTable(a.Table(), s.Now)
			warning = protectedWarning(dependent)
		}
		if authorize.For(d.Catalog, s.Caller).Sees(dependent) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

func protectedWarning(t *catalog.Table) string {
	return "row security is enabled on " + t.QualifiedName() +
		" because its query reads protected rows; other users need a policy, or ALTER TABLE ... DISABLE ROW LEVEL SECURITY"
}

// mayRefreshAs returns an error unless the caller may control a refresh that runs as owner. Membership
// is not enough, because a role is subject to other row policies than its members.
func (s *statement) mayRefreshAs(owner string) error {
	if s.Caller.Admin || owner == s.Caller.Name && !s.Caller.Login.Foreign && s.Caller.Login.Scope == nil {
		return nil
	}
	return problem.New(problem.Forbidden, "%s cannot define a refresh that runs as %q", s.Caller.Describe(), owner).
		WithHint("an administrator can")
}

// setOptions applies WITH (...) of a materialized view or a queue.
func (d *derivation) setOptions() error {
	d.generation.Budget = matview.DefaultBudget
	allowed := []string{"refresh", "force", "type", "partitions", "ttl"}
	if d.Queue {
		allowed = []string{"lease", "attempts", "ordered_by", "start", "force"}
		if d.old == nil {
			d.queue, d.table.Derived.Queue = catalog.Queue{Lease: limit.Duration(defaultLease), Attempts: defaultAttempts}, &d.queue
		} else {
			d.queue = *d.old.Derived.Queue
		}
	}
	allowed = append(allowed, "decode", "budget", "lateness", "event_time", "idle_timeout")
	allowed = append(allowed, "sharding", "storage", "history", "private_history", "retention", "retention_bytes", "flush_rows")
	for _, o := range d.Table.Options {
		if !slices.Contains(allowed, o.Name) {
			return problem.New(problem.InvalidDefinition, "unknown option %q of a %s", o.Name, d.table.Noun()).
				WithHint("the options are %s", strings.Join(allowed, ", "))
		}
		if err := d.setDerivedOption(o); err != nil {
			return err
		}
	}
	if d.generation.Decoded != nil && d.generation.Refresh > 0 {
		return problem.New(problem.InvalidDefinition, "decode cannot be combined with refresh").WithHint("decode the topic in a view of its own")
	}
	return nil
}

func (d *derivation) setDerivedOption(o parse.Option) (err error) {
	g := &d.generation
	switch o.Name {
	case "refresh":
		g.Refresh, err = durationWithin(o, time.Second)
	case "lease", "attempts", "start":
		return setQueueOption(&d.queue, o)
	case "budget":
		var n int
		n, err = countUpTo(o, 10*matview.DefaultBudget)
		g.Budget = int64(n)
	case "ordered_by":
		d.orderedBy = append(d.orderedBy, nameList(o)...)
	case "lateness", "event_time", "idle_timeout":
		return d.setExpiryOption(o)
	case "decode":
		record := catalog.NewTopicTable("", catalog.Topic{}).Schema()
		for name := range strings.SplitSeq(o.Value, ",") {
			i, ok := record.Column(strings.TrimSpace(name))
			if !ok || record.Columns[i].Type.Kind != datum.Blob {
				return invalidOption(o, "'value', 'key' or 'key, value'").WithHint("the schema registry knows the format; plain JSON needs no option")
			}
			g.Decoded = append(g.Decoded, int64(record.Columns[i].ID))
		}
	case "force":
		d.force, err = boolean(o)
	default:
		return d.setOption(d.table, o)
	}
	return err
}

const longestOption = 365 * 24 * time.Hour

func durationWithin(o parse.Option, least time.Duration) (limit.Duration, error) {
	d, err := Duration(o)
	if err == nil && (time.Duration(d) < least || time.Duration(d) > longestOption) {
		err = invalidOption(o, "between "+least.String()+" and 365 days")
	}
	return d, err
}

func countUpTo(o parse.Option, most int) (int, error) {
	n, err := strconv.Atoi(o.Value)
	if err != nil || n < 1 || n > most {
		return 0, invalidOption(o, "a number from 1 to "+strconv.Itoa(most))
	}
	return n, nil
}
