package define

import (
	"context"
	"fmt"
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
			if _, err := s.dropOne(c, one, false); err != nil && !problem.Is(err, problem.DependentObjects) {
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
		return s.dropView(c, x)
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
