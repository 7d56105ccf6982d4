package schemaregistry

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
)

// misfit says why rows in a producer's schema could not be written into the table, "" if they can.
// Whether the values are right is known when they come.
func (s *subject) misfit(in *schema.Schema) string {
	if s.keys {
		return "" // the row has the key too
	}
	fault := "its payloads are no objects"
	lists, open := payload.Names(in)
	for _, names := range lists {
		if fault = s.misfitOf(names, open); fault == "" {
			return ""
		}
	}
	return fault
}

func (s *subject) misfitOf(names []string, open bool) string {
	table := s.table.Schema()
	if connect.IsEnvelope(table, names) {
		return "" // an envelope, whose rows are checked when they arrive
	}
	columns := table.Columns
	for _, name := range names {
		found := false
		for i := range columns {
			found = found || !columns[i].Hidden && strings.EqualFold(columns[i].Name, name)
		}
		if !found {
			return "it has no column " + strconv.Quote(name)
		}
	}
	for i := range columns {
		c := &columns[i]
		// The record's key can supply the primary key.
		needed := !open && c.NotNull && c.Default == nil && c.Generated == nil && !c.Hidden && !slices.Contains(table.Key, i)
		if needed && !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(c.Name, name) }) {
			return "the column " + strconv.Quote(c.Name) + " needs a value"
		}
	}
	return ""
}
