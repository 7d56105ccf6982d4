package log

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
)

// A replica is transferred in three steps, which DESIGN.md explains and FORMAT.md draws: the leader
// sends an offer, then the data that the follower lacks, and only then Raft's snapshot, which has
// nothing but a reference to the files that the follower has by then.
const (
	pathOffer = "/peer/v1/replica/offer"
	pathData  = "/peer/v1/replica/data"
)

// offer describes the replica of a group at one index.
type offer struct {
	Cluster string    `json:"cluster"`
	Group   GroupID   `json:"group"`
	From    Leader    `json:"from"`
	To      ReplicaID `json:"to"`
	Index   Index     `json:"index"`

	Ranges []offeredRange `json:"ranges"`
	Pieces []piece        `json:"pieces"` // of the Fold's stream, in order
	Stored int64          `json:"stored"` // Options.StoredBytes of the leader

	Files map[string]int64 `json:"files"` // the leader's DataFiles, at Index or later; nil: unknown
}

// offeredRange is the kept changes of a partition.
type offeredRange struct {
	Partition Partition        `json:"partition"`
	Start     Offset           `json:"start"`
	End       Offset           `json:"end"`
	Segments  []SegmentInfo    `json:"segments"`        // of the leader, to estimate sizes
	Checksums []prefixChecksum `json:"marks,omitempty"` // only if Options.Compacted
}

// bytesFrom estimates the size of the changes from an offset on.
func (r offeredRange) bytesFrom(from Offset) int64 {
	sum := 0.0
	for _, s := range r.Segments {
		if first, end := max(from, s.Base), min(r.End, s.End); first < end {
			sum += float64(s.Bytes) * float64(end-first) / float64(s.End-s.Base)
		}
	}
	return int64(sum)
}

// bytes estimates the size of the whole transfer.
func (o *offer) bytes() (sum int64) {
	for _, r := range o.Ranges {
		sum += r.bytesFrom(r.Start)
	}
	for _, p := range o.Pieces {
		sum += p.Bytes
	}
	return sum
}

// offerReply is a follower's reply to an offer. It lists the data that the follower lacks.
type offerReply struct {
	Complete bool     `json:"complete"` // the follower needs no data request
	From     []Offset `json:"from"`     // for each range, the first offset that it lacks
	Pieces   []int    `json:"pieces"`   // the positions of the pieces that it lacks, ascending
}

// bytes estimates the size of the data request.
func (w *offerReply) bytes(o *offer) (sum int64) {
	for i, from := range w.From {
		sum += o.Ranges[i].bytesFrom(from)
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

func writeReference(w io.Writer, index Index) error {
	_, err := w.Write(binary.LittleEndian.AppendUint64([]byte{referenceVersion}, uint64(index)))
	return err
}

func isReference(in *bufio.Reader) bool {
	version, err := in.Peek(1)
	return err == nil && version[0] == referenceVersion
}

func readReference(in io.Reader) (Index, error) {
	var b [9]byte
	if _, err := io.ReadFull(in, b[:]); err != nil {
		return 0, fmt.Errorf("read snapshot: %w", err)
	}
	return Index(binary.LittleEndian.Uint64(b[1:])), nil
}
