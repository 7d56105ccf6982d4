// Package limit defines the types of optional limits. They are shared by the configuration, table
// options and the flusher.
//
// Zero means that the limit is unset and the next applicable one is used; for example, a table
// inherits the server's setting. [Unlimited] disables the limit. It is greater than any other
// value, so comparisons need no special case for it.
package limit

import (
	"cmp"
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

// WithRetention is the TTL of a topic whose rows expire with its retention. It is stored like any other
// duration, so an older release treats it as a TTL that never ends.
const WithRetention Duration = Unlimited - 1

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

// Retention bounds what the log keeps of a table's flushed changes for live queries and Kafka
// consumers: the oldest leave it when one of the limits is exceeded. Parquet keeps them.
//
// A new rule begins here. Its field is a setting (koanf, doc) and part of a table's stored
// definition (json); flusher/retention enforces it, and query/define/option/tables.go reads the option
// of WITH that sets it for one table.
type Retention struct {
	Age   Duration `koanf:"age" json:"retention,omitempty" doc:"Age at which changes are removed from the log. They remain in Parquet. 0: no limit."`
	Bytes Bytes    `koanf:"bytes" json:"retention_bytes,omitempty" doc:"Size of a table's log above which its oldest changes are removed, regardless of their age. 0: no limit."`
}

// Or returns r with the limits of next where r gives none.
func (r Retention) Or(next Retention) Retention {
	return Retention{Age: cmp.Or(r.Age, next.Age), Bytes: cmp.Or(r.Bytes, next.Bytes)}
}
