package define

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// DropSeveral runs a DROP with several names. Dependencies among them need no CASCADE.
func (e *Engine) DropSeveral(ctx context.Context, of call.Statement, once write.Once, st parse.DropSeveral) (result.Summary, error) {
	s := &statement{e, of, once}
	return s.drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		var tables []*catalog.Table
		for _, one := range st.Drops {
			if _, err := s.dropOne(one, false)(c); err != nil && !problem.Is(err, problem.DependentObjects) {
				return nil, err
			}
			if x, ok := one.(parse.DropTable); ok {
				if t, err := s.ownTable(c, x.Table); err == nil {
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
		all, err := s.dropOne(one, true)(d.Catalog)
		if problem.Is(err, problem.DependentObjects) && len(rest) < len(drops)-1 {
			rest = append(rest, one)
		} else if err := d.Add(all, err).Apply(); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// dropOne returns the change for an element of parse.DropSeveral. lenient implies IF EXISTS.
func (s *statement) dropOne(one parse.Statement, lenient bool) (f change) {
	switch x := one.(type) {
	case parse.DropTable:
		x.IfExists = x.IfExists || lenient
		f = s.dropTable(x)
	case parse.DropView:
		x.IfExists = x.IfExists || lenient
		f = s.dropView(x)
	case parse.DropIndex:
		x.IfExists = x.IfExists || lenient
		f = s.dropIndex(x)
	case parse.DropSchema:
		x.IfExists = x.IfExists || lenient
		f = s.dropSchema(x)
	case parse.DropType:
		x.IfExists = x.IfExists || lenient
		f = s.dropType(x)
	}
	return f
}
