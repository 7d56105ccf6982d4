package replica

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/errors/oserror"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/types"
)

// trimmed is where the partitions start at an index. A partition that is not listed has no changes
// there.
//
// A node that was away for longer than its retention has segments that the leader has deleted. If the
// leader's replica does not fit beside them, the node deletes them too, although its own state does
// not allow that yet. The file segments.trimmed allows it until the state has caught up.
type trimmed struct {
	Index  types.Index    `json:"index"`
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
	t.CRC = fileio.Checksum(0, data)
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
	Partition types.Partition `json:"partition"`
	Start     types.Offset    `json:"start"`
}

// Trim deletes the segments outside ranges, which the leader has at index. It may run concurrently
// with Apply.
func (r *Replica) Trim(index types.Index, ranges []segment.Range) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	if index > r.trimmed.Index {
		t := trimmed{Index: index}
		for _, kept := range ranges {
			t.Starts = append(t.Starts, trimmedStart{kept.Partition, kept.Start})
		}
		data, err := t.encode()
		if err == nil {
			err = fileio.ReplaceFile(r.fs, r.dir+layout.TrimmedSuffix, data)
		}
		if err != nil {
			return fmt.Errorf("record the starts of the leader: %w", err)
		}
		r.trimmed = t
	}
	if err := r.hideTrimmed(); err != nil {
		return err
	}
	return r.Cleaner.RemovePrefixes(r.Durable(), fileio.NewRemovalBudget(r.clock, time.Hour))
}

// loadTrimmed reads the file, if there is one.
func (r *Replica) loadTrimmed() error {
	path := r.dir + layout.TrimmedSuffix
	data, err := fileio.ReadFile(r.fs, path)
	if oserror.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the starts of the leader: %w", err)
	}
	if r.trimmed, err = decodeTrimmed(data); err != nil {
		return &fileio.CorruptionError{Path: path, Err: err}
	}
	return r.hideTrimmed()
}

// hideTrimmed moves the starts of the partitions, and queues their old segments for deletion. No
// entry is applied meanwhile.
func (r *Replica) hideTrimmed() error {
	if r.checkpoint.Index >= r.trimmed.Index {
		return nil
	}
	starts := make(map[types.Partition]types.Offset, len(r.trimmed.Starts))
	for _, s := range r.trimmed.Starts {
		starts[s.Partition] = s.Start
	}
	return r.Cleaner.Trim(starts, r.checkpoint.Index)
}

// ForgetTrimmed removes the file once the durable state has its starts. It reports whether the file
// is still needed.
func (r *Replica) ForgetTrimmed(durable types.Index) (needed bool, err error) {
	if !r.changing.TryLock() {
		return true, nil
	}
	defer r.changing.Unlock()
	if r.trimmed.Index == 0 || r.trimmed.Index > durable {
		return r.trimmed.Index > 0, nil
	}
	r.trimmed = trimmed{}
	return false, fileio.RemoveAll(r.fs, r.dir+layout.TrimmedSuffix)
}
