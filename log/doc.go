// Package log is Kalam's source of truth. A Raft group orders batches of writes, and a [Fold] turns
// them into changes, in the same order and with the same result on every node. The changes of each
// (table, partition) are stored in append-only segment files, which any number of readers can tail.
//
// # Guarantees
//
//   - A batch that [Log.Propose] has acknowledged is committed and synced on a majority of the
//     group's nodes. There is no weaker mode.
//   - The changes of a [Partition] are totally ordered. Offsets start at 0, have no gaps and are
//     never reused.
//   - An acknowledgment carries a [Position]. A reader on any node that waits for that position
//     ([Log.Wait]) sees the write.
//   - A [Tail] returns every change after its start exactly once, ordered by (index, partition,
//     offset).
//   - The start offset of a [Partition] after retention is the same on every node. A read before
//     the start offset fails with Trimmed. It never skips ahead to later changes.
//   - Corruption on disk is detected when the data is read, and a [CorruptionError] names the file.
//     [Open] rejects a log or state that has become shorter than it was.
//   - After a failed sync, no further writes are acknowledged. [Log.Failed] reports the failure,
//     and the process should exit.
//
// This package treats batches and changes as opaque bytes, which the Fold interprets. DESIGN.md
// explains the design, and FORMAT.md describes the files.
package log
