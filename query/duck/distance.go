package duck

import "strings"

// distanceFunctions are DuckDB's functions of two lists of floating-point numbers.
const distanceFunctions = `"<=>" "<->" list_distance list_cosine_distance list_cosine_similarity
	list_dot_product list_inner_product list_negative_dot_product list_negative_inner_product`

// distanceMacro replaces the function $f. The casts apply the overload that the function itself would
// choose, also to a string literal. Typed overloads of a macro would not accept aggregates.
const distanceMacro = `CREATE MACRO $f(a, b) AS system.main.$f(
	cast_to_type(a, [system.main.$f(a, b)])[1:], cast_to_type(b, [system.main.$f(a, b)])[1:]);
`

// distanceMacros makes the distance functions read only the lists of their own rows. DuckDB's fail if any
// element in a vector is NULL, even one of a row that was filtered out, or the placeholder that the Parquet
// reader leaves for a NULL list. A slice has only the elements of the current rows.
func distanceMacros() string {
	var sql strings.Builder
	for name := range strings.FieldsSeq(distanceFunctions) {
		sql.WriteString(strings.ReplaceAll(distanceMacro, "$f", name))
	}
	return sql.String()
}
