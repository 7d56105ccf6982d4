// Package expr evaluates SQL expressions row by row, without DuckDB. It is used for WHERE and SET
// when the log is applied, for CHECK and DEFAULT, and for the filters of live queries.
//
// Its results match those that DuckDB computes for a SELECT: it implements three-valued logic,
// exact 64-bit integers and decimals, and DuckDB's result types, casts and overflow behavior.
// Compile rejects expressions for which it cannot guarantee this.
//
// An expression is a Node. Bind replaces its parameters with values, and Compile turns it into a
// Program, whose Eval and Match methods run on a Row. SQL prints a Node as text. Encode and Decode
// handle the storage format of nodes.
//
// Evaluation is deterministic: the result depends only on the row, not on the clock, the local time
// zone or the processor. Errors are of type *problem.Error. ../DESIGN.md lists the packages below it.
package expr
