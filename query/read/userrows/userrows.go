// Package userrows finds the rows of a user in the user tables of all Raft groups.
package userrows

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// callSearch returns the index of the first of the tables that has rows of the user, or -1.
const callSearch groupcall.Name[search, int] = "rows of a user"

// search names user tables of one group.
type search struct {
	User   string
	Tables []log.TableID
}

// Serve lets other nodes search the groups that this one serves.
func Serve(p *log.Placement, m *materializer.Materializer) {
	callSearch.Handle(p, func(_ context.Context, _ log.GroupID, q search) (int, error) {
		v, err := m.View()
		if err != nil {
			return 0, err
		}
		defer v.Close()
		for i, id := range q.Tables {
			if t := v.Catalog().StoredTable(id); t != nil {
				if found, err := hasRows(v, t, q.User); found || err != nil {
					return i, err
				}
			}
		}
		return -1, nil
	})
}

// Find returns one of the tables that is a user table and has rows of a user, or nil.
func Find(ctx context.Context, p *log.Placement, m *materializer.Materializer, tables []*catalog.Table, user string) (*catalog.Table, error) {
	v, err := m.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	elsewhere := make(map[log.GroupID][]log.TableID)
	for _, t := range tables {
		if t.Kind != catalog.User {
			continue
		}
		if !v.Serves(t.ID) {
			g := v.Catalog().GroupOf(log.Partition{Table: t.ID})
			elsewhere[g] = append(elsewhere[g], t.ID)
			continue
		}
		if found, err := hasRows(v, t, user); err != nil {
			return nil, err
		} else if found {
			return t, nil
		}
	}
	for g, ids := range elsewhere {
		i, err := callSearch.Call(ctx, p, g, search{user, ids})
		if err != nil {
			return nil, err
		}
		if i >= 0 {
			return tables[slices.IndexFunc(tables, func(t *catalog.Table) bool { return t.ID == ids[i] })], nil
		}
	}
	return nil, nil
}

func hasRows(v *materializer.View, t *catalog.Table, user string) (bool, error) {
	for _, err := range access.To(predicate.Of(t, nil, user), nil).Rows(v, false) {
		return err == nil, err
	}
	return false, nil
}
