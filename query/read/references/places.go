package references

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// DuckDB's syntax tree has no location for the table in TABLE t, DESCRIBE t and SUMMARIZE t, for
// the implicit * of FROM t, or for the string in DATE '2024-01-01'. The functions in this file
// search the text for them.

// placeOf returns the location of a table that has none in the tree, or -1 if it is not found. Each
// location is returned only once.
func (w *walker) placeOf(r *Table) int {
	if w.unplaced == nil {
		w.unplaced = map[string][]int{}
		for _, word := range parse.Keywords(w.Text, "table", "describe", "desc", "summarize", "show") {
			if names, starts, _ := parse.QualifiedName(w.Text, word.End); len(starts) > 0 {
				name := strings.ToLower(strings.Join(names, "."))
				w.unplaced[name] = append(w.unplaced[name], starts[0])
			}
		}
	}
	name := strings.ToLower(r.Name)
	if r.Schema != "" {
		name = strings.ToLower(r.Schema) + "." + name
	}
	places := w.unplaced[name]
	if len(places) == 0 {
		return -1
	}
	w.unplaced[name] = places[1:]
	return places[0]
}

// fromOf returns the location of a clause's FROM keyword, or -1 if it is not found.
func (w *walker) fromOf(clause any) int {
	if w.froms == nil {
		w.froms = parse.Keywords(w.Text, "from")
	}
	first := firstPlace(clause)
	behind, _ := slices.BinarySearchFunc(w.froms, first+1, func(s parse.Part, at int) int { return s.Start - at })
	if behind == 0 || first < 0 {
		return -1
	}
	return w.froms[behind-1].Start
}

// placeTyped sets the location of the string in DATE '2024-01-01', which follows the type name.
func (w *walker) placeTyped(cast map[string]any) {
	child, of := member(cast, "child"), member(cast, "type_expr")
	length, _ := of["query_location_length"].(float64)
	if at := place(of); child["class"] == "CONSTANT" && place(child) < 0 && at >= 0 {
		end := min(at+int(length), len(w.Text))
		child["query_location"] = float64(len(w.Text) - len(strings.TrimLeft(w.Text[end:], " \t\r\n")))
	}
}

// firstPlace returns the lowest location in a subtree, or -1 if there is none.
func firstPlace(node any) int {
	first := -1
	visit(node, func(n map[string]any) bool {
		if at := place(n); at >= 0 && (first < 0 || at < first) {
			first = at
		}
		return true
	})
	return first
}
