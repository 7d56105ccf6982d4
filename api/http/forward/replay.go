package forward

import (
	"errors"
	"io"
	"sync"

	"kalamlog.dev/kalam/log/proxy"
)

// maxReplay is the number of bytes of a body that are kept. It exceeds what is sent to a host that refuses
// a request without reading it.
const maxReplay = proxy.Window + 64<<10

var (
	errConsumed = errors.New("forward: the body is too long to be sent again")
	errStopped  = errors.New("forward: the attempt has ended")
)

// replay keeps the beginning of a request's body for the next attempt. The transport of an attempt that has
// ended may still be reading.
type replay struct {
	mu         sync.Mutex // held during a read
	in         io.Reader
	kept       []byte
	overflowed bool
	err        error    // that has ended in
	current    *attempt // the only one that may read
}

// attempt reads a body from its beginning.
type attempt struct {
	replay *replay
	read   int
}

// local returns the body for the handler of this node.
func (b *replay) local() io.ReadCloser {
	b.current = &attempt{replay: b}
	return b.current
}

// restart returns the body for another attempt, which reads the rest from in.
func (b *replay) restart(in io.Reader) (io.ReadCloser, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.overflowed || b.failure() != nil {
		return nil, errConsumed
	}
	b.in, b.current = in, &attempt{replay: b}
	return b.current, nil
}

func (b *replay) hasOverflowed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.overflowed
}

// stop waits for a running read and prevents further ones. It returns the error of the client, if any.
func (b *replay) stop() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current = nil
	return b.failure()
}

func (b *replay) failure() error {
	if errors.Is(b.err, io.EOF) {
		return nil
	}
	return b.err
}

func (a *attempt) Read(p []byte) (n int, _ error) {
	b := a.replay
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.current != a:
		return 0, errStopped
	case a.read < len(b.kept):
		n = copy(p, b.kept[a.read:])
		a.read += n
		return n, nil
	case b.err != nil:
		return 0, b.err
	}
	n, b.err = b.in.Read(p)
	a.read += n
	if b.overflowed = a.read > maxReplay; b.overflowed {
		b.kept = nil
	} else {
		b.kept = append(b.kept, p[:n]...)
	}
	return n, b.err
}

func (*attempt) Close() error { return nil }
