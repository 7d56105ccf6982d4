// Package policy converts the row policies of a table into conditions on its rows. For binds the
// policies to a caller: current_user_id(), current_role() and jwt('path') become constants, and
// subqueries are replaced with their current results. The result is an expr.Node that depends only
// on the row, and that reads, writes, live queries and DuckDB all evaluate in the same way.
//
// Subquery results are cached per caller. When the table of a subquery changes, the subquery is
// executed again if a key or an index leads to the caller's rows. Otherwise, the cached result is
// updated incrementally: the changes are read from the log, and the values of the affected rows are
// added or removed.
package policy
