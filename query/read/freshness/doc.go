// Package freshness tells a reader which of its tables do not follow their source. A subscription marks a
// table as catalog.Copying, Stopped or Faulted, or as Abandoned once the source has dropped it.
//
// Any mark causes a warning. An abandoned table can still be read, but a view of it cannot, because its
// readers would not notice that it has frozen. Package policy voids the policies that read an abandoned
// or faulted table, because it misses revocations while the tables that they guard receive new rows.
//
// Everything is derived from a catalog at the time of the read, so plans and views hold no state that
// a change of a mark could outdate. A message names a table only if the caller may know of it.
package freshness
