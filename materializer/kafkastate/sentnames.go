package kafkastate

import (
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A producer has separate sequence numbers for each topic name. A rename gives a topic another
// name, and a SQL table also has a name for each format, and names without the default schema. A
// partition therefore keeps a producer's last batches for each name.

// namedBatches are the last batches that a producer has sent to one name, oldest first.
type namedBatches struct {
	name mutation.SentName
	sent []sentBatch
}

// rememberedNames is the number of names, in addition to the last one, for which a partition keeps
// a producer's batches.
const rememberedNames = 31

// useName sets s.sent to the batches that h must follow or repeat. Batches that an older release
// recorded have no name, and are attributed to the first name that is used.
func (s *producerState) useName(h *recordbatch.Header, o *mutation.Origin) {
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
	if s.name.Since != o.Name.Since && s.restartsSequence(h, o) {
		s.sent = nil
	}
	s.name.Since = o.Name.Since
	if h.BaseSequence == 0 {
		s.name.Checksum = o.Name.Checksum
	}
}

// switchName saves the batches of the last name and restores those of another.
func (s *producerState) switchName(name mutation.SentName) {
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

// restartsSequence reports whether h is unrelated to s.sent, given that the table has lost the name
// and regained it since. The client may have forgotten the topic meanwhile and start from 0, or it
// may have written to another table under that name.
func (s *producerState) restartsSequence(h *recordbatch.Header, o *mutation.Origin) bool {
	if h.BaseSequence == 0 {
		return o.Name.Checksum != s.name.Checksum
	}
	return o.Resumes && len(s.sent) > 0 && h.BaseSequence-1 > s.sent[len(s.sent)-1].last
}

// appendNames encodes the last name and the batches of the others.
func (s *producerState) appendNames(dst []byte) []byte {
	dst = binary.AppendUvarint(s.name.Append(dst), uint64(len(s.others)))
	for _, other := range s.others {
		dst = appendSent(other.name.Append(dst), other.sent)
	}
	return dst
}

func (s *producerState) decodeNames(d *codec.Decoder) {
	s.name = mutation.DecodeSentName(d)
	for range d.Count(4) {
		s.others = append(s.others, namedBatches{mutation.DecodeSentName(d), decodeSent(d)})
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
