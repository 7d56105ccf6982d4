package notify

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// The first two limits are PostgreSQL's. The notifications of a transaction must fit into one log entry.
const (
	maxChannelBytes     = 63
	maxPayloadBytes     = 7999
	maxTransactionBytes = 12 << 20
	maxChannels         = 10_000
)

// Pending holds what a transaction does at its commit. The zero value is empty.
type Pending struct {
	actions []action
	sent    map[string]bool // the messages in actions
	size    int
	process uint32
}

// action has either a message or a listener.
type action struct {
	message string // the channel and the payload, as in a row

	listener *Listener
	channel  string
	listens  bool
}

// Notify adds a notification from a process, unless p has the same one.
func (p *Pending) Notify(process uint32, channel, payload string) error {
	message := channel + separator + payload + separator
	switch {
	case channel == "":
		return errArgument("channel name cannot be empty")
	case len(channel) > maxChannelBytes:
		return errArgument("channel name too long")
	case len(payload) > maxPayloadBytes:
		return errArgument("payload string too long")
	case strings.Count(message, separator) > 2:
		return errArgument("a notification cannot contain a null character")
	case p.sent[message]:
		return nil
	case p.size+len(message) > maxTransactionBytes:
		return problem.New(problem.TooExpensive, "the notifications of a transaction can have at most %d MiB", maxTransactionBytes>>20).
			WithHint("send keys instead of rows, or notify once for each statement")
	case p.sent == nil:
		p.sent = map[string]bool{}
	}
	p.actions, p.sent[message], p.process = append(p.actions, action{message: message}), true, process
	p.size += len(message)
	return nil
}

func errArgument(message string) error {
	return problem.New(problem.InvalidValue, "%s", message).WithState("22023")
}

// Listen adds a LISTEN, or an UNLISTEN if listens is false. An empty channel stands for all.
func (p *Pending) Listen(l *Listener, channel string, listens bool) error {
	if listens && len(l.channels)+len(p.actions)-len(p.sent) >= maxChannels {
		return problem.New(problem.TooExpensive, "a connection can listen on at most %d channels", maxChannels)
	}
	p.actions = append(p.actions, action{listener: l, channel: channel, listens: listens})
	return nil
}

// Len returns the number of actions, which is a savepoint for Truncate.
func (p *Pending) Len() int { return len(p.actions) }

// Truncate keeps only the first n actions.
func (p *Pending) Truncate(n int) {
	for _, a := range p.actions[n:] {
		delete(p.sent, a.message)
		p.size -= len(a.message)
	}
	p.actions = slices.Delete(p.actions, n, len(p.actions))
}

// Size returns the bytes of the notifications.
func (p *Pending) Size() int { return p.size }

// Memory estimates the bytes that p occupies.
func (p *Pending) Memory() int {
	const perAction = 120
	return p.size + len(p.actions)*perAction
}

// rows returns the messages in their order, joined to rows.
func (p *Pending) rows() [][]byte {
	all := [][]byte{nil}
	for _, a := range p.actions {
		if len(all[len(all)-1]) >= rowBytes {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], a.message...)
	}
	return all
}
