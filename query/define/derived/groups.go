package derived

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
)

// The schedule of a queue identifies a group of jobs by its values of ordered_by. A converted label therefore
// continues to stand for the group of its former name, which in turn gets an identity that has become free.

// withGroups returns t, which has the changed columns of a view or queue, with catalog.Queue.Groups for these.
func (b *rebinding) withGroups(t *catalog.Table) *catalog.Table {
	for _, c := range b.changes {
		if !b.Queue || c.using == nil || !slices.Contains(t.Derived.Queue.OrderedBy, c.place) {
			continue
		}
		former := inverted(convertedLabels(t, c.place))
		if len(former) == 0 {
			continue
		}
		q, a := *t.Derived.Queue, ddl.Alter(t)
		q.Groups = map[int]map[string]string{}
		maps.Copy(q.Groups, t.Derived.Queue.Groups)
		q.Groups[c.place] = composed(former, q.Groups[c.place])
		a.SetQueue(q)
		t = a.Table()
	}
	return t
}

// convertedLabels returns the texts by the labels that the latest conversion of a column changes.
func convertedLabels(t *catalog.Table, place int) map[string]string {
	at := row.ConvertedAt(t.Versions, t.Schema().Columns[place].ID)
	if at == 0 || t.Versions[at].Conversion == nil {
		return nil
	}
	c, err := row.ConverterAt(t.Versions, at)
	if err != nil || len(c.Inputs) != 1 || c.Inputs[0].Type.BaseEnum() == nil {
		return nil
	}
	from, names := c.Inputs[0].Type, map[string]string{}
	for _, label := range from.BaseEnum().Labels {
		v := datum.TextOf(label)
		if from.Elem != nil {
			v = datum.ListOf([]datum.Value{v})
		}
		v, _ = c.Convert(datum.Values{v}) // a failure gives NULL
		if v.Kind() == datum.List && len(v.List()) == 1 {
			v = v.List()[0]
		}
		if v.Kind() == datum.Text && v.Str() != label {
			names[label] = v.Str()
		}
	}
	return names
}

// inverted returns a permutation that undoes some renames, or nil if two of them have the same result.
func inverted(names map[string]string) map[string]string {
	former := map[string]string{}
	for old, name := range names {
		former[name] = old
	}
	if len(former) < len(names) {
		return nil
	}
	for old := range names {
		if _, reused := former[old]; reused {
			continue
		}
		last := old
		for name, ok := names[last]; ok; name, ok = names[last] {
			last = name
		}
		former[old] = last
	}
	return former
}

// composed returns the permutation that applies first and then second.
func composed(first, second map[string]string) map[string]string {
	both := map[string]string{}
	maps.Copy(both, second)
	for from, to := range first {
		if next, ok := second[to]; ok {
			to = next
		}
		both[from] = to
	}
	maps.DeleteFunc(both, func(from, to string) bool { return from == to })
	return both
}
