package transfer

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"

	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/types"
)

// A replica is transferred in three steps, which DESIGN.md explains and FORMAT.md draws: the leader
// sends an offer, then the data that the follower lacks, and only then Raft's snapshot, which has
// nothing but a reference to the files that the follower has by then.
const (
	PathOffer   = "/peer/v1/replica/offer"
	PathData    = "/peer/v1/replica/data"
	PathRequest = "/peer/v1/replica/request" // see Receiver.Request
)

// offer describes the replica of a group at one index.
type offer struct {
	Cluster string          `json:"cluster"`
	Group   types.GroupID   `json:"group"`
	From    types.Leader    `json:"from"`
	To      types.ReplicaID `json:"to"`
	Index   types.Index     `json:"index"`

	Ranges []segment.Range `json:"ranges"`
	Pieces []piece         `json:"pieces"` // of the Fold's stream, in order
	Stored int64           `json:"stored"` // Options.StoredBytes of the leader

	Files map[string]int64 `json:"files"` // the leader's DataFiles, at Index or later; nil: unknown
}

// bytes estimates the size of the whole transfer.
func (o *offer) bytes() (sum int64) {
	for _, r := range o.Ranges {
		sum += r.BytesFrom(r.Start)
	}
	for _, p := range o.Pieces {
		sum += p.Bytes
	}
	return sum
}

// offerReply is a follower's reply to an offer. It lists the data that the follower lacks.
type offerReply struct {
	Complete bool           `json:"complete"` // the follower needs no data request
	From     []types.Offset `json:"from"`     // for each range, the first offset that it lacks
	Pieces   []int          `json:"pieces"`   // the positions of the pieces that it lacks, ascending

	// Uncompared has the positions of the ranges whose changes before From have not been compared
	// with the leader's. The leader repeats the offer with their checksums.
	Uncompared []int `json:"uncompared,omitempty"`

	differed []types.Partition // the follower has discarded intact changes of these
}

// bytes estimates the size of the data request.
func (w *offerReply) bytes(o *offer) (sum int64) {
	for i, from := range w.From {
		sum += o.Ranges[i].BytesFrom(from)
	}
	for _, i := range w.Pieces {
		sum += o.Pieces[i].Bytes
	}
	return sum
}

// referenceVersion begins a snapshot stream that refers to transferred files:
//
//	| version u8 = 3 | index u64 |
const referenceVersion = 3

func writeReference(w io.Writer, index types.Index) error {
	_, err := w.Write(binary.LittleEndian.AppendUint64([]byte{referenceVersion}, uint64(index)))
	return err
}

func isReference(in *bufio.Reader) bool {
	version, err := in.Peek(1)
	return err == nil && version[0] == referenceVersion
}

func readReference(in io.Reader) (types.Index, error) {
	var b [9]byte
	if _, err := io.ReadFull(in, b[:]); err != nil {
		return 0, fmt.Errorf("read snapshot: %w", err)
	}
	return types.Index(binary.LittleEndian.Uint64(b[1:])), nil
}
