package kafka

import "time"

// Values of the protocol, as clients know them.
const (
	timeLatest      = -1
	timeEarliest    = -2
	timeMax         = -3
	endpointBrokers = 1
	clusterName     = "kafka-cluster"
	metadataTopic   = "__cluster_metadata"
)

// The thresholds of fetch, produce and node, around which the tests choose their sizes.
const (
	minReadAhead   = 64 << 10
	minSharedBatch = 2 << 10
	batchBytes     = 64 << 10
	batchOffsets   = 512
	rowsPerFetch   = 1 << 20
	rereadAfter    = 100 * time.Millisecond
	eraBits        = 20
)
