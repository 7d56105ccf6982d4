// Package tablespan records the log entries in which large transactions have written each table, and
// keeps the earlier rows readable meanwhile.
//
// A large transaction takes effect at the last entry of its span. At every position within the span,
// its tables count as unchanged.
package tablespan
