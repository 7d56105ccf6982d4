package references

import "slices"

// Items describes the select list of the outermost query, if columns can be appended to it without a change
// of its rows. Otherwise it is the zero value.
type Items struct {
	From    int   // the offset of the FROM that follows the list
	Columns []int // for each item, its offset if it is a column, and otherwise -1
	Star    bool  // the only item is a plain *, and FROM has a single table
	Grouped bool  // it has GROUP BY
}

func (w *walker) items(n map[string]any) (items Items) {
	list, from := objects(n["select_list"]), member(n, "from_table")
	isDistinct := func(m map[string]any) bool {
		return m["type"] == "DISTINCT_MODIFIER" && len(objects(m["distinct_on_targets"])) == 0
	}
	sets, _ := n["group_sets"].([]any)
	if n["type"] != "SELECT_NODE" || n["aggregate_handling"] != "STANDARD_HANDLING" || len(sets) > 1 || slices.ContainsFunc(objects(n["modifiers"]), isDistinct) {
		return items
	}
	items.From, items.Grouped = w.fromOf(from), len(sets) > 0
	for _, item := range list {
		switch at := place(item); {
		case item["class"] == "COLUMN_REF" && at < items.From:
			items.Columns = append(items.Columns, at)
		case item["class"] != "STAR" && at < items.From:
			items.Columns = append(items.Columns, -1)
		case len(list) == 1 && from["type"] == "BASE_TABLE" && at >= 0 && at < items.From && item["columns"] != true && !items.Grouped:
			items.Star = isPlainStar(item)
		default:
			return Items{}
		}
	}
	return items
}

func isPlainStar(item map[string]any) bool {
	return !slices.ContainsFunc([]string{"exclude_list", "qualified_exclude_list", "replace_list", "rename_list"}, func(name string) bool {
		list, _ := item[name].([]any)
		return len(list) > 0
	})
}
