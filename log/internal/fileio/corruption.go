package fileio

import "fmt"

// CorruptionError reports that the bytes on disk differ from what was written. Corrupt data is
// never treated as the end of a log.
type CorruptionError struct {
	Path     string // the file or directory
	Position int64  // the byte offset at which reading failed
	Err      error
}

func (e *CorruptionError) Error() string {
	return fmt.Sprintf("%s is damaged at byte %d: %v", e.Path, e.Position, e.Err)
}

func (e *CorruptionError) Unwrap() error { return e.Err }

// LostFileAdvice ends the messages about files that a data directory has lost.
const LostFileAdvice = `if this node has peers, replace it with "kalam cluster replace", else restore a backup`
