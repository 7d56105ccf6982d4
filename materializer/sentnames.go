package materializer

import (
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/recordbatch"
)

// A producer counts sequence numbers for each topic name. A topic gets another name by a rename, and
// a table of SQL also has one for each format and those without the default schema. So a partition
// keeps the last batches of a producer for each name.

// SentName describes the topic name to which a batch was sent.
type SentName struct {
	Hash     uint64 // of the name as the producer wrote it; 0 if there is no name
	Since    int64  // Table.NamedAt
	Checksum uint32 // of the batch; a producer's state keeps that of sequence number 0
}

// namedBatches are the last batches that a producer has sent to one name, oldest first.
type namedBatches struct {
	name SentName
	sent []sentBatch
}

// rememberedNames is for how many names beside the last one a partition keeps a producer's batches.
const rememberedNames = 31

// useName makes s.sent the batches that h has to follow or repeat. Batches that an older release
// recorded have no name, and count for the first one that is used.
func (s *producerState) useName(h *recordbatch.Header, o *Origin) {
	if o.Resumes { // the epoch may have begun in the table that had the name before
		s.fence(h.ProducerEpoch)
	}
	switch s.name.Hash {
	case 0:
		s.name = o.Name
	case o.Name.Hash:
	default:
		s.switchName(o.Name)
	}
	if s.name.Since != o.Name.Since && s.countsAnew(h, o) {
		s.sent = nil
	}
	s.name.Since = o.Name.Since
	if h.BaseSequence == 0 {
		s.name.Checksum = o.Name.Checksum
	}
}

// switchName sets the batches of the last name aside, and takes up those of another.
func (s *producerState) switchName(name SentName) {
	next := namedBatches{name: name}
	same := func(b namedBatches) bool { return b.name.Hash == name.Hash }
	if i := slices.IndexFunc(s.others, same); i >= 0 {
		next = s.others[i]
		s.others = slices.Delete(s.others, i, i+1)
	}
	if len(s.sent) > 0 {
		s.others = append(s.others, s.namedBatches)
	}
	s.others = s.others[max(0, len(s.others)-rememberedNames):]
	s.namedBatches = next
}

// countsAnew reports whether h is unrelated to s.sent, given that the table has lost the name and
// regained it since. The client may have forgotten the topic meanwhile and start from 0, or it may
// have written to another table under that name.
func (s *producerState) countsAnew(h *recordbatch.Header, o *Origin) bool {
	if h.BaseSequence == 0 {
		return o.Name.Checksum != s.name.Checksum
	}
	return o.Resumes && len(s.sent) > 0 && h.BaseSequence-1 > s.sent[len(s.sent)-1].last
}

func (n SentName) append(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendUvarint(dst, n.Hash), n.Since)
	return binary.AppendUvarint(dst, uint64(n.Checksum))
}

func decodeSentName(d *decoder) SentName {
	return SentName{Hash: d.uvarint(), Since: d.varint(), Checksum: d.uint32()}
}

// appendNames encodes the last name and the batches of the others.
func (s *producerState) appendNames(dst []byte) []byte {
	dst = binary.AppendUvarint(s.name.append(dst), uint64(len(s.others)))
	for _, other := range s.others {
		dst = appendSent(other.name.append(dst), other.sent)
	}
	return dst
}

func (s *producerState) decodeNames(d *decoder) {
	s.name = decodeSentName(d)
	for range d.count(4) {
		s.others = append(s.others, namedBatches{decodeSentName(d), decodeSent(d)})
	}
}

// eachBatch calls f for the batches of all names, in the order of their encoding.
func (s *producerState) eachBatch(f func(*sentBatch)) {
	for i := range s.sent {
		f(&s.sent[i])
	}
	for _, other := range s.others {
		for i := range other.sent {
			f(&other.sent[i])
		}
	}
}

// appendDigests encodes the digests of all batches, unless all of them are 0.
func (s *producerState) appendDigests(dst []byte) []byte {
	before, known := len(dst), false
	s.eachBatch(func(b *sentBatch) {
		dst, known = binary.AppendUvarint(dst, uint64(b.digest)), known || b.digest != 0
	})
	if !known {
		return dst[:before]
	}
	return dst
}
