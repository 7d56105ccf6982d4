package produce

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// A batch is the retry of a written one only if it has the same topic name, sequence numbers and
// records.

// recordsDigest is a hash of the keys, values and headers of a batch. The batch's checksum cannot
// serve, because some clients set new timestamps when they retry. Digests are stored, so the function
// must not change.
type recordsDigest uint64

func (d *recordsDigest) add(r *recordbatch.Record) {
	d.addBytes(r.Key)
	d.addBytes(r.Value)
	d.mix(uint64(len(r.Headers)))
	for _, h := range r.Headers {
		d.mix(xxhash.Sum64String(h.Key))
		d.addBytes(h.Value)
	}
}

func (d *recordsDigest) addBytes(b []byte) {
	if b == nil {
		d.mix(1)
		return
	}
	d.mix(xxhash.Sum64(b))
}

func (d *recordsDigest) mix(n uint64) {
	const golden = 0x9e3779b97f4a7c15
	*d = recordsDigest((bits.RotateLeft64(uint64(*d), 31) ^ n) * golden)
}

// sum is never 0.
func (d *recordsDigest) sum() uint32 { return max(uint32(*d>>32), 1) }

// origin describes the batch to its partition. transaction is 0 outside a transaction.
func (p *produced) origin(transaction uint64) mutation.Origin {
	name := sha256.Sum256([]byte(p.sentTo))
	return mutation.Origin{
		Transaction: transaction,
		Resumes:     p.memory.resumes(p.at(), &p.header),
		Digest:      p.digest.sum(),
		Name: mutation.SentName{
			Hash:     binary.BigEndian.Uint64(name[:]) | 1,
			Since:    p.topic.Table.NamedAt(),
			Checksum: recordbatch.StoredChecksum(p.part.Records),
		},
	}
}

// verifyRetry resolves an UnverifiedRetry: it returns the offset of the batch that an older release
// wrote to the topic, if that has the same checksum. In every other case it returns failure.
func (p *produced) verifyRetry(ctx context.Context, to *catalog.Table, failure error) (int64, error) {
	r, ok := errors.AsType[*rejection.Refusal](failure)
	if !ok || !problem.Is(failure, kafkastate.UnverifiedRetry) {
		return 0, failure
	}
	if code := p.s.o.Node.CatchUp(ctx, to.ID); code != errcode.None {
		return 0, errcode.New(code, "")
	}
	at := log.Offset(r.Version)
	found, err := p.s.o.Log.Read(to.BatchPartition(p.part.Partition), at, 1)
	if node.IsElsewhere(err) {
		return 0, err
	}
	if err != nil || len(found) == 0 || found[0].Offset != at || len(found[0].Data) < recordbatch.HeaderSize {
		return 0, failure // retention or compaction has removed it
	}
	if recordbatch.StoredChecksum(found[0].Data) != recordbatch.StoredChecksum(p.part.Records) {
		return 0, failure
	}
	return r.Version, nil
}
