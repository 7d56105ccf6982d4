// Package align lets a reader see materialized views at the same position as their sources, and as other
// views of these sources.
//
// The reader checks its snapshot, and that alone makes the result right. Under steady writes, a view may
// lag in every snapshot. The reader then pauses the writers of the shared sources until one has no lag.
// It waits for the existing backlog first, so the pause covers only what was written during that wait.
//
// Reading the sources at the view's older position would delay nobody. But a view merges its pending
// transactions, so two views may never publish the same position, and a set of live queries needs a
// position of the log from which all of them can resume.
//
// The lag behind a topic or another Raft group does not count. It follows every write, so every read
// would need a pause.
package align
