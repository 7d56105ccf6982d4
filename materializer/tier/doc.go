// Package tier encodes and reads the remote segments of topics: data files with record batches exactly as
// the log has them, which consumers fetch after the batches have left the log.
//
// A segment consists of blocks with checksums and an index of the blocks, so a fetch requests only the
// bytes that it needs. materializer/FORMAT.md describes the format, and flusher/tiering decides which
// segments exist.
package tier
