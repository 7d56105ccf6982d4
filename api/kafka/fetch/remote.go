package fetch

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// remoteWait is how long a request waits for object storage in total, unless its own limit is longer.
const remoteWait = 500 * time.Millisecond

// maxRemoteReads limits the reads of a node, which can outlive their requests.
const maxRemoteReads = 64

// errStillReading ends a partition's share of a response, without an error for the client.
var errStillReading = errors.New("the read of object storage has not finished")

// readRemote calls read in the background, so that a slow storage does not delay the other partitions.
// A later request with the same key joins a read that is still running. The result must not be modified.
func readRemote[T any](f *fetcher, key any, read func() (T, error)) (none T, _ error) {
	if f.remoteLimit == nil {
		f.remoteLimit = time.After(max(remoteWait, time.Duration(f.q.MaxWaitMillis)*time.Millisecond))
	}
	s := f.s
	result := s.remoteReads.DoChan(fmt.Sprint(key), func() (any, error) {
		ctx, cancel := context.WithTimeout(s.ctx, remoteWait)
		defer cancel()
		if s.remoteSlots.Acquire(ctx, 1) != nil {
			return none, errStillReading
		}
		defer s.remoteSlots.Release(1)
		return read()
	})
	if f.remoteLate {
		f.remoteLimit = time.After(time.Millisecond) // enough for a cached block
	}
	select {
	case r := <-result:
		value, _ := r.Val.(T)
		return value, r.Err
	case <-f.remoteLimit:
		f.remoteLate = true
		return none, errStillReading
	}
}
