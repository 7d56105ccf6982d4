package protocol

import (
	"encoding/binary"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// responseBuffers pools the buffers of responses, so that an idle connection holds none.
var responseBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxPooledResponse is the largest buffer in responseBuffers.
const maxPooledResponse = 64 << 10

// WriteResponse passes the pieces of EncodeResponse to write, which must not retain them.
func WriteResponse(write func([][]byte) error, correlation int32, flexible bool, r kmsg.Response) error {
	buf, _ := responseBuffers.Get().(*[]byte)
	all := EncodeResponse(*buf, correlation, flexible, r)
	*buf = all[0][:0]
	err := write(all)
	if cap(*buf) <= maxPooledResponse {
		responseBuffers.Put(buf)
	}
	return err
}

// EncodeResponse returns the frame of r in pieces. The first piece reuses the memory of buf, and the
// others may refer to the records in r.
func EncodeResponse(buf []byte, correlation int32, flexible bool, r kmsg.Response) [][]byte {
	p := pieces{buf: binary.BigEndian.AppendUint32(append(buf[:0], 0, 0, 0, 0), uint32(correlation))}
	if flexible {
		p.buf = append(p.buf, 0)
	}
	if f, ok := r.(*kmsg.FetchResponse); ok {
		p.fetched(f)
	} else {
		p.buf = r.AppendTo(p.buf)
	}
	all := append(p.done, p.buf)
	binary.BigEndian.PutUint32(all[0], uint32(p.size+len(p.buf)-lengthBytes))
	return all
}

// pieces is a response as a sequence of slices. Large record batches are not copied, because that
// would take as long as reading them.
type pieces struct {
	buf  []byte // what is not in done
	done [][]byte
	size int // of done
}

// inline is the maximum length of records that are copied.
const inline = 4 << 10

// long appends bytes that stay as they are until the response is sent.
func (p *pieces) long(b []byte) {
	if len(b) <= inline {
		p.buf = append(p.buf, b...)
		return
	}
	p.done = append(p.done, p.buf, b)
	p.size += len(p.buf) + len(b)
	p.buf = p.buf[len(p.buf):]
}

// fetched appends r as FetchResponse.AppendTo does, in the supported versions and without tagged
// fields.
func (p *pieces) fetched(r *kmsg.FetchResponse) {
	be, v := binary.BigEndian, r.Version
	p.buf = be.AppendUint32(p.buf, uint32(r.ThrottleMillis))
	if v >= 7 {
		p.buf = be.AppendUint16(p.buf, uint16(r.ErrorCode))
		p.buf = be.AppendUint32(p.buf, uint32(r.SessionID))
	}
	p.count(len(r.Topics), v)
	for i := range r.Topics {
		t := &r.Topics[i]
		if r.IsFlexible() {
			p.count(len(t.Topic), v)
		} else {
			p.buf = be.AppendUint16(p.buf, uint16(len(t.Topic)))
		}
		p.buf = append(p.buf, t.Topic...)
		p.count(len(t.Partitions), v)
		for j := range t.Partitions {
			p.partition(&t.Partitions[j], v)
		}
		p.tags(v)
	}
	p.tags(v)
}

func (p *pieces) partition(r *kmsg.FetchResponseTopicPartition, v int16) {
	be := binary.BigEndian
	p.buf = be.AppendUint32(p.buf, uint32(r.Partition))
	p.buf = be.AppendUint16(p.buf, uint16(r.ErrorCode))
	p.buf = be.AppendUint64(p.buf, uint64(r.HighWatermark))
	p.buf = be.AppendUint64(p.buf, uint64(r.LastStableOffset))
	if v >= 5 {
		p.buf = be.AppendUint64(p.buf, uint64(r.LogStartOffset))
	}
	aborted := len(r.AbortedTransactions)
	if r.AbortedTransactions == nil {
		aborted = -1
	}
	p.count(aborted, v)
	for _, a := range r.AbortedTransactions {
		p.buf = be.AppendUint64(p.buf, uint64(a.ProducerID))
		p.buf = be.AppendUint64(p.buf, uint64(a.FirstOffset))
		p.tags(v)
	}
	if v >= 11 {
		p.buf = be.AppendUint32(p.buf, uint32(r.PreferredReadReplica))
	}
	p.count(len(r.RecordBatches), v)
	p.long(r.RecordBatches)
	p.tags(v)
}

// flexibleFetch is the first version of Fetch whose lengths are short and whose structs have tags.
const flexibleFetch = 12

// count appends the length of an array or of bytes, -1 for null.
func (p *pieces) count(n int, v int16) {
	if v >= flexibleFetch {
		p.buf = binary.AppendUvarint(p.buf, uint64(n+1))
	} else {
		p.buf = binary.BigEndian.AppendUint32(p.buf, uint32(n))
	}
}

func (p *pieces) tags(v int16) {
	if v >= flexibleFetch {
		p.buf = append(p.buf, 0)
	}
}
