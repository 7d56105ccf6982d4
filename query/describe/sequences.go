package describe

import (
	"cmp"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/duck"
)

// sequenceTables returns the computed tables of sequences and comments.
func sequenceTables() []*duck.Computed {
	text := datum.Text
	return []*duck.Computed{
		{Namespace: "information_schema", Name: "sequences", Rows: sequences, Shows: aboutTable(1, 2), Columns: fields(
			"sequence_catalog", text, "sequence_schema", text, "sequence_name", text, "data_type", text, "start_value", text,
			"minimum_value", text, "maximum_value", text, "increment", text, "cycle_option", text)},
		{Namespace: "system", Name: "comments", Rows: comments, Shows: aboutTable(0, 1), Columns: fields(
			"namespace", text, "object", text, "kind", text, "name", text, "comment", text)},
	}
}

func sequences(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, q := range c.Sequences() {
		texts := []string{duck.Catalog, q.Namespace, q.Name, q.Type.String()}
		for _, n := range []int64{q.Start, q.Counter.Min, q.Counter.Max, q.Counter.Increment} {
			texts = append(texts, strconv.FormatInt(n, 10))
		}
		if !q.Identity { // as in PostgreSQL
			rows = append(rows, textsOf(append(texts, yesNo(q.Counter.Cycle))...))
		}
	}
	return rows
}

func comments(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, k := range dump.Comments(c) {
		rows = append(rows, textsOf(k.Namespace, k.Name, k.Kind, cmp.Or(k.Part, k.Name), k.Text))
	}
	return rows
}

// currentDefault is defaultText with the name of the sequence.
func currentDefault(cat *catalog.Catalog, c row.Column) datum.Value {
	if c.Sequence() != "" && c.Identity() == "" {
		return datum.TextOf(dump.NextValue(cat, c))
	}
	return defaultText(c)
}

// standardDefault returns column_default, which identity and generated columns do not have.
func standardDefault(cat *catalog.Catalog, c row.Column) datum.Value {
	if dump.Generated(c) != "" {
		return datum.Value{}
	}
	return currentDefault(cat, c)
}

// generationOf returns is_identity, identity_generation, is_generated and generation_expression.
func generationOf(c row.Column) []datum.Value {
	values := []datum.Value{datum.TextOf("NO"), {}, datum.TextOf("NEVER"), {}}
	if c.Identity() != "" {
		copy(values, textsOf("YES", string(c.Identity())))
	}
	if c.Generated != nil {
		copy(values[2:], textsOf("ALWAYS", dump.Generation(c)))
	}
	return values
}
