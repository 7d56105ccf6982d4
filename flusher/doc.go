// Package flusher moves changes from the log into sharded Parquet files. Each flush is a job that
// writes the changes since the last flush to new files, and then commits the files to the table's
// manifest with one batch through the log. Each flushed change is therefore in exactly one
// committed file, even after a crash at any point. A single actor starts and cancels the jobs and
// tracks their status. Every state of a job is written to system.jobs. DESIGN.md explains the
// design.
package flusher
