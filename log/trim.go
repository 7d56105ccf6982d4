package log

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/errors/oserror"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// A node that was away for longer than its retention has segments that the leader has deleted. If
// the leader's replica does not fit beside them, the node deletes them too, although its own state
// does not say so yet. The file segments.trimmed says so instead, until the state has caught up.
const trimmedSuffix = ".trimmed"

// trimmed is where the partitions start at an index. A partition that is not listed has no changes
// there.
type trimmed struct {
	Index  Index          `json:"index"`
	Starts []trimmedStart `json:"starts"`
	CRC    uint32         `json:"crc"` // of the JSON with 0 here
}

// encode returns the content of the file, with the right CRC.
func (t trimmed) encode() ([]byte, error) {
	t.CRC = 0
	data, err := json.Marshal(t)
	if err != nil {
		return nil, err
	}
	t.CRC = checksum(0, data)
	return json.Marshal(t)
}

// decodeTrimmed refuses damaged content, since a wrong start would delete segments.
func decodeTrimmed(data []byte) (t trimmed, _ error) {
	if err := json.Unmarshal(data, &t); err != nil {
		return trimmed{}, err
	}
	if again, err := t.encode(); err != nil || !bytes.Equal(again, data) {
		return trimmed{}, errors.New("wrong checksum")
	}
	return t, nil
}

type trimmedStart struct {
	Partition Partition `json:"partition"`
	Start     Offset    `json:"start"`
}

// trim deletes the segments that o does not have any more. It may run beside apply.
func (r *replica) trim(o *offer) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	if o.Index > r.trimmed.Index {
		t := trimmed{Index: o.Index}
		for _, kept := range o.Ranges {
			t.Starts = append(t.Starts, trimmedStart{kept.Partition, kept.Start})
		}
		data, err := t.encode()
		if err == nil {
			err = fileio.ReplaceFile(r.store.fs, r.store.dir+trimmedSuffix, data)
		}
		if err != nil {
			return fmt.Errorf("record the starts of the leader: %w", err)
		}
		r.trimmed = t
	}
	if err := r.hideTrimmed(); err != nil {
		return err
	}
	return r.prefixes.run(r.progress.durable(), newRemovalBudget(r.clock, time.Hour))
}

// loadTrimmed reads the file, if there is one.
func (r *replica) loadTrimmed() error {
	path := r.store.dir + trimmedSuffix
	data, err := fileio.ReadFile(r.store.fs, path)
	if oserror.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the starts of the leader: %w", err)
	}
	if r.trimmed, err = decodeTrimmed(data); err != nil {
		return &CorruptionError{Path: path, Err: err}
	}
	return r.hideTrimmed()
}

// hideTrimmed moves the starts of the partitions, and queues their old segments for deletion. No
// entry is applied meanwhile.
func (r *replica) hideTrimmed() error {
	if r.checkpoint.Index >= r.trimmed.Index {
		return nil
	}
	starts := make(map[Partition]Offset, len(r.trimmed.Starts))
	for _, s := range r.trimmed.Starts {
		starts[s.Partition] = s.Start
	}
	ids, err := r.store.listPartitions()
	if err != nil {
		return err
	}
	for _, id := range ids {
		p, err := r.store.partition(id)
		if err != nil {
			return err
		}
		start := Start{Offset: Offset(p.end.Load()), Index: r.checkpoint.Index}
		if kept, ok := starts[id]; ok {
			start.Offset = min(start.Offset, kept)
		}
		if p.startAt(start) {
			r.prefixes.add([]prefix{{part: p, start: start}})
		}
	}
	return nil
}

// forgetTrimmed removes the file once the durable state has its starts. It reports whether the file
// is still needed.
func (r *replica) forgetTrimmed(durable Index) (needed bool, err error) {
	if !r.changing.TryLock() {
		return true, nil
	}
	defer r.changing.Unlock()
	if r.trimmed.Index == 0 || r.trimmed.Index > durable {
		return r.trimmed.Index > 0, nil
	}
	r.trimmed = trimmed{}
	return false, removeAll(r.store.fs, r.store.dir+trimmedSuffix)
}
