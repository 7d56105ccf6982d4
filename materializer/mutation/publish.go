package mutation

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
)

// The first byte of the Row of a Publish mutation is its kind.
const (
	PublishBatch   = 1 // + a record batch
	PublishMarker  = 2 // + the control batch that ends a producer's transaction
	PublishForget  = 3 // + time: varint, keys of the topic's state: bytes ...
	PublishDelete  = 4 // + offset: uvarint
	PublishRows    = 5 // + header of the record batch whose rows follow, for a SQL table
	publishOrigin  = 6 // + an Origin, then a batch, a marker, rows or an outcome
	PublishOutcome = 7 // + a marker, which decides a transaction in a SQL table
)

// PackedBatches returns the locations of the record batches and markers in an encoded Batch. It
// returns nil unless all mutations are Publish mutations.
func PackedBatches(payload []byte) (all []log.Packed) {
	var r BatchReader
	if r.Reset(payload) != nil {
		return nil
	}
	for r.Remaining > 0 {
		m, err := r.Next()
		if err != nil || m.Op != Publish {
			return nil
		}
		_, row, _ := CutOrigin(m.Row) // apply reports corruption
		if len(row) > 1 && (row[0] == PublishBatch || row[0] == PublishMarker) {
			end := len(payload) - len(r.d.Src) // the row is the last field of the mutation
			all = append(all, log.Packed{Partition: m.Partition, From: end - len(row) + 1, To: end})
		}
	}
	return all
}

// Origin is what the Kafka server knows about a producer's batch or marker beyond its header. A
// Publish mutation without one follows the weaker rules of older releases.
type Origin struct {
	// Transaction numbers the transactions of a producer. A partition compares it with the last
	// one that it has seen, so a late batch or marker cannot affect the next transaction, whichever
	// Raft group holds the partition.
	Transaction uint64

	// Resumes reports that the preceding batch was acknowledged. A partition that does not know the
	// producer then accepts any sequence number: the topic was created again under the same name.
	Resumes bool

	// Name is set for a batch, but not for a marker.
	Name SentName

	// Digest identifies the records of a batch, and requires a Name. With a Digest of 0, equal
	// sequence numbers are enough to make the batch a retry.
	Digest uint32
}

// The flags of an encoded Origin.
const (
	originResumes = 1 << iota
	originNamed
	originDigest
)

// WithOrigin returns m, a Publish mutation of a producer, with its Origin.
func (m Mutation) WithOrigin(o Origin) Mutation {
	row := append(make([]byte, 0, 42+len(m.Row)), publishOrigin, 0)
	if o.Resumes {
		row[1] |= originResumes
	}
	row = binary.AppendUvarint(row, o.Transaction)
	if o.Name.Hash != 0 {
		row[1] |= originNamed
		row = o.Name.Append(row)
	}
	if o.Digest != 0 {
		row[1] |= originDigest
		row = binary.AppendUvarint(row, uint64(o.Digest))
	}
	m.Row = append(row, m.Row...)
	return m
}

// CutOrigin splits the row of a Publish mutation into its Origin, which is nil if there is none,
// and the non-empty remainder.
func CutOrigin(raw []byte) (*Origin, []byte, error) {
	var o *Origin
	if len(raw) > 0 && raw[0] == publishOrigin {
		d := codec.Decoder{Src: raw[1:]}
		flags := d.UpTo(originResumes | originNamed | originDigest)
		o = &Origin{Resumes: flags&originResumes != 0, Transaction: d.Uvarint()}
		if flags&originNamed != 0 {
			o.Name = DecodeSentName(&d)
		}
		if flags&originDigest != 0 {
			o.Digest = d.Uint32()
		}
		raw = d.Src
		if d.Bad {
			raw = nil
		}
	}
	if len(raw) == 0 {
		return nil, nil, fmt.Errorf("publish: %w", row.ErrDamaged)
	}
	return o, raw, nil
}

// SentName describes the topic name to which a batch was sent.
type SentName struct {
	Hash     uint64 // of the name as the producer wrote it; 0 if there is no name
	Since    int64  // Table.NamedAt
	Checksum uint32 // of the batch; a producer's state keeps that of sequence number 0
}

// Append appends the encoding of n to dst.
func (n SentName) Append(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendUvarint(dst, n.Hash), n.Since)
	return binary.AppendUvarint(dst, uint64(n.Checksum))
}

// DecodeSentName reads the output of SentName.Append.
func DecodeSentName(d *codec.Decoder) SentName {
	return SentName{Hash: d.Uvarint(), Since: d.Varint(), Checksum: d.Uint32()}
}
