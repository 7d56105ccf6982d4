package define

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// Drop runs DROP TABLE, VIEW, TYPE or SCHEMA for one object.
func (e *Engine) Drop(ctx context.Context, of call.Statement, once write.Once, st parse.Statement) (result.Summary, error) {
	if x, ok := st.(parse.DropTable); ok && x.Noun == "topic" {
		if err := checkTopicSchema(x.Table); err != nil {
			return result.Summary{}, err
		}
	}
	s := e.begin(of, once)
	return e.Undoer(of, once).DropAndKeep(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) { return s.dropOne(c, st, false) })
}

// dropTable refuses to drop a table that views or live queries read, except with CASCADE, which
// drops them too.
func (s *statement) dropTable(c *catalog.Catalog, st parse.DropTable) ([]mutation.Mutation, error) {
	t, err := c.Table(s.NamespaceOf(st.Table), st.Table.Name)
	isView := c.StoredView(s.NamespaceOf(st.Table), st.Table.Name) != nil
	if st.IfExists && proposal.IsUnknownTable(err) && (!isView || !s.Translated) {
		return nil, nil
	}
	if isView {
		return nil, s.WithState(problem.New(problem.Unsupported, "%s is a view", st.Table).WithHint("use DROP VIEW"), proposal.WrongObjectType)
	}
	if err == nil {
		err = authorize.For(c, s.Caller).RequireOwner(t.Object())
	}
	if err != nil {
		return nil, call.At(err, st.Table.Position)
	}
	listed := s.Translated && t.IsQueue() && st.Noun == "materialized view" // as in pg_class
	if t.Noun() != cmp.Or(st.Noun, "table") && (st.Noun != "topic" || t.Topic == nil) && !listed {
		return nil, s.WithState(proposal.ErrWrongDrop(t), proposal.WrongObjectType)
	}
	d := ddl.Edit(c)
	if st.Cascade {
		err = s.cascadeToPolicies(d, policy.Dependents(c, t.ID))
	}
	if err := cmp.Or(err, policy.CheckTable(d.Catalog, t)); err != nil {
		return nil, err
	}
	if err := d.DropTable(t, st.Cascade).Err(); err != nil {
		return nil, err
	}
	queries, err := s.LiveQueriesOf(t)
	if err != nil {
		return nil, err
	}
	if len(queries) > 0 && !st.Cascade {
		var ids []string
		for _, q := range queries {
			ids = append(ids, q.ID)
		}
		return nil, problem.New(problem.DependentObjects, "%s is read by live queries: %s", t.QualifiedName(), some(ids)).
			WithHint("end them with KILL LIVE QUERY, or use DROP %s ... CASCADE", strings.ToUpper(t.Noun()))
	}
	return d.Add(proposal.RemoveLiveQueries(c, queries, false)).Result()
}

// some lists the first of many names.
func some(names []string) string {
	const most = 3
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and " + strconv.Itoa(len(names)-most) + " more"
	}
	return strings.Join(names, ", ")
}

// DropSeveral runs a DROP with several names. Dependencies among them need no CASCADE.
func (e *Engine) DropSeveral(ctx context.Context, of call.Statement, once write.Once, st parse.DropSeveral) (result.Summary, error) {
	s := e.begin(of, once)
	return e.Undoer(of, once).DropAndKeep(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		var tables []*catalog.Table
		for _, one := range st.Drops {
			if _, err := s.dropOne(c, one, false); err != nil && !problem.Is(err, problem.DependentObjects) {
				return nil, err
			}
			if x, ok := one.(parse.DropTable); ok {
				if t, err := s.OwnTable(c, x.Table); err == nil {
					tables = append(tables, t)
				}
			}
		}
		d := ddl.Edit(c)
		err := d.DropForeignKeys(keysAmong(c, tables), true).Apply()
		for open := st.Drops; err == nil && len(open) > 0; {
			open, err = s.dropIndependent(d, open)
		}
		return d.Result()
	})
}

func keysAmong(c *catalog.Catalog, tables []*catalog.Table) (keys []catalog.TableKey) {
	for _, t := range tables {
		keys = append(keys, c.OtherReferrers(t.ID)...)
	}
	return slices.DeleteFunc(keys, func(k catalog.TableKey) bool { return !slices.Contains(tables, k.Table) })
}

// dropIndependent drops the objects on which nothing depends, at least one, and returns the others.
func (s *statement) dropIndependent(d *ddl.Editor, drops []parse.Statement) (rest []parse.Statement, _ error) {
	for _, one := range drops {
		all, err := s.dropOne(d.Catalog, one, true)
		if problem.Is(err, problem.DependentObjects) && len(rest) < len(drops)-1 {
			rest = append(rest, one)
		} else if err := d.Add(all, err).Apply(); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// dropOne returns the mutations that drop one object. lenient implies IF EXISTS.
func (s *statement) dropOne(c *catalog.Catalog, one parse.Statement, lenient bool) ([]mutation.Mutation, error) {
	switch x := one.(type) {
	case parse.DropTable:
		x.IfExists = x.IfExists || lenient
		return s.dropTable(c, x)
	case parse.DropView:
		x.IfExists = x.IfExists || lenient
		return s.views().DropView(c, x)
	case parse.DropIndex:
		x.IfExists = x.IfExists || lenient
		return s.dropIndex(c, x)
	case parse.DropSchema:
		x.IfExists = x.IfExists || lenient
		return s.dropSchema(c, x)
	case parse.DropType:
		x.IfExists = x.IfExists || lenient
		return s.dropType(c, x)
	}
	return nil, fmt.Errorf("define: %T is not a DROP statement", one)
}
