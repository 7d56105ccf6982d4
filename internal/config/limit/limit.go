// Package limit defines the types of optional limits. They are shared by the configuration, table
// options and the flusher.
//
// Zero means that the limit is unset and the next applicable one is used; for example, a table
// inherits the server's setting. [Unlimited] disables the limit. It is greater than any other
// value, so comparisons need no special case for it.
package limit

import (
	"math"
	"time"
)

// Unlimited is the limit that nothing reaches.
const Unlimited = math.MaxInt64

type (
	// Duration limits how long something lasts or is kept.
	Duration time.Duration
	// Bytes limits a size.
	Bytes int64
	// Count limits a number of things.
	Count int64
)

// Setting returns l as a setting says it: 0 for Unlimited.
func Setting[L ~int64](l L) int64 {
	if l == Unlimited {
		return 0
	}
	return int64(l)
}

// OfSetting returns the limit that a setting means: 0 stands for Unlimited.
func OfSetting[L ~int64](n int64) L {
	if n == 0 {
		return Unlimited
	}
	return L(n)
}
