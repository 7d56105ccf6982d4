package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

// gathered is what a Fetch has of one partition: record batches from an offset on.
type gathered interface {
	// size is the bytes so far, 0 without records.
	size() int
	// ahead is the offset behind the last record.
	ahead() log.Offset
	// finish returns the batches, never nil: clients refuse null records.
	finish() []byte
	// release is called when nobody reads what finish has returned any more.
	release()
}

// packedBatches are the batches of producers, as they were sent.
type packedBatches struct {
	lentBuffer
	next log.Offset
}

func (b *packedBatches) size() int { return len(b.buf) }

func (b *packedBatches) ahead() log.Offset { return b.next }

// add appends a batch, whose offset in the log is base.
func (b *packedBatches) add(base log.Offset, batch []byte, epoch int32) error {
	h, err := recordbatch.ReadHeader(batch)
	if err != nil {
		return err
	}
	at := len(b.buf)
	if b.buf, err = recordbatch.AppendSent(b.buf, batch); err != nil {
		return err
	}
	recordbatch.Place(b.buf[at:], int64(base), epoch)
	b.next = base + log.Offset(h.LastDelta) + 1
	return nil
}

func (b *packedBatches) finish() []byte {
	if b.buf == nil {
		return []byte{}
	}
	return b.buf
}

// fillPacked reads batches until one does not fit, or ends at the first record of a transaction
// that is not decided if the client wants committed ones alone.
func (f *fetcher) fillPacked(p *fetchPartition, b *packedBatches) {
	at := p.topic.partition(p.request.Partition)
	stable, err := f.s.o.Materializer.StableEnd(at)
	if err != nil {
		f.fail(p, err)
		return
	}
	end := p.seen
	if p.stable = min(stable, end); f.q.IsolationLevel == readCommitted {
		end = p.stable
	}
	for !p.full && b.next < end {
		if f.bytes > 0 && f.room(p) <= 0 {
			p.full = true
			return
		}
		records, err := p.scan.from(f, at, b.next)
		if err != nil || len(records) == 0 {
			f.fail(p, err)
			return
		}
		b.borrow()
		for i := range records {
			if records[i].Offset >= end {
				return
			}
			size := recordbatch.SentSize(records[i].Data)
			if f.bytes > 0 && size > f.room(p) {
				p.full = true
				return
			}
			if err := b.add(records[i].Offset, records[i].Data, f.epoch); err != nil {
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
	if !p.topic.made() || p.batch == nil || p.batch.size() == 0 {
		return all, nil
	}
	at, end := p.topic.partition(p.request.Partition), p.batch.ahead()
	err := f.s.o.Materializer.Aborted(at, log.Offset(p.request.FetchOffset), func(t kafkastate.EndedTransaction) {
		if t.First < end {
			a := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
			a.ProducerID, a.FirstOffset = t.Producer, int64(t.First)
			all = append(all, a)
		}
	})
	return all, err
}
