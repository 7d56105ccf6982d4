// Package policy converts the row policies of a table into conditions on its rows. For binds the
// policies to a caller and a time: current_user_id(), current_role(), jwt('path') and now() become
// constants, and subqueries are replaced with their results at that moment. The outcome is an
// expr.Node that depends only on the row, and that reads, writes, live queries and DuckDB all evaluate
// in the same way. A reader that outlasts its statement must check Bound.ReadsTime.
//
// A condition starts as the plan of SELECT true FROM table WHERE condition, from package bind. Its
// correlated subqueries are then converted to tests of membership in uncorrelated ones.
//
// The result of a subquery has one of three forms. All are immutable, so a caller that checks
// Current or Valid does not need to know the form.
//
//   - A list of constants, which can also lead to the rows through an index.
//   - A lookup, if the subquery would read more than maxEager rows and a key or an index leads from
//     the checked row to the rows of the subquery. Nothing is read in advance.
//   - A ValueSet, if the result was read and has more than maxListed values. For live queries,
//     each of which compiles the condition, the limit is maxEager.
//
// DuckDB cannot call a lookup, and a live query must compare results from different moments and
// nodes. Both therefore use Complete, which makes no lookups.
//
// Results are cached per caller. When the table of a subquery changes, the subquery is executed
// again if a key or an index leads to a few rows. Otherwise its result is updated from the log.
package policy
