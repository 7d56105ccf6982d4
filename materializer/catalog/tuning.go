package catalog

// Tuning has the storage clauses of PostgreSQL that were declared for a table. They have no effect, but
// migration tools compare them. It needs feature.Conversions.
type Tuning struct {
	Unlogged bool `json:"unlogged,omitempty"`
	// ReplicaIdentity is "f" for FULL, "n" for NOTHING, "i" for USING INDEX, and empty for DEFAULT.
	ReplicaIdentity string `json:"replica_identity,omitempty"`
	// ReplicaKey is the ID of the key that USING INDEX names.
	ReplicaKey uint32 `json:"replica_key,omitempty"`
	// Parameters has options such as "fillfactor=70", or is nil.
	Parameters []string `json:"parameters,omitempty"`
}
