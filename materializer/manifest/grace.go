package manifest

import "time"

// A data file that no manifest names any more is kept for a while, because a query that began with
// an older manifest may still read it.
const (
	Grace         = 10 * time.Minute
	FullDiskGrace = 10 * time.Second
)
