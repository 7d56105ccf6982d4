package notify

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/large"
)

// Notification is a message for a listener. Process is the pg_backend_pid of its sender.
type Notification struct {
	Process          uint32
	Channel, Payload string
}

// Listener has the channels of one connection. It is not safe for concurrent use.
type Listener struct {
	bus      *Bus
	channels []string
	wanted   channelSet   // may still have removed channels
	next     []log.Offset // in each Raft group

	// The last Receive has read up to seen, or has stopped at the large transaction awaited.
	seen    []log.Offset
	awaited large.ID
	relayed <-chan struct{} // is closed when seen may be outdated for a missing group
}

// NewListener returns a Listener without channels. Call UnlistenAll when its connection ends.
func (b *Bus) NewListener() *Listener { return &Listener{bus: b} }

// Channels returns the channels in the order of their LISTEN. l may be nil.
func (l *Listener) Channels() []string {
	if l == nil {
		return nil
	}
	return l.channels
}

// UnlistenAll removes all channels at once. l may be nil.
func (l *Listener) UnlistenAll() {
	if l != nil {
		l.change("", false, nil)
	}
}

// change adds or removes a channel. The first one begins at the offsets from.
func (l *Listener) change(channel string, listens bool, from []log.Offset) {
	had := len(l.channels) > 0
	if !listens {
		l.channels = slices.DeleteFunc(l.channels, func(c string) bool { return c == channel || channel == "" })
	} else if !slices.Contains(l.channels, channel) {
		l.channels = append(l.channels, channel)
		l.wanted.add(channel)
	}
	switch has := len(l.channels) > 0; {
	case l.bus == nil: // see NewDetached
	case has && !had:
		l.next = from
		l.bus.listeners.Inc()
	case had && !has:
		l.wanted = channelSet{}
		l.bus.listeners.Dec()
	}
}

// Receive calls send for the notifications that are due, without waiting for others. l must have a
// channel. After an error, notifications may have been lost.
func (l *Listener) Receive(send func(Notification) error) error {
	l.relayed = l.bus.relay.next()
	l.seen, l.awaited = l.bus.ends(), 0
	l.next = append(l.next, make([]log.Offset, len(l.seen)-len(l.next))...) // for added groups
	for progress := true; progress; {
		progress = false
		for i, from := range l.next {
			if err := l.read(i, send); err != nil {
				return err
			}
			progress = progress || l.next[i] > from
		}
	}
	return nil
}

// read delivers some rows of a Raft group, up to the first that must wait.
func (l *Listener) read(i int, send func(Notification) error) error {
	if l.seen[i] == unknownEnd {
		return nil
	}
	if l.next[i] == unknownEnd {
		l.next[i], _ = l.bus.relay.note(i, unknownEnd)
	}
	for l.next[i] < l.seen[i] && !l.bus.mayConcern(recordID{i, l.next[i]}, &l.wanted) {
		l.next[i]++
	}
	if l.next[i] >= l.seen[i] {
		return nil
	}
	records, err := l.bus.read(recordID{i, l.next[i]})
	if problem.Is(err, problem.Trimmed) {
		l.bus.overrun.Inc()
		return problem.New(problem.TooExpensive, "notifications were removed before this connection could receive them").
			WithHint("connect again; a listener receives nothing while it is in a transaction")
	}
	for _, r := range records {
		if done, err := l.deliver(r, send); !done {
			return err
		}
		l.next[i] = r.Offset + 1
	}
	return err
}

func (l *Listener) deliver(e envelope, send func(Notification) error) (done bool, err error) {
	if e.messages != "" && !l.isDue(e.Record, e.follows) {
		return false, nil
	}
	n := Notification{Process: e.process}
	for rest := e.messages; rest != "" && err == nil; {
		n.Channel, rest, _ = strings.Cut(rest, separator)
		n.Payload, rest, _ = strings.Cut(rest, separator)
		if slices.Contains(l.channels, n.Channel) {
			l.bus.delivered.Inc()
			err = send(n)
		}
	}
	return err == nil, err
}

// isDue reports whether the predecessors of a row were delivered, and its transaction is visible. A large
// one writes its notifications before its rows.
func (l *Listener) isDue(r log.Record, follows []datum.Value) bool {
	for i, end := range follows {
		if end.Int() > 0 && (i >= len(l.next) || l.next[i] < log.Offset(end.Int())) {
			return false
		}
	}
	id := l.bus.hides(r)
	l.awaited = cmp.Or(id, l.awaited)
	return id == 0
}

// Wait follows Receive. It returns when more notifications may be due, or ctx ends.
func (l *Listener) Wait(ctx context.Context) error {
	if l.awaited != 0 {
		_ = l.bus.state.AwaitLargeEnd(ctx, l.awaited) // it fails only with ctx
		return nil
	}
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	missing := l.bus.relay.missing()
	for i, end := range l.seen {
		if missing.Has(log.GroupID(i + 1)) {
			continue
		}
		stop, err := l.bus.log.AfterEnd(partition(i), end, wake)
		if _, elsewhere := log.GroupsElsewhere(err); elsewhere {
			continue
		} else if err != nil {
			return err
		}
		defer stop()
	}
	select {
	case <-ctx.Done():
	case <-l.relayed:
	case <-l.bus.log.Exceeds(len(l.seen)):
	}
	return nil
}
