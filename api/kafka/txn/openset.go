package txn

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// readBytes is how much of the log is read at a time.
const readBytes = 256 << 10

// openSet has the transactions that are ongoing or ending. Any node can begin one, so the set follows the
// changes of system.transactions in the log. It reads the table only at first, and after the log was
// trimmed. It is safe for concurrent use.
type openSet struct {
	log   Log
	state Materializer

	// mu guards the following fields, and is held while they are brought up to date.
	mu    sync.Mutex
	byKey map[string]*Transaction // by encoded ID; nil until it is loaded
	next  log.Offset              // of the first change that byKey may lack
}

// list returns the open transactions as this node knows them. The caller must not modify them.
func (s *openSet) list() ([]*Transaction, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey != nil {
		if err := s.followLocked(); problem.Is(err, problem.Trimmed) {
			s.byKey = nil
		} else if err != nil {
			return nil, fmt.Errorf("read the changes of transactions: %w", err)
		}
	}
	if s.byKey == nil {
		if err := s.loadLocked(); err != nil {
			return nil, fmt.Errorf("read the open transactions: %w", err)
		}
	}
	return slices.Collect(maps.Values(s.byKey)), nil
}

func (s *openSet) loadLocked() (err error) {
	view, err := s.state.View()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	end, err := view.End(log.Partition{Table: catalog.SystemTransactions})
	if err != nil {
		return err
	}
	open := map[string]*Transaction{}
	for stored, err := range view.Scan(view.Catalog().TableByID(catalog.SystemTransactions), 0, storage.Range{}) {
		if err == nil && isOpen(&stored) {
			open[string(stored.Key)], err = decode(stored)
		}
		if err != nil {
			return err
		}
	}
	s.byKey, s.next = open, end
	return nil
}

// followLocked rereads the rows that have changed.
func (s *openSet) followLocked() error {
	p := log.Partition{Table: catalog.SystemTransactions}
	end, err := s.state.End(p) // the state has the rows of all changes before it
	if err != nil {
		return err
	}
	end = min(end, s.log.End(p))
	changed, next := map[string]struct{}{}, s.next
	for next < end {
		records, err := s.log.Read(p, next, readBytes)
		if err != nil || len(records) == 0 { // the next call tries again
			return err
		}
		for _, record := range records[:min(len(records), int(end-next))] {
			change, err := row.DecodeChange(record)
			if err != nil {
				return err
			}
			changed[string(change.Key)], next = struct{}{}, record.Offset+1
		}
	}
	for key := range changed {
		if err := s.rereadLocked(key); err != nil {
			return err
		}
	}
	s.next = next
	return nil
}

func (s *openSet) rereadLocked(key string) error {
	stored, _, err := s.state.Row(s.state.Catalog().TableByID(catalog.SystemTransactions), 0, []byte(key))
	if problem.Is(err, problem.KeyNotFound) || err == nil && !isOpen(&stored) {
		delete(s.byKey, key)
		return nil
	}
	if err != nil {
		return err
	}
	t, err := decode(stored)
	if err == nil {
		s.byKey[key] = t
	}
	return err
}
