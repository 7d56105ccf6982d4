package wire

// WritesRequest is the body of POST /v1/writes. Its writes have the type rows or sql, and need no id.
type WritesRequest struct {
	Writes []SocketRequest `json:"writes"`
}

// WritesReply answers POST /v1/writes. It has an answer for each of the first writes, in their
// order. The writes after these were not attempted.
type WritesReply struct {
	Answers []SocketAnswer `json:"answers"`
}
