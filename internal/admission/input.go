package admission

import (
	"context"
	"io"
	"sync"
	"time"
)

const (
	freeInput   = 128 << 10 // bytes that an Input has without a reservation
	inputStep   = 1 << 20   // its least reservation
	freeBuffer  = 32 << 10  // bytes that ReadAll reads before it adds any
	firstBuffer = 1 << 20   // bytes that ReadAll adds at once for a body whose length it knows
)

// Input is the memory for data that a client has sent and the server has not yet processed. It grows as
// the data arrives, so a slow client holds little more than it has sent.
//
// Inputs wait while they hold memory. To prevent a deadlock, one at a time may exceed the limit until it
// shrinks. One more may move to a lane of its own, so that a single bulk load leaves room for the rest
// of its user's work. A request may call MemoryBudget.Reserve while it holds an Input, but not the reverse.
//
// A nil Input has no limit. It is safe for concurrent use, but only one goroutine may add to it.
type Input struct {
	// Patience limits each wait of Add. 0: no limit.
	Patience time.Duration

	budget *MemoryBudget
	user   user

	mu       sync.Mutex
	used     int64
	lane     *memoryLane
	reserved int64 // in lane
	spare    *Gate // lets it exceed the limit; may be nil
}

// NewInput returns an empty Input of the user in ctx, which must be closed.
func (b *MemoryBudget) NewInput(ctx context.Context, patience time.Duration) *Input {
	if b == nil {
		return nil
	}
	return &Input{Patience: patience, budget: b, user: userOf(ctx), lane: b.input}
}

// reservationFor returns the bytes that an Input of a size must reserve.
// It grows in large steps, so that most Inputs wait only once, and hold nothing meanwhile.
func reservationFor(used int64) int64 {
	switch {
	case used <= freeInput:
		return 0
	case used <= freeInput+inputStep:
		return inputStep
	}
	return roundUp(used-freeInput, 4*inputStep)
}

func (in *Input) isBulk(used int64) bool { return reservationFor(used) > in.budget.input.share()/2 }

// TryAdd adds n bytes if that needs no wait.
func (in *Input) TryAdd(n int64) bool {
	if in == nil {
		return true
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	switch missing := reservationFor(in.used+n) - in.reserved; {
	case missing == 0:
	case in.isBulk(in.used+n) && (in.spare == nil || in.spare == in.budget.input.spareForInput):
		return false
	case in.spare != nil:
	case in.lane.tryAcquire(in.user, missing):
		in.reserved += missing
	default:
		return false
	}
	in.used += n
	in.settleLocked()
	return true
}

// Add waits until n more bytes are allowed. The errors are those of Gate.Acquire.
func (in *Input) Add(ctx context.Context, n int64) error {
	if in.TryAdd(n) {
		return nil
	}
	if in.Patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, in.Patience)
		defer cancel()
	}
	acquired, spare, err := in.wait(ctx, n)
	if err != nil {
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if spare != nil {
		in.replaceSpareLocked(spare)
	}
	in.used, in.reserved = in.used+n, in.reserved+acquired
	in.settleLocked()
	return nil
}

// wait returns the bytes of the input lane and the spare that it has acquired.
func (in *Input) wait(ctx context.Context, n int64) (acquired int64, spare *Gate, err error) {
	in.mu.Lock()
	used, reserved := in.used+n, in.reserved
	in.mu.Unlock()
	b := in.budget
	switch {
	case holdsLocks(ctx):
		spare = b.input.spareForLocks
	case in.isBulk(used):
		return 0, b.bulkTurn, b.bulkTurn.Acquire(ctx, 1)
	default:
		spare = b.input.spareForInput
	}
	if reserved > 0 {
		ctx = context.WithValue(ctx, growingKey{}, true)
	}
	acquired = max(reservationFor(used)-reserved, inputStep)
	spare, err = b.input.acquire(ctx, in.user, acquired, spare)
	return acquired, spare, err
}

// growingKey marks the wait of an Input that holds memory. It precedes those that hold none. If they took
// turns, each would get a part of what it needs, and none would finish.
type growingKey struct{}

func isGrowing(ctx context.Context) bool { return ctx.Value(growingKey{}) != nil }

// Remove frees n bytes.
func (in *Input) Remove(n int64) {
	if in == nil || n == 0 {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.shrinkLocked(in.used - n)
}

// Close frees all bytes. The Input can be used again.
func (in *Input) Close() {
	if in == nil {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.shrinkLocked(0)
}

func (in *Input) shrinkLocked(used int64) {
	in.used = used
	in.replaceSpareLocked(nil)
	in.settleLocked()
}

func (in *Input) replaceSpareLocked(spare *Gate) {
	if in.spare != nil {
		in.spare.Release(1)
	}
	in.spare = spare
}

// settleLocked makes the reservation match the size, without regard to the limits.
func (in *Input) settleLocked() {
	lane, n := in.budget.input, reservationFor(in.used)
	if in.spare == in.budget.bulkTurn {
		lane = in.budget.bulk
	}
	if lane != in.lane {
		in.lane.release(in.user, in.reserved)
		in.lane, in.reserved = lane, 0
	}
	if n > in.reserved {
		lane.take(in.user, n-in.reserved)
	} else if n < in.reserved {
		lane.release(in.user, in.reserved-n)
	}
	in.reserved = n
}

// ReadAll is like io.ReadAll, but adds the memory before it reads into it. It returns the bytes that it has
// added, even with an error. length is the expected size, or at most 0 if that is unknown.
func (in *Input) ReadAll(ctx context.Context, r io.Reader, length int64) (data []byte, added int64, err error) {
	for err == nil {
		if len(data) == cap(data) {
			size := nextBuffer(int64(len(data)), length)
			if size > freeBuffer {
				if err := in.Add(ctx, size-added); err != nil {
					return nil, added, err
				}
				added = size
			}
			data = append(make([]byte, 0, size), data...)
		}
		var n int
		n, err = r.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
	}
	if err == io.EOF {
		err = nil
	}
	return data, added, err
}

// nextBuffer returns the size of the buffer that follows a full one. One more byte than the expected
// length lets the reader report its end.
func nextBuffer(full, length int64) int64 {
	const smallest = 512
	switch {
	case length <= 0 || full > length:
		return max(2*full, smallest)
	case full == 0:
		return min(length+1, freeBuffer)
	}
	return min(length+1, max(2*full, firstBuffer))
}
