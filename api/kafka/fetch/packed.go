package fetch

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

// batches holds the consecutive record batches that a fetch has read from one partition.
type batches interface {
	// size is the bytes so far, 0 without records.
	size() int
	// nextOffset is the offset behind the last record.
	nextOffset() log.Offset
	// finish returns the batches, never nil: clients refuse null records.
	finish() []byte
	// Release recycles the memory that finish has returned.
	Release()
}

// packedBatches are the batches of producers, as they were sent.
type packedBatches struct {
	protocol.Buffer
	first, next log.Offset // first is the base of the first batch, which a gap can put after the requested offset
}

func (b *packedBatches) size() int { return len(b.Bytes) }

func (b *packedBatches) nextOffset() log.Offset { return b.next }

// add appends a batch, whose offset in the log is base.
func (b *packedBatches) add(base log.Offset, batch []byte, epoch int32) error {
	h, err := recordbatch.ReadHeader(batch)
	if err != nil {
		return err
	}
	at := len(b.Bytes)
	if at == 0 {
		b.first = base
	}
	if b.Bytes, err = recordbatch.AppendSent(b.Bytes, batch); err != nil {
		return err
	}
	recordbatch.Place(b.Bytes[at:], int64(base), epoch)
	b.next = base + log.Offset(h.LastDelta) + 1
	return nil
}

func (b *packedBatches) finish() []byte { return b.Records() }

// fillPacked reads batches until one does not fit, or ends at the first record of a transaction
// that is not decided if the client wants committed ones alone.
func (f *fetcher) fillPacked(p *fetchPartition, b *packedBatches) {
	at := p.topic.Partition(p.request.Partition)
	stable, err := f.s.o.Materializer.StableEnd(at)
	if err != nil {
		f.fail(p, err)
		return
	}
	end := p.seen
	p.stable = min(stable, end)
	if f.q.IsolationLevel == protocol.ReadCommitted {
		end = p.stable
	}
	for !p.full && b.next < end {
		if f.bytes > 0 && f.room(p) <= 0 {
			p.full = true
			return
		}
		records, err := p.scan.from(f, at, b.next)
		if err == nil && b.size() == 0 && (len(records) == 0 || records[0].Offset >= end) && b.next < f.s.o.Log.Start(at) {
			// A repair has given up the last batches.
			next := min(f.s.o.Log.Start(at), end)
			b.Bytes, b.first, b.next = append(b.Bytes, emptyBatch(int64(next)-1, p.epoch)...), next-1, next
			f.bytes += b.size()
			return
		}
		if err != nil || len(records) == 0 {
			f.fail(p, err)
			return
		}
		b.Borrow()
		for i := range records {
			if records[i].Offset >= end {
				return
			}
			size := recordbatch.SentSize(records[i].Data)
			// A repair may have given up the marker of an aborted transaction, so no response spans its gap.
			gap := records[i].Offset > b.next && b.size() > 0 && p.topic.Table.Topic.IsTiered()
			if gap || f.bytes > 0 && size > f.room(p) {
				p.full = true
				return
			}
			if err := b.add(records[i].Offset, records[i].Data, p.epoch); err != nil {
				f.fail(p, err)
				return
			}
			f.bytes += size
			p.scan.left = records[i+1:]
		}
	}
}

// aborted lists the transactions whose records a client that wants committed ones has to skip.
func (f *fetcher) aborted(p *fetchPartition) ([]kmsg.FetchResponseTopicPartitionAbortedTransaction, error) {
	all := []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	b, ok := p.batch.(*packedBatches)
	if !ok || b.size() == 0 {
		return all, nil
	}
	at, end := p.topic.Partition(p.request.Partition), b.next
	err := f.s.o.Materializer.Aborted(at, max(log.Offset(p.request.FetchOffset), b.first), func(t kafkastate.EndedTransaction) {
		if t.First < end {
			a := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
			a.ProducerID, a.FirstOffset = t.Producer, int64(t.First)
			all = append(all, a)
		}
	})
	return all, err
}
