package follow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

func (r *rig) publishedTables() []table {
	tables := slices.DeleteFunc(r.control.tables(), func(t table) bool { return !t.Listed && !r.migrator.allTables })
	r.must(r.control.err)
	return tables
}

// followers returns the names of the tables in Kalam by the present names of their sources.
func (r *rig) followers() map[string][]string {
	got, err := r.ask("SELECT * FROM system.connector_tables")
	r.must(err)
	followers := map[string][]string{}
	for _, row := range got.rows {
		if got.cell(row, "state") != "released" {
			name := got.cell(row, "name")
			source := cmp.Or(got.cell(row, "source"), "public."+name)
			followers[source] = append(followers[source], name)
		}
	}
	return followers
}

// compareTables describes each difference between the published tables and those in Kalam.
func (r *rig) compareTables() []string {
	var differences []string
	followers := r.followers()
	for _, t := range r.publishedTables() {
		found := followers["public."+t.Name]
		if len(found) == 0 {
			differences = append(differences, t.Name+": no table in Kalam follows it")
		}
		for _, name := range found {
			if d := r.compareTable(t, name); d != "" {
				differences = append(differences, fmt.Sprintf("%s (%s in Kalam): %s", t.Name, name, d))
			}
		}
	}
	return differences
}

func (r *rig) compareTable(t table, name string) string {
	published := r.publishedRows(t)
	want := r.control.query(published)
	r.must(r.control.err)
	got, err := r.ask("SELECT * FROM " + name)
	if err != nil {
		return err.Error()
	}
	columns := slices.DeleteFunc(slices.Clone(want.columns), func(c string) bool {
		return strings.HasPrefix(c, omissible) && !slices.Contains(got.columns, c)
	})
	if lacking, extra := missing(got.columns, columns), missing(columns, got.columns); len(lacking)+len(extra) > 0 {
		return fmt.Sprintf("Kalam lacks the columns %v, and has the extra columns %v", lacking, extra)
	}
	if d := difference(got.lines(columns), want.lines(columns)); d != "" {
		return fmt.Sprintf("the columns %v differ; %s", differingColumns(got, want, columns), d)
	}
	for _, c := range t.enums() {
		if slices.Contains(columns, c.Name) {
			if d := r.compareOrder(c.Name, published, name); d != "" {
				return d
			}
		}
	}
	return ""
}

func differingColumns(got, want result, columns []string) []string {
	return slices.DeleteFunc(slices.Clone(columns), func(c string) bool {
		return difference(got.lines([]string{"id", c}), want.lines([]string{"id", c})) == ""
	})
}

// publishedRows returns a query of the rows and columns that the publication has of a table.
func (r *rig) publishedRows(t table) string {
	if t.Name != "filtered" {
		return "SELECT * FROM " + t.Name
	}
	return r.control.value(`SELECT format('SELECT %%s FROM filtered WHERE %%s', array_to_string(attnames, ', '), coalesce(rowfilter, 'true'))
		FROM pg_publication_tables WHERE tablename = 'filtered'`)
}

// compareOrder checks that an enum column sorts as it does in the source.
func (r *rig) compareOrder(column, published, name string) string {
	const ordered = "SELECT %s FROM %s WHERE %[1]s IS NOT NULL GROUP BY %[1]s ORDER BY %[1]s"
	want := r.control.query(fmt.Sprintf(ordered, column, "("+published+") published"))
	r.must(r.control.err)
	got, err := r.ask(fmt.Sprintf(ordered, column, name))
	if err != nil {
		return err.Error()
	}
	if !slices.EqualFunc(got.rows, want.rows, slices.Equal) {
		return fmt.Sprintf("the enum column %s sorts as %v instead of %v", column, got.rows, want.rows)
	}
	return ""
}
