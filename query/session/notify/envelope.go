package notify

import (
	"sync"
	"weak"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/row"
)

// envelope is a decoded record. It is immutable. That of a removal has no messages.
type envelope struct {
	log.Record
	follows  []datum.Value
	process  uint32
	messages string
}

// recentReads lets listeners share the result of a read. Its pointers are weak, so it keeps no payloads alive.
type recentReads struct {
	mu   sync.Mutex // held during a read, which the other listeners would otherwise repeat
	from map[recordID]weak.Pointer[[]envelope]
}

// read returns some records, beginning with id. The caller must not change them.
func (b *Bus) read(id recordID) ([]envelope, error) {
	if b.relay.missing().Has(log.GroupID(id.group + 1)) {
		return b.readElsewhere(id)
	}
	x, p := &b.recent, partition(id.group)
	x.mu.Lock()
	defer x.mu.Unlock()
	if known := x.from[id].Value(); known != nil && id.offset >= b.log.Start(p) { // a purge moves the start
		return *known, nil
	}
	all, err := b.readHere(id)
	if _, elsewhere := log.GroupsElsewhere(err); elsewhere { // the group has just left
		return nil, nil
	}
	if err != nil || len(all) == 0 {
		return nil, err
	}
	if x.from == nil || len(x.from) > maxIndexed {
		x.from = map[recordID]weak.Pointer[[]envelope]{}
	}
	x.from[id] = weak.Make(&all)
	return all, nil
}

func (b *Bus) readHere(id recordID) ([]envelope, error) {
	records, err := b.log.Read(partition(id.group), id.offset, readBytes)
	all := make([]envelope, len(records))
	for i := 0; i < len(all) && err == nil; i++ {
		all[i], err = b.decode(records[i])
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

// hides returns the large transaction that has written r and is not visible yet, or 0.
func (b *Bus) hides(r log.Record) large.ID {
	for _, open := range b.state.UnfinishedLarge() {
		if open.Decided == r.Index && open.Group == b.log.GroupOf(r.Partition) && r.Index != 0 {
			return open.ID
		}
	}
	return 0
}

func (b *Bus) decode(r log.Record) (envelope, error) {
	change, err := row.DecodeChange(r)
	if err != nil || change.Op == row.Deleted {
		return envelope{Record: r}, err
	}
	values, err := b.table().DecodeRow(change.New)
	if err != nil {
		return envelope{}, err
	}
	return envelope{
		Record: r, follows: values.Column(followsColumn).List(),
		process: uint32(values.Column(processColumn).Int()), messages: values.Column(messagesColumn).Str(),
	}, nil
}
