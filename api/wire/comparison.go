package wire

// Comparison answers POST /v1/cluster/verify: the result of comparing the replicas with each other.
type Comparison struct {
	Position string   `json:"position"`
	Nodes    []uint64 `json:"nodes"`   // those that were compared completely
	Entries  int64    `json:"entries"` // rows, index entries, offsets and so on
	// DifferenceCount counts all entries that differ. Differences has the first ones of each table.
	DifferenceCount int64        `json:"difference_count"`
	Differences     []Difference `json:"differences,omitempty"`
	Problems        []string     `json:"problems,omitempty"` // members that were not compared, or have damaged files
}

// Difference is an entry that is not the same on all replicas.
type Difference struct {
	Table  string `json:"table,omitempty"`
	Entry  string `json:"entry"`  // "row (7)"
	Detail string `json:"detail"` // "one value on nodes 1, 3; missing on node 2"
}
