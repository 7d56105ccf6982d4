package describe

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
)

// shows decides whether an ordinary user sees a row of a table of the server.
type shows = func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool

// storedTables returns the tables of the server that ordinary users read too, each the rows that
// concern them. They read none of the others.
func (s *System) storedTables() (all []*duck.Computed) {
	for id, see := range map[log.TableID]shows{
		catalog.SystemNamespaces:  aboutSchema(0),
		catalog.SystemTables:      aboutTable(0, 1),
		catalog.SystemViews:       ofOwner(0, 1),
		catalog.SystemTypes:       aboutSchema(0),
		catalog.SystemJobs:        ofFlusher,
		catalog.SystemLiveQueries: ofUser(3),
		catalog.SystemRoles:       aboutRole(0),
		catalog.SystemRoleMembers: aboutRole(1),
		catalog.SystemGrants:      aboutRole(0),
		catalog.SystemTokens:      aboutUser(1),
		catalog.SystemACLs:        aboutRole(3),
	} {
		t := s.Materializer.Catalog().TableByID(id)
		all = append(all, &duck.Computed{
			Namespace: t.Namespace, Name: t.Name, Stored: true, Live: true, Columns: t.Schema().Fields(), Shows: see,
			Rows: func(c *catalog.Catalog) [][]datum.Value { return s.rowsOf(id)(c, log.CatalogGroup) },
		})
		if id == catalog.SystemJobs {
			all[len(all)-1].Mask = maskJobError
		}
	}
	for id, see := range map[log.TableID]shows{ // these have a partition in each Raft group
		catalog.SystemHistoryStarts: ofReader(0),
		catalog.SystemCluster:       nil, catalog.SystemDataFiles: nil, catalog.SystemFlushed: nil, catalog.SystemSuperseded: nil,
		catalog.SystemRemoved: nil, catalog.SystemLogStarts: nil, catalog.SystemLogPositions: nil, catalog.SystemLakeSnapshots: nil,
	} {
		t := s.Materializer.Catalog().TableByID(id)
		all = append(all, s.gathered(&duck.Computed{
			Namespace: t.Namespace, Name: t.Name, Stored: true, Gathered: true, Live: true, Columns: t.Schema().Fields(), Shows: see,
		}, s.rowsOf(id)))
	}
	return all
}

// rowsOf returns the function that reads the rows of a table of the server. One that cannot be read
// is empty, and the log of the server says why.
func (s *System) rowsOf(id log.TableID) groupRows {
	return func(_ *catalog.Catalog, groups log.GroupSet) [][]datum.Value {
		t := s.Materializer.Catalog().TableByID(id)
		rows, err := s.read(t, groups)
		if err != nil {
			s.Logger.Error("a table of the server cannot be read", "table", t.QualifiedName(), "error", err)
		}
		return rows
	}
}

func (s *System) read(t *catalog.Table, groups log.GroupSet) (rows [][]datum.Value, err error) {
	v, err := s.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	for p := range log.PartitionID(t.Partitions) {
		if !groups.Has(v.Catalog().GroupOf(log.Partition{Table: t.ID, ID: p})) {
			continue
		}
		if rows, err = appendStoredRows(rows, v, t, p); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func appendStoredRows(rows [][]datum.Value, v *materializer.View, t *catalog.Table, p log.PartitionID) ([][]datum.Value, error) {
	for row, err := range v.Scan(t, p, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		values := make([]datum.Value, len(t.Schema().Columns))
		for i := range values {
			values[i] = row.Row.Column(i)
		}
		if t.ID == catalog.SystemLiveQueries {
			values[0] = datum.TextOf(livequery.Name(values[0].Str()))
		}
		if place, ok := t.Schema().Column("definition"); ok && t.ID == catalog.SystemTables {
			if values[place], err = withoutDerivation(values[place]); err != nil {
				return nil, err
			}
		}
		if values, err = result.Keep(values); err != nil {
			return nil, err
		}
		rows = append(rows, values)
	}
	return rows, nil
}

// The functions below return rules by the places of the columns that name what a row is about.

func aboutTable(schema, table int) shows {
	return func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		return authorize.For(c, caller).SeesName(row[schema].Str(), row[table].Str())
	}
}

func aboutSchema(schema int) shows {
	return func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		return authorize.For(c, caller).SeesPartOf(row[schema].Str())
	}
}

func aboutUser(name int) shows {
	return func(_ *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		return !row[name].IsNull() && row[name].Str() == caller.Name
	}
}

// ofUser shows what the caller has opened. Callers who have not signed in see nothing, because they
// all have the same name.
func ofUser(name int) shows {
	own := aboutUser(name)
	return func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		return !livequery.IsAnonymous(caller) && own(c, caller, row)
	}
}

// aboutRole shows what concerns the roles that the caller acts through.
func aboutRole(role int) shows {
	return func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		return c.Rights().IsMember(&caller, row[role].Str())
	}
}

// ofOwner shows the definitions of views to their owners.
func ofOwner(schema, view int) shows {
	return func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		return c.Rights().OnView(&caller, row[schema].Str(), row[view].Str())&identity.Own != 0
	}
}

// ofReader shows the rows about a table to those who may select from it.
func ofReader(id int) shows {
	return func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
		t := c.TableByID(log.TableID(row[id].Int()))
		if t == nil {
			return false
		}
		_, err := authorize.For(c, caller).RequireSome(identity.Select, t)
		return err == nil
	}
}

// ofFlusher shows jobs to those who may start them.
func ofFlusher(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
	return manifest.ReadJob(c, func(i int) datum.Value { return row[i] }).MayBeManagedBy(c, caller)
}

func maskJobError(c *catalog.Catalog, caller identity.Caller, row []datum.Value) {
	if place, _ := c.TableByID(catalog.SystemJobs).Schema().Column("error"); !row[place].IsNull() {
		job := manifest.ReadJob(c, func(i int) datum.Value { return row[i] })
		row[place] = datum.TextOf(job.ErrorFor(c, caller, row[place].Str()))
	}
}
