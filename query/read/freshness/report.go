package freshness

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Report lists the marked tables of a query.
type Report []finding

// finding is one way in which a query reads a marked table.
type finding struct {
	table    *catalog.Table
	outdated catalog.Outdated
	named    string // describes the table or view in the query that leads to table

	inView, inPolicy bool
	known            bool // the caller may know of table
}

// Err returns an error if the query reads an abandoned table through a view or queue.
func (r Report) Err() error {
	for _, f := range r {
		if !f.table.Abandoned || !f.inView || f.inPolicy {
			continue
		}
		table, name := "a table", "..."
		if f.known {
			table, name = "table "+f.table.QualifiedName(), quoted(f.table)
		}
		return problem.New(problem.WrongState, "%s reads %s, which was dropped in its source", f.named, table).
			WithHint("see system.connectors; replace the query that reads the table, or keep the table with ALTER TABLE %s RESET (abandoned)", name)
	}
	return nil
}

// Warnings returns a warning for each marked table.
func (r Report) Warnings() (all []string) {
	for _, f := range r {
		if text := f.warning(); !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}

// Blocking returns the tables whose marks can affect the result: abandoned ones, and faulted ones that
// a policy reads. It includes those that the caller may not know.
func (r Report) Blocking() (all []log.TableID) {
	for _, f := range r {
		if f.table.Abandoned || f.inPolicy && f.voidsPolicies() {
			all = append(all, f.table.ID)
		}
	}
	return all
}

func (f finding) voidsPolicies() bool { return f.table.Abandoned || f.outdated == catalog.Faulted }

// subject describes the table, without its name if the caller may not know it.
func (f finding) subject() string {
	switch {
	case f.known:
		return "table " + f.table.QualifiedName()
	case f.inPolicy:
		return "a table that the policies of " + f.named + " read"
	default:
		return "a table that " + f.named + " reads"
	}
}

func (f finding) warning() string {
	table := f.subject()
	switch {
	case f.table.Abandoned && f.inPolicy:
		return table + " was dropped in its source, so the policies that read it grant nothing; see system.connectors"
	case f.table.Abandoned:
		return table + " was dropped in its source; see system.connectors, or keep it with ALTER TABLE " + quoted(f.table) + " RESET (abandoned)"
	case f.outdated == catalog.Faulted && f.inPolicy:
		return table + " has stopped following its source, so the policies that read it grant nothing; see system.connectors"
	case f.outdated == catalog.Copying:
		return table + " is being copied from its source, so its rows may be old or missing; see system.connectors"
	default:
		return table + " has stopped following its source, so its rows may be old; see system.connectors"
	}
}

func quoted(t *catalog.Table) string {
	return sqlquote.IfNeeded(t.Namespace) + "." + sqlquote.IfNeeded(t.Name)
}
