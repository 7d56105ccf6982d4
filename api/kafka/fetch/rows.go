package fetch

import (
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// rowsPerFetch is the number of bytes at which a partition's rows are sent, even if the client allows
// more. The client can then decode them while the next ones are encoded.
const rowsPerFetch = 1 << 20

// fillRows makes records of the changes of a table, or takes those that were made for others.
func (f *fetcher) fillRows(p *fetchPartition, b *rowBatches) {
	end, err := f.s.o.Offsets.End(p.topic, p.source())
	if err != nil {
		f.fail(p, err)
		return
	}
	if p.succession != nil {
		end = min(end, p.succession.end)
	}
	p.stable, p.seen, p.span = end, max(p.seen, end), matview.Span{}
	f.skipToEmptyCopy(p, b)
	for !p.full && p.code == errcode.None && b.next < p.stable {
		if f.bytes > 0 && f.room(p) <= 0 || b.sealed() && b.size() >= max(rowsPerFetch, int(f.q.MinBytes)) {
			p.full = true
			return
		}
		add, inFiles := f.addRows, f.s.o.Offsets.InFiles(p.topic, int32(p.source().ID), b.next)
		if inFiles {
			add = f.addFromFiles
		}
		more, err := add(p, b)
		if !inFiles && problem.Is(err, problem.Trimmed) && f.s.o.Offsets.InFiles(p.topic, int32(p.source().ID), b.next) {
			continue
		}
		if err != nil {
			f.fail(p, err)
		}
		if !more {
			return
		}
	}
}

// addRows adds records up to the end of a batch at most. It returns false if the log has none.
func (f *fetcher) addRows(p *fetchPartition, b *rowBatches) (bool, error) {
	at := p.source()
	t, err := f.newest(p)
	if t == nil {
		return false, err
	}
	if b.sealed() && f.addShared(p, b, f.keyOf(t, p, b)) {
		return true, nil
	}
	records, err := p.scan.from(f, at, b.next)
	if err != nil || len(records) == 0 {
		return false, err
	}
	if t, err = f.newest(p); t == nil { // these rows may be of a schema that has come just now
		return false, err
	}
	if b.sealed() {
		b.key = f.keyOf(t, p, b)
	}
	return true, f.encodeRows(t, p, b, records)
}

// newest returns the topic of p as it is now, and prepares the encoder for it. It returns nil if the
// table is gone or has been replaced.
func (f *fetcher) newest(p *fetchPartition) (*topic.Topic, error) {
	t := f.s.o.Topics.Current().ByID(p.topic.ID)
	if t == nil || t.Table.ID != p.requested().Table.ID {
		p.code = errcode.UnknownTopicOrPartition
		return nil, nil //nolint:nilnil // the code tells the client
	}
	if p.succession != nil {
		f.encoder.writer = p.succession.writer
		return p.topic, nil
	}
	if err := f.s.useSchemas(&f.encoder, t); err != nil {
		return nil, err
	}
	return t, nil
}

// keyOf names the next batch of b.
func (f *fetcher) keyOf(t *topic.Topic, p *fetchPartition, b *rowBatches) batchKey {
	return batchKey{topic: t.ID, partition: p.request.Partition, base: b.next, epoch: p.epoch, rows: t.Rows, writer: f.encoder.writer}
}

// addShared adds a batch that was made for others, or ends a response that has enough without it. It
// returns false if the rows have to be encoded.
func (f *fetcher) addShared(p *fetchPartition, b *rowBatches, key batchKey) bool {
	shared, ok := f.s.shared.find(key)
	if !ok {
		return false
	}
	if len(shared.bytes) > f.room(p) {
		p.full = b.size() > 0
		return p.full
	}
	b.addWhole(shared.bytes, shared.next)
	f.bytes += len(shared.bytes)
	p.scan.skipTo(shared.next)
	return true
}

// encodeRows adds records until one does not fit or a batch is sealed.
func (f *fetcher) encodeRows(t *topic.Topic, p *fetchPartition, b *rowBatches, records []log.Record) error {
	records = records[:min(len(records), batchOffsets, int(p.stable-b.next))]
	b.reserve(min(max(0, f.room(p)), jsonGrowth*bytesOf(records)))
	var c row.Change
	for i := range records {
		if err := c.Decode(&records[i]); err != nil {
			return err
		}
		if added, err := f.addChange(t, p, b, &c, 0); !added {
			return err
		}
		if b.sealed() {
			return nil
		}
	}
	return nil
}

// addChange adds the record of a change, and reports whether it fitted. It then removes a change of the
// log from the partition's scan. commit is from commitTimes for a change of a data file.
func (f *fetcher) addChange(t *topic.Topic, p *fetchPartition, b *rowBatches, c *row.Change, commit int64) (bool, error) {
	if p.succession != nil {
		delivered, err := f.delivers(p, c)
		if err != nil {
			return false, err
		}
		if !delivered {
			p.skip(b, c)
			return true, nil
		}
	}
	key, value, err := f.encoder.encode(t, c)
	if err != nil {
		return false, err
	}
	need := len(key) + len(value) + recordOverhead
	if b.sealed() {
		need += recordbatch.HeaderSize
	}
	if f.bytes > 0 && need > f.room(p) {
		p.full = true
		return false, nil
	}
	var headers []recordbatch.RecordHeader
	if c.Index != 0 { // data files do not record it
		if headers, err = f.passChange(p, c); err != nil {
			p.scan = partitionScan{}
			return false, err
		}
	} else if commit != 0 && (p.succession == nil || p.succession.endsCommits()) {
		headers = f.timeHeader(commit)
	}
	before := b.size()
	b.add(protocol.Millis(c.Timestamp), key, value, headers...)
	f.bytes += b.size() - before
	return true, nil
}

// jsonGrowth is about how many bytes of JSON come from one stored byte, for sizing buffers.
const jsonGrowth = 2

func bytesOf(records []log.Record) int {
	n := 0
	for i := range records {
		n += len(records[i].Data)
	}
	return n
}

// addFromFiles adds the records of one read of data files, which completes the partition's share once
// the response has MinBytes. If all remaining changes before the log have been removed, it skips to the
// log. These batches are neither shared nor read ahead, because their changes can be removed at any time.
func (f *fetcher) addFromFiles(p *fetchPartition, b *rowBatches) (bool, error) {
	at, detail := p.source(), archive.NewRows
	if p.topic.Changes {
		detail = archive.BothRows
	}
	end := min(f.s.o.Log.Start(at), p.stable)
	files, err := f.s.o.Archive.StoredTable(at.Table)
	if err != nil {
		return false, err
	}
	ctx, from, room := f.s.ctx, b.next, f.room(p)
	read := func() ([]row.Change, error) { return files.Read(ctx, at.ID, from, end, detail, room) }
	var changes []row.Change
	if p.topic.Table.Options.Storage == "" {
		changes, err = read()
	} else {
		changes, err = readRemote(f, []any{at, from, end, detail}, read)
	}
	if err != nil {
		return false, err
	}
	commits, err := f.commitTimes(p, files, changes)
	if problem.Is(err, problem.Trimmed) { // the next change has just moved to a file
		return true, nil
	} else if err != nil {
		return false, err
	}
	t, err := f.newest(p)
	if t == nil {
		return false, err
	}
	p.scan, b.shared = partitionScan{}, nil
	for i := range changes {
		b.skipTo(changes[i].Offset)
		if b.sealed() {
			b.key = f.keyOf(t, p, b)
		}
		if added, err := f.addChange(t, p, b, &changes[i], commits[i]); !added {
			return false, err
		}
	}
	p.full = len(changes) > 0 && f.bytes >= int(f.q.MinBytes)
	if len(changes) == 0 {
		b.skipTo(end)
		if end == p.stable {
			b.addEmpty(p.epoch)
			f.bytes += recordbatch.HeaderSize
		}
	}
	return true, nil
}
