package limit

import "cmp"

// Retention bounds what the log keeps of a table's flushed changes for live queries and Kafka
// consumers: the oldest leave it when one of the limits is exceeded. Parquet keeps them.
//
// A new rule begins here. Its field is a setting (koanf, doc) and part of a table's stored
// definition (json); flusher/retention.go enforces it, and query/define/options.go reads the option
// of WITH that sets it for one table.
type Retention struct {
	Age   Duration `koanf:"age" json:"retention,omitempty" doc:"Age at which changes are removed from the log. They remain in Parquet. 0: no limit."`
	Bytes Bytes    `koanf:"bytes" json:"retention_bytes,omitempty" doc:"Size of a table's log above which its oldest changes are removed, regardless of their age. 0: no limit."`
}

// Or returns r with the limits of next where r gives none.
func (r Retention) Or(next Retention) Retention {
	return Retention{Age: cmp.Or(r.Age, next.Age), Bytes: cmp.Or(r.Bytes, next.Bytes)}
}
