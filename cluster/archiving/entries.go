package archiving

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/log"
)

const (
	// logObjectBytes is the size at which an object with entries is complete.
	logObjectBytes = 4 << 20
	entryHeader    = 12
)

func appendEntry(dst []byte, e log.Entry) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(e.Index))
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(e.Data))), e.Data...)
}

// decodeEntries returns entries that alias content.
func decodeEntries(content []byte) (all []log.Entry, _ error) {
	for len(content) > 0 {
		if len(content) < entryHeader || int(binary.LittleEndian.Uint32(content[8:])) > len(content)-entryHeader {
			return nil, errors.New("an archived entry is truncated")
		}
		end := entryHeader + int(binary.LittleEndian.Uint32(content[8:]))
		all = append(all, log.Entry{Index: log.Index(binary.LittleEndian.Uint64(content)), Data: content[entryHeader:end:end]})
		content = content[end:]
	}
	return all, nil
}

func (r run) logKey(g log.GroupID, first, last log.Index) string {
	return fmt.Sprintf("%s/%020d-%020d", r.logFolder(g), first, last)
}

// logKeys selects the objects with the entries that follow after from the names in r.logFolder, and
// returns the index that they reach without a hole. Objects overlap if the reply to an upload was
// lost.
func (r run) logKeys(names map[string]bool, g log.GroupID, after, to log.Index) (keys []string, _ log.Index) {
	for _, name := range slices.Sorted(maps.Keys(names)) {
		var first, last log.Index
		if n, _ := fmt.Sscanf(name, "%d-%d", &first, &last); n == 2 && after < to && first <= after+1 && last > after {
			keys, after = append(keys, r.logKey(g, first, last)), last
		}
	}
	return keys, after
}

func (a *Archive) missingEntry(r run, g log.GroupID, index log.Index) error {
	return a.damaged(r.logFolder(g), fmt.Errorf("the object with entry %d is missing", index))
}

// readEntries passes the entries of a run that follow after, up to and including to, to use.
func (a *Archive) readEntries(ctx context.Context, r run, g log.GroupID, after, to log.Index, use func([]log.Entry) error) error {
	if after >= to {
		return nil
	}
	names, err := a.names(ctx, r.logFolder(g))
	if err != nil {
		return err
	}
	keys, reached := r.logKeys(names, g, after, to)
	err = a.readEach(ctx, keys, func(content []byte) error {
		entries, err := decodeEntries(content)
		entries = slices.DeleteFunc(entries, func(e log.Entry) bool { return e.Index <= after || e.Index > to })
		if err != nil || len(entries) == 0 {
			return err
		}
		after = entries[len(entries)-1].Index
		return use(entries)
	})
	if err == nil && reached < to {
		err = a.missingEntry(r, g, reached+1)
	}
	if isDamaged(err) {
		return fmt.Errorf("%w; the log is intact up to position %d:%d", err, g, after)
	}
	return err
}
