package wire

// RunningReply answers GET /v1/sql/running.
type RunningReply struct {
	// this node is working on a request of the caller's with that idempotency key
	Running bool `json:"running"`
}
