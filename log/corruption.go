package log

import "kalamlog.dev/kalam/log/internal/fileio"

// CorruptionError reports that the bytes on disk differ from what was written. Path is the file or
// directory, Position is the byte at which reading failed, and Err is the cause. Corrupt data is
// never treated as the end of a log.
type CorruptionError = fileio.CorruptionError
