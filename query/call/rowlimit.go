package call

// Bounds of RowLimit.
const (
	minRowLimit = 32 << 20
	maxRowLimit = 128 << 20
)

// RowLimit returns the most bytes that a row may take if DuckDB does not produce it: half of the
// caller's memory limit, within fixed bounds. A short select list can repeat a large value, and a
// row is encoded whole.
func (c *Call) RowLimit() int {
	if c.Quota.Memory == 0 {
		return maxRowLimit
	}
	return int(min(max(c.Quota.Memory/2, minRowLimit), maxRowLimit))
}
